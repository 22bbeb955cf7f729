"""The timeline that "storectl history" shows for many objects."""
