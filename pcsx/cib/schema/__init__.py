"""The schema of the CIB: valid elements and attributes, by parent.

A single table (`grammar.py`) covers all releases of Pacemaker's schema, 1.0 to 4.0, with both names
of renamed elements. `check_shape` returns invalid elements and attributes with their paths.
"""
