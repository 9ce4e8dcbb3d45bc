"""Status names the node that galera or redis waits for, the risk, and the commands that force."""

import pytest

from pcsx.status.build import status_object
from tests.pe.small import NOON, clone, cluster, history, operation, primitive

PLAIN = "db is running, but no instance is promoted."
GALERA = "wsrep_cluster_address=gcomm://a,b,c"
REDIS = "wait_last_known_master=true"


def problem(agent: str, params: str, **more) -> str:
    """Return the problem of a database that is unpromoted on a and b, while c is lost."""
    server = primitive("db", params=params).replace(
        'provider="pacemaker" type="Dummy"', f'provider="heartbeat" type="{agent}"'
    )
    started = history("db", operation("db", "start", 2), agent=f"ocf heartbeat {agent}")
    cib = cluster(
        clone("all", server, "promotable=true"),
        nodes="a b c",
        lost="c",
        histories=dict.fromkeys("ab", started),
        **more,
    )
    (found,) = (
        one for one in status_object(cib, None, NOON)[0]["problems"] if PLAIN in one["text"]
    )
    assert (found["severity"], found["next"]) == ("critical", "pcsx why db")
    return found["text"]


@pytest.mark.parametrize(
    ("params", "kept"),
    [(GALERA, "a,b"), ("wsrep_cluster_address=gcomm://x,y,z cluster_host_map=a:x;b:y;c:z", "x,y")],
)
def test_galera_waits_for_every_absent_server(params: str, kept: str):
    text = problem("galera", params)
    assert "It is waiting for c, " in text and "acknowledged commits may be lost" in text
    assert text.endswith(
        f"pcsx resource ban all c; pcsx resource update db wsrep_cluster_address=gcomm://{kept}"
    )


def test_redis_waits_for_its_last_primary():
    text = problem("redis", REDIS, options="db_REPL_INFO=c")
    assert "It is waiting for c, the last primary" in text
    assert text.endswith("pcsx property set db_REPL_INFO=NODE")


@pytest.mark.parametrize(("on_a", "best"), [("[5]", "b"), ("[70]", "a"), ("null", "NODE")])
def test_redis_advice_names_the_replica_that_is_furthest_ahead(on_a: str, best: str):
    positions = {"a": on_a, "b": "[6]"}
    states = {
        node: f"#replica:db={{&quot;position&quot;:{value}}}" for node, value in positions.items()
    }
    text = problem("redis", REDIS, options="db_REPL_INFO=c", attributes=states)
    assert text.endswith(f"pcsx property set db_REPL_INFO={best}")


def test_galera_that_waits_for_a_standby_offers_only_to_end_it():
    server = primitive("db", params=GALERA).replace(
        'provider="pacemaker" type="Dummy"', 'provider="heartbeat" type="galera"'
    )
    started = history("db", operation("db", "start", 2), agent="ocf heartbeat galera")
    cib = cluster(
        clone("all", server, "promotable=true"),
        nodes="a b c",
        histories=dict.fromkeys("ab", started),
        attributes={"c": "standby=on"},
    )
    (found,) = (p for p in status_object(cib, None, NOON)[0]["problems"] if PLAIN in p["text"])
    assert found["next"] == "pcsx node unstandby c" and "ban" not in found["text"]


@pytest.mark.parametrize(
    ("agent", "params", "more"),
    [
        ("galera", GALERA, {"attributes": {"b": "db-safe-to-bootstrap=1"}}),
        ("galera", "wsrep_cluster_address=gcomm://a,b", {}),
        ("redis", REDIS, {"options": "db_REPL_INFO=b"}),
        ("redis", REDIS, {}),
        ("redis", "", {"options": "db_REPL_INFO=c"}),
    ],
)
def test_no_force_is_offered_where_the_agent_does_not_wait(agent: str, params: str, more):
    assert problem(agent, params, **more) == PLAIN
