# Every command of the documents, run as it is written.
#
# A block of code is fenced and says what it is: sh and sql are run, one after the
# other, by one shell for each document; so are programs in the languages that are named
# in LANGUAGES (python); conf, text and others are no commands.
# These comments, which a reader does not see, go before a block:
#
#   <!-- test: SHELL -->        run this first; "use b" lets SQL go to host b
#   <!-- not run: REASON -->    the next block is shown only
#   <!-- output -->             the previous block must print the next one
#   <!-- output, roughly -->    the same, but numbers and the widths of columns can differ
#   <!-- needs: PROGRAMS -->    the document is run only if it is asked for by name
#   <!-- follows: DOCUMENT -->  the document continues that one, in the same shell
#   <!-- ports: NUMBERS -->     free ports take the place of these, in all commands
#
# To run only some documents: scripts/test DOCUMENTS='doc/etcd.md README.md' 103
#
# A block runs as a role with just the grants that the page's visible text names:
#
#   Examples need a superuser.                                      (the whole page)
#   Examples in this section need the `read` and `write -n shop` grants.
#   With the `admin` and `CREATE ON SCHEMA public` grants:          (the next block)
#   As a superuser:
#
# A grant is given as to "storectl grant" or, in upper case, to GRANT.  The narrowest sentence
# before the block counts, and without one the block cannot log in.  Comments run as a superuser.
#
# Hosts a to f, old and new have addresses of their own on the loopback device; nss_wrapper
# tells them to whoever asks.  test/tap/lib/docs.sh has what the comments may call.
# scripts/check-style sees that every block says what it is.

use strict;
use warnings;

use FindBin;

use Borrowed;
use File::Basename;
use POSIX ();
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $top = "$FindBin::RealBin/../../..";
my %languages = map { $_ => 1 } split ' ', $ENV{LANGUAGES} // 'python';
my $nss_wrapper = Borrowed::library('libnss_wrapper.so');
@ARGV = split ' ', $ENV{DOCUMENTS} // '' if !@ARGV;
my @documents = @ARGV ? @ARGV : map { s{^\Q$top\E/}{}r }
  ("$top/README.md", sort glob("$top/doc/*.md $top/contrib/*/README.md"));

# The sentences of a text that name a role: pairs of their scope and the role's grants.
sub roles_named
{
	my ($text) = @_;
	my @named;

	# Links count as their text, and words can be on different lines.
	$text =~ s/\[(.*?)\]\(.*?\)/$1/gs;
	$text =~ s/\s+/ /g;
	while ($text =~ /\b(Examples (?:in this section )?need|As(?= a superuser)|With(?= the `)) /)
	{
		my ($opening, $rest) = ($1, substr($text, $+[0]));
		my $scope = $opening =~ /section/ ? 'section' : $opening =~ /need/ ? 'page' : 'example';

		$text = $rest;
		$rest =~ /^(?:a superuser|the ((?:`[^`']+`(?:, | and )?)+) grants?)\b/
		  or die "could not find the role in \"$rest\"";
		push @named, $scope => defined $1 ? [ $1 =~ /`(.+?)`/g ] : ['superuser'];
	}
	return @named;
}

