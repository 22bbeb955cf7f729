# The store-etcd of an extension image runs only if it is as well protected as the library.

use strict;
use warnings;

use Installation;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $image = PostgreSQL::Test::Utils::tempdir;
my $program = "$image/bin/store-etcd";
my $node = PostgreSQL::Test::Cluster->new('node');
my $port = PostgreSQL::Test::Cluster::get_free_port();
my $REFUSAL = qr/ignoring untrusted program/;

mkdir "$image/$_" or die "could not create $_: $!" for qw(bin lib);
system_or_bail(qw(install -m 755), Installation::config('pkglibdir') . '/store.so', "$image/lib");
append_to_file($program, "#!/bin/sh\necho 'program of the image' >&2\nexec cat >/dev/null\n");
$node->init;
$node->append_conf(
	'postgresql.conf', qq{
dynamic_library_path = '$image/lib'
shared_preload_libraries = 'store'
store.etcd_listen = 'http://127.0.0.1:$port'});

# Return what the server logs until it has chosen a program.  A wrapper runs pg_ctl.
sub choice
{
	my (@wrapper) = @_;
	my $offset = -s $node->logfile || 0;

	system_or_bail(@wrapper, qw(pg_ctl start -D), $node->data_dir, '-l', $node->logfile);
	$node->_update_pid(1);
	$node->wait_for_log(qr/program of the image|store-etcd has ended|$REFUSAL/, $offset);
	$node->stop;
	return slurp_file($node->logfile, $offset);
}

sub is_ignored
{
	my ($name, @wrapper) = @_;

	like(choice(@wrapper), qr/\A(?!.*program of the image).*$REFUSAL/s, "ignored: $name");
	return;
}

chmod 0755, $program, "$image/bin";
like(choice(), qr/program of the image/, 'a protected program runs');

for ([ $program, '757' ], [ $program, '775' ], [ "$image/bin", '757' ])
{
	my ($path, $mode) = @$_;

	chmod oct $mode, $path;
	is_ignored(substr($path, length $image) . " with mode $mode");
	chmod 0755, $path;
}

SKIP:
{
	skip 'another owner needs user namespaces', 1
	  unless run_log([qw(unshare --user --map-root-user --mount true)]);

	# In the namespace, a file of root appears to belong to "nobody".
	my $user = "--map-user=$< --map-group=" . ($( + 0);
	is_ignored(
		'a program of another user', qw(unshare --user --map-root-user --mount sh -c),
		qq{mount --bind /bin/true "\$0" && exec unshare --user $user "\$@"}, $program);
}

rename $program, "$image/elsewhere" or die "could not rename: $!";
symlink "$image/elsewhere", $program or die "could not link: $!";
is_ignored('a symbolic link');

done_testing();
