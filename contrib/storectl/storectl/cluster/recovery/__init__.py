"""The parts of "storectl recover".

A member's digest is checked first, because founding computes a new one.
"""
