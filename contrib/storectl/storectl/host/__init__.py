"""The PostgreSQL server on this machine: creating, configuring and running it."""
