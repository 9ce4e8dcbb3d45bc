"""Cleanup and reported failures in a whole cluster."""

from pcsx.protocol import Cleanup, FailResource
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster


def newest_calls(cluster: Cluster) -> dict[str, int]:
    """Return the newest call on record of each resource, over all nodes."""
    calls: dict[str, int] = {}
    for machine in cluster.members():
        assert machine.node is not None and machine.node.member is not None
        for record in machine.node.member.local.history.records():
            calls[record.resource] = max(record.call, calls.get(record.resource, 0))
    return calls


def test_of_what_is_in_a_collective_all_is_looked_at_again_unless_strictly() -> None:
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    before = newest_calls(cluster)
    assert {"vip", "web", "db", "sentry"} <= before.keys()
    for id, strict, again in (
        ("service", False, {"vip", "web"}),
        ("web", False, {"vip", "web"}),
        ("web", True, {"web"}),
        ("all", True, {"sentry"}),
    ):
        done = cluster.ask(2, Cleanup(id, refresh=True, strict=strict))
        cluster.until(lambda done=done: done.done, 5000)
        cluster.run(3000)
        cluster.until(cluster.at_rest, 40_000)
        after = newest_calls(cluster)
        assert {name for name in after if after[name] > before[name]} == again, id
        before = after


def test_reported_failure_is_counted_and_recovered() -> None:
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    (name,) = cluster.active("db")
    id = int(name.removeprefix("n"))
    other = id % 3 + 1
    refused = cluster.ask(id, FailResource("db", f"n{other}"))
    cluster.until(lambda: refused.done, 5000)
    assert refused.ok is None
    done = cluster.ask(other, FailResource("db", name))
    cluster.until(lambda: done.done, 5000)
    assert done.ok == {"node": name}
    cluster.run(3000)
    cluster.until(cluster.at_rest, 40_000)
    node = cluster.machines[id].node
    assert node is not None and node.member is not None
    local = node.member.local
    assert local.attributes["fail-count-db#asyncmon_0"] == "1"
    newest = max((r for r in local.history.records() if r.resource == "db"), key=lambda r: r.call)
    assert (newest.task, newest.rc) == ("start", 0) and cluster.active("db") == [name]
