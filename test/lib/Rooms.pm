# Rooms.pm
#	  The rooms of src/, lowest first, and what their files include.
#
# A file includes headers of its own room and of those below it, never of one
# above.
#
# Copyright (c) 2026, store contributors

package Rooms;

use strict;
use warnings;

use Exporter qw(import);
use Mutants qw(read_file);
our @EXPORT_OK = qw(@ROOMS includes read_file);

our @ROOMS = qw(common raft protocol resource ipc transport storage replication cluster
  workers api etcd_api admin);

# The includes of a file: { line, is_system, header }
sub includes
{
	my ($path) = @_;
	my @found;
	my $line = 0;

	for (split /\n/, read_file($path))
	{
		$line++;
		push @found, { line => $line, is_system => $1 eq '<', header => $2 }
		  if /^\s*#\s*include\s+([<"])([^>"]+)/;
	}
	return @found;
}

1;
