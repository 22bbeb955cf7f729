"""The recordings of "storectl record": their settings, their process and their local store."""
