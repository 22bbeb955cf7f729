"""The etcd v3 API, over gRPC and through SQL."""
