# storectl undo with Helm 3 and 4, and with both kinds of "kubectl apply".

use strict;
use warnings;

use Recorded;
use Test::More;

my ($kubernetes, $control) = map { Recorded::start_cluster($_) } qw(/registry /control);
local $ENV{CONTROL_KUBECONFIG} = $control->kubeconfig;
Recorded::run($kubernetes, 'test_helm.py', qw(Helm3 Helm4 ClientSide ServerSide));

done_testing();
