"""The command-line client of store.

It is a thin client: every check that the safety of a cluster depends on is in the extension.
"""

VERSION = "0.5"
