"""The stop orders that outlive a change, and how many of them the scheduler has to handle."""

from itertools import pairwise

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.resources.removals import removal_of
from pcsx.cib.resources.stop_time import DEFAULT_STOP_MS, stop_rules_of, with_removed
from pcsx.pe.constraints import former_orders
from pcsx.pe.simulation.whatif import with_removal
from tests.pe.small import Decision, clone, cluster, group, order, primitive, started

DISABLED = "target-role=Stopped"


def changed(before: Cib, after: Cib) -> Decision:
    return Decision(with_removal(after, removal_of(before, after)))


def running(names, resources: str, constraints: str = "") -> Cib:
    histories = {"a": "".join(map(started, names))}
    return cluster(resources, nodes="a", constraints=constraints, histories=histories)


def layout(shape: str, kind: str, size: int, without: slice) -> Cib:
    names = [f"r{number}" for number in range(size)]
    kept = [name for name in names if name not in names[without]]
    if shape == "groups":
        members: dict[str, list[str]] = {}
        for name in kept:
            members.setdefault(f"g{names.index(name) * 4 // size}", []).append(primitive(name))
        tops = {name: group(name, *primitives) for name, primitives in members.items()}
    elif shape == "clones":
        tops = {f"c{name}": clone(f"c{name}", primitive(name)) for name in kept}
    else:
        tops = {name: primitive(name, meta=shape) for name in kept}
    orders = (order(first, then, kind=kind) for first, then in pairwise(tops))
    return running(names, "".join(tops.values()), "".join(orders))


@pytest.mark.parametrize("deleted", [slice(-1, None), slice(1), slice(20, 21), slice(0, None, 2)])
@pytest.mark.parametrize("kind", ["Mandatory", "Optional"])
@pytest.mark.parametrize("shape", ["groups", "clones", "", "allow-migrate=true"])
def test_deletion_adds_a_few_orders_for_each_resource(shape, kind, deleted, monkeypatch):
    size = 40
    orders = []
    monkeypatch.setattr(former_orders, "order", lambda *words, **_: orders.append(words))
    before = layout(shape, kind, size, slice(0))
    after = layout(shape, kind, size, deleted)
    changed(before, after)
    assert len(removal_of(before, after).orders) < size
    assert 0 < len(orders) < 6 * size


def test_restart_waits_for_the_last_stop_of_a_dissolved_group():
    names = ["fs", "db", "app"]
    before = running(names, group("site", *map(primitive, names)))
    after = running(names, primitive("fs", meta=DISABLED) + primitive("db") + primitive("app"))
    decision = changed(before, after)
    for first, then in pairwise(["stop app a", "stop db a", "stop fs a", "start app a"]):
        assert first in decision.before(then)


@pytest.mark.parametrize("kind", ["Mandatory", "Optional"])
def test_dropped_order_between_groups_holds_for_all_members(kind):
    def groups(meta: str) -> str:
        storage = group("storage", primitive("fs", meta=meta), primitive("idle", meta=DISABLED))
        return storage + group("site", primitive("db"), primitive("app", meta=meta))

    names = ["fs", "db", "app"]
    before = running(names, groups(""), order("storage", "site", kind=kind))
    decision = changed(before, running(names, groups(DISABLED)))
    assert "stop app a" in decision.before("stop fs a")
    assert ("stop db a" in decision.real) == (kind == "Mandatory")


def test_stop_time_follows_an_order_past_a_stopped_member():
    storage = group("storage", primitive("fs"), primitive("idle"))
    constraint = order("storage", "app", kind="Optional")
    before = cluster(storage + primitive("app"), constraints=constraint)
    after = cluster(storage)
    rules = with_removed(stop_rules_of(after), [removal_of(before, after)])
    times = dict.fromkeys(["app", "fs"], DEFAULT_STOP_MS)
    assert rules.chain_ms(times, parallel=8) == 2 * DEFAULT_STOP_MS
