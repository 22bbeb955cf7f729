"""Certificates: reading, issuing and checking them, and replacing the CA."""
