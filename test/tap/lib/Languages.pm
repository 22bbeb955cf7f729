
=pod

=head1 NAME

Languages - programs in the languages of doc/languages.md

=head1 DESCRIPTION

The environment variable LANGUAGES names those that are tried; without it that is Python.
"make languages" tries all, with the drivers in the folder LIBRARIES.

=cut

package Languages;

use strict;
use warnings;

use Borrowed;
use Test::More;

my $libraries = $ENV{LIBRARIES} // '';

# "make languages" has the newest Python and drivers, and other runs have the distribution's.
my $python = $libraries ? "$libraries/python/bin/python" : '/usr/bin/python3';

=pod

=over

=item names()

=cut

sub names { return split ' ', $ENV{LANGUAGES} // 'python' }

=pod

=item command(language, folder, name, ports)

How to start a program that asks these servers, the first one that can be written on.  It
logs in by TCP, as PGUSER with PGPASSWORD.

=cut

sub command
{
	my ($language, $folder, $name, @ports) = @_;
	my @addresses = map { "127.0.0.1:$_" } @ports;
	my $hosts = join ',', @addresses;

	return ("$libraries/$name",
		"postgres://$hosts/postgres?connect_timeout=3&target_session_attrs=read-write")
	  if $language eq 'go';
	return ('node', "$folder/$name.js", @addresses) if $language eq 'js';
	return ('java', '-cp', "$libraries/postgresql.jar", "$folder/\u$name.java",
		"jdbc:postgresql://$hosts/postgres?connectTimeout=3&targetServerType=primary"
		  . "&user=$ENV{PGUSER}&password=$ENV{PGPASSWORD}"
		  . '&ApplicationName=' . ($ENV{PGAPPNAME} // $name))
	  if $language eq 'java';
	return ($python, "$folder/$name.py", 'host=' . join(',', ('127.0.0.1') x @ports)
		  . ' port=' . join(',', @ports)
		  . ' dbname=postgres connect_timeout=3 target_session_attrs=read-write');
}

$ENV{NODE_PATH} = "$libraries/node_modules";
$ENV{PYTHONPATH} = Borrowed::python_path() unless $libraries;

=pod

=back

=cut

1;
