"""Backup and restore of the etcd keys with one prefix."""
