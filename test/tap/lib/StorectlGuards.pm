
=pod

=head1 NAME

StorectlGuards - check that storectl refuses a harmful request, and that nothing was harmed

=head1 SYNOPSIS

  my $state = sub { files($directory) };
  refuses($state, [ 'certs', '-d', $directory ], 1, qr/ca.key does not exist/, 'name of the test');
  my $output = answer([qw(undelete pod/a)], 'y', sub { ... while the prompt is shown ... });

=cut

package StorectlGuards;

use strict;
use warnings;

use Carp;
use Digest::SHA qw(sha256_hex);
use Exporter 'import';
use File::Find;
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Utils;
use Storectl qw(fails);
use Test::More;

our @EXPORT_OK = qw(refuses answer files keys_of mode overwrite set_checkpoint tls_options);

# Like fails(), and $state must return the same text before and after the command.
sub refuses
{
	my ($state, $arguments, $status, $pattern, $name) = @_;
	my $before = $state->();

	croak "$name: there is nothing to protect" if $before eq '';
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $out = fails($arguments, $status, $pattern, $name);
	is($state->(), $before, "$name: nothing changed");
	return $out;
}

# Run storectl at a terminal, call $meanwhile at its prompt, reply, and return the output.
sub answer
{
	my ($arguments, $reply, $meanwhile) = @_;
	my ($in, $out) = ('', '');
	my $run = IPC::Run::start([ 'storectl', @$arguments ], '<pty<', \$in, '>pty>', \$out,
		IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));

	$run->pump until $out =~ /Continue\?/;
	$meanwhile->() if $meanwhile;
	$in = "$reply\n";
	$run->finish;
	return $out;
}

# The names and digests of the files at or below some paths, which need not exist.
sub files
{
	my (@paths) = @_;
	my @lines;
	my $describe = sub { push @lines, "$_ " . sha256_hex(slurp_file($_)) if -f };

	find({ wanted => $describe, no_chdir => 1 }, grep { -e } @paths);
	return join "\n", sort @lines;
}

# The keys of a node that match a regular expression, with their values.
sub keys_of
{
	my ($node, $pattern) = @_;

	return $node->safe_psql('postgres', qq{SELECT encode(key, 'escape'), encode(value, 'escape')
		FROM store.keys WHERE encode(key, 'escape') ~ '$pattern' ORDER BY key});
}

# Change fields of a mirror's checkpoint, as another process would.  Requires KeyObjects.
sub set_checkpoint
{
	my ($node, $prefix, %fields) = @_;
	my $json = encode_json(\%fields);

	return $node->safe_psql('postgres', qq{SELECT put('store/mirror:$prefix',
		encode(value, 'escape')::jsonb || '$json')
		FROM store.keys WHERE key = 'store/mirror:$prefix'});
}

# The options with which to reach an EtcdCluster as the side "from" or "to" of a copy.
sub tls_options
{
	my ($cluster, $side) = @_;

	return ("--$side-ca", $cluster->file('ca.crt'),
		"--$side-cert", $cluster->file('app.crt'), "--$side-key", $cluster->file('app.key'));
}

sub mode
{
	my ($path) = @_;

	my @status = stat $path or croak "$path: $!";
	return sprintf '%o', $status[2] & oct '777';
}

sub overwrite
{
	my ($path, $bytes) = @_;

	open my $handle, '>:raw', $path or croak "$path: $!";
	print {$handle} $bytes;
	close $handle or croak "$path: $!";
	return $path;
}

1;
