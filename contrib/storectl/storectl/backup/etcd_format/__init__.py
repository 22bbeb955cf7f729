"""etcd's snapshot files, which are bbolt databases."""
