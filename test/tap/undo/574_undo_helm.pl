# storectl undo with Helm 3 and 4, and with both kinds of "kubectl apply".

use strict;
use warnings;

use Recorded;
use Test::More;

my ($kubernetes, $control) = map { Recorded::start_cluster($_) } qw(/registry /control);
local $ENV{CONTROL_KUBECONFIG} = $control->kubeconfig;

# Other files use Helm 4, and "make helm" runs all four.
Recorded::run($kubernetes, 'test_helm.py', qw(Helm3 ServerSide),
	$ENV{STORE_ALL_VARIANTS} ? qw(Helm4 ClientSide) : ());

done_testing();
