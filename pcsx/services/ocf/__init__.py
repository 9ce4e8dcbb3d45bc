"""The library of the bundled resource agents. It needs only Python's standard library."""
