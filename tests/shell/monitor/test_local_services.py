"""A load balancer gets "yes" only for a resource that works on this node."""

import pytest

from pcsx.shell.monitor.local_services import replica_verdict, verdict


def leaf(id: str, node: str = "n1", role: str = "Started", **more) -> dict:
    state = {"failed": False, "pending": "", "disabled": False, **more}
    return {"id": id, "kind": "primitive", "nodes": node.split(), "role": role, **state}


def holder(id: str, kind: str, *children: dict) -> dict:
    return {"id": id, "kind": kind, "children": children, "disabled": False}


RESOURCES = [
    leaf("web"),
    leaf("far", "n2"),
    leaf("broken", failed=True),
    leaf("stopping", pending="stop"),
    holder("half", "group", leaf("ip"), leaf("app", "", "Stopped")),
    holder(
        "db-clone", "promotable", leaf("db:0", "n2", "Promoted"), leaf("db:1", role="Unpromoted"),
    ),
    holder("kv-clone", "promotable", leaf("kv:0", role="Promoted")),
    holder("old-clone", "promotable", leaf("old:0", role="Promoted", pending="demote")),
    holder(
        "box", "bundle", leaf("box-podman-0", "n2"), leaf("in", "box-0", "Promoted"),
        leaf("box-podman-1"), leaf("in", "box-1", "Unpromoted"),
    ),
    holder("bare", "bundle", leaf("bare-docker-0", "n2"), leaf("bare-docker-1")),
]  # fmt: skip


def state(*, quorate: bool = True, unclean: bool = False) -> dict:
    nodes = [{"name": "n1", "online": True, "unclean": unclean}]
    return {"cluster": {"me": "n1", "quorate": quorate}, "nodes": nodes, "resources": RESOURCES}


@pytest.mark.parametrize(
    ("promoted", "yes", "no"),
    [
        (False, "web ip db db-clone in box bare", "far broken stopping half app unknown"),
        (True, "kv kv-clone", "web db db-clone old in box"),
    ],
)
def test_only_what_works_here_counts(promoted: bool, yes: str, no: str):
    found = [id for id in f"{yes} {no}".split() if verdict(state(), id, promoted=promoted)[0]]
    assert found == yes.split()


def test_nothing_counts_without_quorum_or_before_a_fencing():
    assert verdict(state(quorate=False), "web", promoted=False) == (False, "n1 has no quorum")
    assert not verdict(state(unclean=True), "web", promoted=False)[0]


@pytest.mark.parametrize(
    ("here", "quorate", "is_readable"),
    [
        ({"serves_reads": True}, True, True),
        ({"serves_reads": True}, False, False),
        ({"serves_reads": True, "failed": True}, True, False),
        ({"serves_reads": False}, True, False),
        ({}, True, False),
    ],
)
def test_only_a_current_replica_on_this_node_serves_reads(here, quorate, is_readable):
    other = leaf("db:0", "n2", "Unpromoted", serves_reads=True)
    clone = holder("db-clone", "promotable", other, leaf("db:1", role="Unpromoted", **here))
    status = state(quorate=quorate) | {"resources": [clone]}
    assert replica_verdict(status, "db-clone")[0] == is_readable
