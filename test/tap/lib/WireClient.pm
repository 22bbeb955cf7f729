
=pod

=head1 NAME

WireClient - a client that speaks the protocol itself

=head1 SYNOPSIS

  my $client = WireClient->new($node, user => 'reader');
  my $answer = $client->query('SELECT 1');    # $answer->{rows}[0][0] is 1
  $client->ask('SELECT * FROM store.watch(1)');    # and the answer stays unread

=head1 DESCRIPTION

psql reads whatever comes, so a server never has to wait for it, and takes a
process and some milliseconds for each question.  This one leaves an answer in the
socket until it is asked for, and then has all of it: every field of errors and
notices, and notifications.

=cut

package WireClient;

use strict;
use warnings;

use IO::Select;
use IO::Socket::UNIX;
use PostgreSQL::Test::Utils;

sub new
{
	my ($class, $node, %params) = @_;
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port)
	  or die "could not connect: $@";
	my $self = bless { socket => $socket, buffer => '' }, $class;
	my $startup = pack('N', 3 << 16)
	  . join("\0", user => $params{user} // 'postgres', database => 'postgres',
		application_name => 'wire client', '', '');
	my $answer;

	binmode $socket;
	$self->send_all(pack('N', 4 + length $startup) . $startup);
	$answer = $self->answer;
	die "error: $answer->{text}" if defined $answer->{sqlstate};
	return $self;
}

sub pid
{
	my ($self) = @_;

	return $self->{pid};
}

sub send_all
{
	my ($self, $bytes) = @_;

	while (length $bytes)
	{
		# a server that has gone has said why
		my $n = syswrite($self->{socket}, $bytes) // return;

		substr($bytes, 0, $n, '');
	}
	return;
}

sub ask
{
	my ($self, $query) = @_;

	$self->send_all('Q' . pack('N', 5 + length $query) . "$query\0");
	return;
}

sub query
{
	my ($self, $query) = @_;

	$self->ask($query);
	return $self->answer;
}

# That many bytes, or undef if the server has closed the connection before.
sub read_all
{
	my ($self, $length) = @_;

	while (length($self->{buffer}) < $length)
	{
		IO::Select->new($self->{socket})->can_read($PostgreSQL::Test::Utils::timeout_default)
		  or die 'the server does not answer';
		sysread($self->{socket}, $self->{buffer}, 65536, length $self->{buffer}) or return;
	}
	return substr($self->{buffer}, 0, $length, '');
}

=pod

=head1 ANSWERS

All that comes until the server is ready for the next query, as a hash:

  rows      lists of values
  tag       of the last command that completed
  sqlstate  of the error, if there was one
  text      all fields of errors and notices
  heard     notifications, each as [channel, payload]
  closed    true if the connection ended instead

=cut

sub answer
{
	my ($self) = @_;
	my %answer = (rows => [], text => '', heard => []);

	while (1)
	{
		my ($type, $length) = unpack('a N', $self->read_all(5) // last);
		my $body = $self->read_all($length - 4) // last;

		$self->{pid} = unpack('N', $body) if $type eq 'K';
		$answer{tag} = unpack('Z*', $body) if $type eq 'C';
		push @{ $answer{rows} }, read_row($body) if $type eq 'D';
		push @{ $answer{rows} }, [$body] if $type eq 'd';    # of COPY
		push @{ $answer{heard} }, [ split /\0/, substr($body, 4) ] if $type eq 'A';
		$answer{text} .= $body =~ tr/\0/\n/r if $type eq 'E' || $type eq 'N';
		($answer{sqlstate}) = $body =~ /(?:^|\0)C(\w{5})\0/ if $type eq 'E';
		return \%answer if $type eq 'Z';
	}
	$answer{closed} = 1;
	return \%answer;
}

sub read_row
{
	my ($body) = @_;
	my $at = 2;
	my @values;

	for (1 .. unpack('n', $body))
	{
		my $length = unpack('l>', substr($body, $at, 4));

		push @values, $length < 0 ? undef : substr($body, $at + 4, $length);
		$at += 4 + ($length < 0 ? 0 : $length);
	}
	return \@values;
}

sub hang_up
{
	my ($self) = @_;

	close $self->{socket};
	return;
}

1;
