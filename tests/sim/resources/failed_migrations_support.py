"""Helpers that `test_failed_migrations.py` shares with other tests."""

from tests.sim.faults import Faults

STORAGE = (
    '<clone id="storage"><primitive id="fs" class="ocf" provider="pcsx" type="dummy"/></clone>'
)
ON_STORAGE = """
<rsc_order id="storage-first" first="storage" then="{0}"/>
<rsc_colocation id="on-storage" rsc="{0}" with-rsc="storage" score="INFINITY"/>
"""


def failing(*ways: str, **faults) -> Faults:
    return Faults(migration_fails=1.0, migration_failures=ways, **faults)
