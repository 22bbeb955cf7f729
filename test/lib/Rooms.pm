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
our @EXPORT_OK = qw(@ROOMS includes read_file room_of);

our @ROOMS = qw(base raft protocol kube ipc transport state migration consensus membership
  workers api api/etcd api/access api/admin api/membership host);

# The room of a path.  A folder that is not listed belongs to the room of its parent.
sub room_of
{
	my ($path) = @_;

	return (grep { index($path, "src/$_/") == 0 } @ROOMS)[-1];
}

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
