"""In a new cluster, the recovery of an instance restarts its dependents only on its own node."""

import pytest

from tests.pe.small import (
    clone,
    cluster,
    decided,
    history,
    operation,
    order,
    primitive,
    started,
    with_setup_defaults,
)

BASE = clone("bases", primitive("base"))
AGENT = clone("agents", primitive("agent"))
ORDER = order("bases", "agents")
CRASHED = history(
    "base", operation("base", "start", 2), operation("base", "monitor", 3, rc=7, interval=10000)
)


def after_crash(resources=BASE + AGENT, failures=1):
    histories = dict.fromkeys("abc", started("base") + started("agent"))
    histories["b"] = CRASHED + started("agent")
    attributes = {"b": f"fail-count-base#monitor_10000={failures}"}
    return cluster(
        resources, nodes="a b c", constraints=ORDER, histories=histories, attributes=attributes
    )


def nodes_of(task: str, cib) -> set[str]:
    return {name.split()[-1] for name in decided(cib) if name.startswith(f"{task} agent")}


@pytest.mark.parametrize(("failures", "restarted"), [(1, {"b"}), (3, set())])
def test_dependents_on_healthy_nodes_keep_running(failures, restarted):
    cib = with_setup_defaults(after_crash(failures=failures))
    assert (nodes_of("stop", cib), nodes_of("start", cib)) == ({"b"}, restarted)


def test_imported_or_explicit_configuration_restarts_all_dependents():
    explicit = clone("agents", primitive("agent"), "interleave=false")
    assert nodes_of("stop", after_crash()) == {*"abc"}
    assert nodes_of("stop", with_setup_defaults(after_crash(BASE + explicit))) == {*"abc"}


def test_dependent_starts_where_its_dependency_does_not_run():
    single = clone("bases", primitive("base"), "clone-max=1")
    cib = cluster(single + AGENT, nodes="a b c", constraints=ORDER)
    assert nodes_of("start", with_setup_defaults(cib)) == {*"abc"}


def test_dependent_waits_for_a_primary_on_any_node():
    promotable = clone("bases", primitive("base"), "promotable=true")
    histories = dict.fromkeys("ab", started("base"))
    constraint = order("bases:promote", "agents:start")
    cib = cluster(promotable + AGENT, constraints=constraint, histories=histories)
    assert nodes_of("start", with_setup_defaults(cib)) == set()


def test_new_primary_restarts_the_dependents_on_all_nodes():
    promotable = clone("bases", primitive("base"), "promotable=true")
    promoted = history("base", operation("base", "start", 2), operation("base", "promote", 3))
    cib = cluster(
        promotable + AGENT,
        nodes="a b c",
        constraints=order("bases:promote", "agents:start"),
        histories=dict.fromkeys("bc", started("base") + started("agent"))
        | {"a": promoted + started("agent")},
        attributes={"b": "master-base=1000"},
    )
    assert nodes_of("start", with_setup_defaults(cib)) == {*"abc"}
