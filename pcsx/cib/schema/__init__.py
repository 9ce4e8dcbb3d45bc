"""The schema of the CIB: valid elements and attributes, by parent.

A single table (`grammar.py`) covers all releases of Pacemaker's schema, 1.0 to 4.0, with both names
of renamed elements. `check_shape` returns invalid elements and attributes with their paths.
"""

# A running 0.7.0 daemon imports these from here, after an upgrade has replaced its files.
from pcsx.cib.schema.shape import check_shape, new_shape_findings

__all__ = ["check_shape", "new_shape_findings"]
