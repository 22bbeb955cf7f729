"""The parts of "storectl recover"."""
