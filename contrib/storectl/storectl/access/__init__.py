"""Roles, grants and revoked certificates."""
