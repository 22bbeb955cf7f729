"""The members of a cluster: what state they are in, and the operations that change it."""
