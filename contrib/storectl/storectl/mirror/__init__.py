"""Mirrors a key prefix of etcd or kine into a store.

feed reads the source, target writes the store, follower connects the two, and cutover ends it.
comparison checks the copy meanwhile; locks and rollback belong to the cutover.
"""
