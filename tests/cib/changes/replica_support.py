"""Helpers that `test_replica.py` shares with other tests."""

from dataclasses import replace

from pcsx.cib.changes.replica import Proposal, propose
from pcsx.cib.document import Cib
from pcsx.cib.new_cluster import first_document


def start() -> Cib:
    return first_document("web", "0" * 32, [("1", "a"), ("2", "b")])


def with_resource(cib: Cib, name: str, kind: str = "Dummy") -> Cib:
    def add(tree):  # type: ignore[no-untyped-def]
        tree.find("configuration/resources").append(
            tree.makeelement("primitive", {"id": name, "class": "ocf", "type": kind})
        )

    return cib.edited(add)


def proposal_for(
    base: Cib, new: Cib, seq: int = 1, client: str = "shell", **more: object
) -> Proposal:
    proposal = propose(
        base,
        new,
        user="root",
        command="pcsx resource create",
        wall="2026-01-01T00:00:00Z",
        client_id=client,
        seq=seq,
    )
    return replace(proposal, **more)  # type: ignore[arg-type]


def names(cib: Cib) -> list[str | None]:
    return [e.get("id") for e in cib.tree.iter("primitive")]
