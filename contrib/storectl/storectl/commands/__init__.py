"""One module per command, discovered by its file name.

A module's docstring is its help text.  Its configure(parser) function adds the arguments and
passes the function to run to arguments.define().
"""