sub pattern_of
{
	my ($output, $is_rough) = @_;
	my %loose = (number => '\d+', blank => ' +', rule => '-+');
	my $pattern = quotemeta $output;

	$pattern = join '',
	  map { $loose{ /^\d/ ? 'number' : /^ / ? 'blank' : /^--/ ? 'rule' : '' } // quotemeta }
	  $output =~ /(\d+| +|--+|.)/gs
	  if $is_rough;
	return qr/^$pattern/m;
}

sub predecessor
{
	my ($document) = @_;

	return slurp_file("$top/$document") =~ /^<!-- follows: (.*) -->$/m ? $1 : ();
}

# What there is to do in a document: [kind, place, text, pattern of the output, grants].
sub steps
{
	my ($document) = @_;
	my ($kind, $place, $text, $reason, $is_output, $is_rough);
	my @steps = map { steps($_) } predecessor($document);
	my ($number, $prose, $depth, $section_depth, %grants) = (0, '', 0, 0);

	for (split /^/, slurp_file("$top/$document"))
	{
		my $here = "$document:" . ++$number;

		if (!defined $kind && /^(?:```|(#+) )/)
		{
			my ($heading, %named) = ($1, roles_named($prose));

			%grants = (%grants, %named);
			$section_depth = $depth if $named{section};
			$depth = length $heading if $heading;
			delete $grants{section} if $heading && $depth <= $section_depth;
			$prose = '';
		}
		if (/^```\s*$/ && defined $kind)
		{
			$reason //= "$kind is not in LANGUAGES"
			  if $kind =~ /^(?:python|go|js|java)$/ && !$languages{$kind};
			$kind = 'not run' if defined $reason;
			push @steps, [ $kind, $place, $kind eq 'not run' ? $reason : $text, undef,
				delete $grants{example} // $grants{section} // $grants{page} ]
			  if $kind =~ /^(?:sh|sql|python|go|js|java|not run)$/;
			$steps[-1][3] = pattern_of($text, $is_rough) if $is_output;
			undef $is_output;
			undef $kind;
			undef $reason;
		}
		elsif (defined $kind) { $text .= $_ }
		elsif (/^```(\S+)/) { ($kind, $place, $text) = ($1, $here, '') }
		elsif (/^<!-- (needs|ports): (.*) -->$/) { push @steps, [ $1, $here, $2 ] }
		elsif (/^<!-- test: (.*) -->$/) { push @steps, [ 'test', $here, "$1\n" ] }
		elsif (/^<!-- output(, roughly)? -->$/) { ($is_output, $is_rough) = (1, $1) }
		elsif (/^<!-- not run: (.*) -->$/) { $reason = $1 }
		elsif (!/^<!--/) { $prose .= $_ }
	}
	return @steps;
}

sub shell_of
{
	my ($kind, $place, $text, undef, $grants) = @_;
	$text = "psql -X -v ON_ERROR_STOP=1 <<'END_OF_BLOCK'\n${text}END_OF_BLOCK\n"
	  if $kind eq 'sql';
	$text = "run_$kind <<'END_OF_BLOCK'\n${text}END_OF_BLOCK\n" if $languages{$kind};
	$text = join(' ', 'assume_role', map { "'$_'" } @$grants) . "\n${text}leave_role\n"
	  if $kind ne 'test' && "@{ $grants //= [] }" ne 'superuser';
	return "echo '## $place'\n$text";
}

local $ENV{PATH} = join ':', $ENV{PATH}, map { dirname(Borrowed::program($_)) } qw(etcdctl etcd);
local $ENV{LD_PRELOAD} = $nss_wrapper;
local $ENV{PGPORT} = PostgreSQL::Test::Cluster::get_free_port();
# a slow machine may take longer to elect a leader than people wait for
local $ENV{PGOPTIONS} = '-c store.request_timeout=60s';
local $ENV{SOURCES} = $top;

# All servers are copies of one data directory.
local $ENV{TEMPLATE} = PostgreSQL::Test::Utils::tempdir() . '/template';
append_to_file("$ENV{TEMPLATE}.password", "not-a-secret\n");
system_or_bail('initdb', '-D', $ENV{TEMPLATE}, "--pwfile=$ENV{TEMPLATE}.password",
	qw(--auth=scram-sha-256 -k -E UTF8 --locale=C.UTF-8 -N));
my $hba = slurp_file("$ENV{TEMPLATE}/pg_hba.conf");
unlink "$ENV{TEMPLATE}/pg_hba.conf" or die "could not remove pg_hba.conf: $!";
append_to_file("$ENV{TEMPLATE}/pg_hba.conf", 'local all ' . getpwuid($<) . " peer\n$hba");
append_to_file("$ENV{TEMPLATE}/postgresql.conf", "shared_buffers = 32MB\n");

my @hosts = ('a' .. 'f', 'old', 'new');
my ($network, $subnet) = ('127.' . (1 + int rand 254), int rand 200);

# Documents mostly wait for elections, so several run at once, each in its own subnet.
my $max_running = 3;
my %running;

# Wait for a document to end, and report its steps.
sub finish_one
{
	my $pid = wait;
	my $failed = $? != 0;
	my ($log, @run) = @{ delete $running{$pid} };
	my $output = slurp_file($log);

	my ($before, %output) = split /^## (\S+:\d+)\n/m, $output;
	my @reached = grep { exists $output{ $_->[1] } } @run;
	for my $step (@run)
	{
		my ($kind, $place, undef, $expected) = @$step;
		my $is_well = exists $output{$place} && !($failed && $step == $reached[-1]);

		next if $kind eq 'test' && $is_well;
		ok($is_well, "$place: $kind")
		  or diag($output{$place} // ($before || 'not reached'));
		like($output{$place} =~ s/ +$//gmr, $expected, "$place: output")
		  if $is_well && defined $expected;
	}
	return;
}

my %is_continued = map { $_ => 1 } map { predecessor($_) } @documents;

for my $document (grep { !$is_continued{$_} } @documents)
{
	my @steps = steps($document);
	my @run = grep { $_->[0] !~ /^(?:not run|needs|ports)$/ } @steps;
	my ($needs) = map { $_->[2] } grep { $_->[0] eq 'needs' } @steps;

	note("$_->[1] is not run: $_->[2]") for grep { $_->[0] eq 'not run' } @steps;
	my @examples = grep { $_->[0] ne 'test' } @run or next;
	my @limited = grep { "@{ $_->[4] // [] }" ne 'superuser' } @examples;

	ok(scalar(grep { $_->[4] } @examples), "$document names the role of its examples");
	is(join(' ', map { $_->[1] } grep { $_->[2] =~ m{/admin\b|sudo (?!make)|-U |user=} } @limited),
		'', "$document: no example logs in as another role than the one named");
	if (defined $needs)
	{
		my @missing = grep { my $name = $_; !grep { -x "$_/$name" } split /:/, $ENV{PATH} }
		  split ' ', $needs;

		note("$document is not run: it needs $needs, and takes minutes") if !@ARGV;
		next if !@ARGV;
		is("@missing", '', "$document: the programs that it needs are on the PATH");
		next if @missing;
	}

	for my $port (map { split ' ', $_->[2] } grep { $_->[0] eq 'ports' } @steps)
	{
		my $free = PostgreSQL::Test::Cluster::get_free_port();

		$_->[2] =~ s/\b$port\b/$free/g for @run;
	}

	my $folder = PostgreSQL::Test::Utils::tempdir_short;
	my $script = "$folder/script";
	my $log = "$PostgreSQL::Test::Utils::log_path/" . $document =~ s/\W/_/gr . '.log';

	$subnet++;
	local $ENV{HOME} = $folder;
	local $ENV{NSS_WRAPPER_DISABLE_DEEPBIND} = 1;    # AddressSanitizer refuses it
	local $ENV{NSS_WRAPPER_HOSTS} = "$folder/hosts";
	append_to_file($ENV{NSS_WRAPPER_HOSTS},
		join('', map { "$network.$subnet." . ($_ + 1) . " $hosts[$_]\n" } 0 .. $#hosts));

	# nss_wrapper reads that file at the first lookup, without a lock, and storectl has threads.
	local $ENV{PYTHONPATH} = PostgreSQL::Test::Utils::tempdir();
	append_to_file("$ENV{PYTHONPATH}/sitecustomize.py",
		"import socket\nsocket.getaddrinfo('a', None)\n");

	append_to_file($script, join '', "exec </dev/null >'$log' 2>&1\n",
		". $top/test/tap/lib/docs.sh\n", map { shell_of(@$_) } @run);

	finish_one() if keys %running >= $max_running;
	my $pid = fork // die "could not fork: $!";
	exec('bash', '-e', '-o', 'pipefail', $script) or POSIX::_exit(127) if $pid == 0;
	$running{$pid} = [ $log, @run ];
}
finish_one() while %running;

done_testing();
