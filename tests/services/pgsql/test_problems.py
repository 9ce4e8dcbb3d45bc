"""Status shows what the agent pgsql knows of its replicas, and the safe fix for its lock file."""

from types import SimpleNamespace

from pcsx.services.pgsql.problems import add_replica_health, with_safe_advice
from pcsx.status.agent_health import add_health, health_problems
from pcsx.status.build import status_object
from tests.pe.small import NOON, cluster, primitive, started


def problems_with(first_role: str, last_state: str = "DISCONNECT") -> list[str]:
    states = {"n1": "LATEST", "n2": "STREAMING|SYNC", "n3": last_state}
    nodes = {name: SimpleNamespace(attrs={"db-data-status": each}) for name, each in states.items()}
    instances = [
        {"id": f"db:{at}", "agent": "ocf:heartbeat:pgsql", "nodes": [name], "role": "Unpromoted"}
        for at, name in enumerate(states)
    ]
    instances[0]["role"] = first_role
    add_replica_health(instances, SimpleNamespace(nodes_by_name=nodes))
    return [problem["text"] for problem in health_problems(instances)]


def test_a_replica_that_does_not_follow_its_primary_is_a_problem():
    (text,) = problems_with("Promoted")
    assert text.startswith("db on n3: is not replicating")
    assert problems_with("Promoted", "STARTUP|ASYNC") == [text]
    assert problems_with("Unpromoted") == []


def test_health_of_a_node_in_maintenance_is_marked_as_outdated():
    instances = [{"id": "db:0", "nodes": ["n1"]}, {"id": "db:1", "nodes": ["n2"]}]
    nodes = [{"name": name, "agent_health": {"db": "up to date"}} for name in ("n1", "n2")]
    add_health(instances, nodes, {"n2"})
    assert [instance["health"] for instance in instances] == [
        "up to date",
        "up to date (not updated during maintenance)",
    ]


def test_health_of_a_resource_in_maintenance_is_marked_as_outdated():
    cib = cluster(primitive("db", meta="maintenance=true"), histories={"a": started("db")})
    live = {"cluster": {}, "nodes": [{"name": "a", "agent_health": {"db": "up to date"}}]}
    (resource,) = status_object(cib, live, NOON)[0]["resources"]
    assert resource["health"] == "up to date (not updated during maintenance)"


def test_the_advice_to_remove_the_lock_begins_with_a_new_copy():
    reason = "My data may be inconsistent. You have to remove /a/PGSQL.lock file to force start."
    assert "rebuild it before you remove" in with_safe_advice(reason)
    assert with_safe_advice("no space") == "no space"
