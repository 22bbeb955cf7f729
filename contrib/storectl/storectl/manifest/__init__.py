"""Kubernetes manifests: reading, printing, and what kubectl knows about kinds."""
