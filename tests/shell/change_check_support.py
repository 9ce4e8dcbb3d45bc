"""Helpers that `test_change_check.py` shares with other tests."""

from pcsx.cib.changes.replica import Replica, propose
from pcsx.cib.document import Cib
from pcsx.cib.validation.leader_checks import CHECKS
from pcsx.protocol import GetStatus, Request
from pcsx.shell.sources.memory import MemorySource
from tests.shell.support import EMPTY


class Cluster(MemorySource):
    """A running cluster of two members, whose leader checks each change."""

    live = True

    def __init__(self, text: bytes = EMPTY) -> None:
        super().__init__(Cib.from_bytes(text))

    def call(self, request: Request, timeout_s: float | None = None) -> dict[str, object]:
        assert isinstance(request, GetStatus)
        return {"nodes": [{"name": "n1", "id": 1}, {"name": "n2", "id": 2}]}

    def commit(self, base: Cib, new: Cib, command: str, **options):
        replica = Replica(base, checks=CHECKS)
        request = propose(
            base,
            new,
            user="root",
            command=command,
            wall="2026-01-01T00:00:00+00:00",
            client_id="c",
            seq=1,
            force=options.get("force", ()),
        )
        replica.judge(request)
        return super().commit(base, replica.tip, command, **options)
