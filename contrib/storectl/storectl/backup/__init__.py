"""Snapshot files, and restoring a key prefix."""
