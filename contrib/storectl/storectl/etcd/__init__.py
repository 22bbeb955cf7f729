"""The etcd v3 API, over gRPC and through SQL."""

from storectl.etcd.client import Etcd, check_transport

# Copies of the released program etcd-copy import these names from here.
__all__ = ["Etcd", "check_transport"]
