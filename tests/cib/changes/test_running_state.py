"""What counts as running state, and how it moves from one CIB to another."""

import pytest

from pcsx.cib.changes import running_state
from pcsx.cib.changes.running_state import NodeValue, TransientKind
from pcsx.cib.edit import nodes
from pcsx.cib.properties import attributes
from pcsx.cib.security.controls import Controls
from pcsx.cib.state import tickets
from tests.pe.small import cluster, primitive

EMPTY = cluster(primitive("web"), nodes="a b")


@pytest.mark.parametrize(
    ("name", "kind"),
    [
        ("pingd", TransientKind.VALUE),
        ("#health-disk", TransientKind.VALUE),
        ("shutdown-delay", TransientKind.VALUE),
        ("#set:mine:weight", TransientKind.VALUE),
        ("fail-count-web#monitor_10000", TransientKind.FAILURE),
        ("last-failure-web#start_0", TransientKind.FAILURE),
        ("#node-unfenced", TransientKind.UNFENCING),
        ("shutdown", TransientKind.INTERNAL),
        ("terminate", TransientKind.INTERNAL),
        ("#feature-set", TransientKind.INTERNAL),
    ],
)
def test_transient_attributes_are_classified_by_name(name, kind):
    assert running_state.kind_of(name) is kind


def test_status_is_carried_to_the_nodes_of_the_same_name():
    old = cluster(primitive("web"), nodes="gone b a")
    for node, name in (("a", "pingd"), ("b", "fail-count-web#start_0"), ("a", "terminate")):
        old = attributes.with_transient_attribute(old, node, name, "1")
    old = attributes.with_transient_attribute(old, "gone", "pingd", "1")
    old = tickets.changed(old, tickets.change_of("grant", "site"), 1234)

    new = running_state.with_status(EMPTY, running_state.read(old))

    state = running_state.read(new)
    assert state.attributes == (NodeValue("a", "pingd", "1"),)
    assert state.failures == (NodeValue("b", "fail-count-web#start_0", "1"),)
    assert tickets.states_of(new) == {"site": {"granted": "true", "last-granted": "1234"}}
    assert "terminate" not in attributes.transient_attributes(new, "a")


def cloned(id: str, agent: str) -> str:
    provider, type_ = agent.split(":")
    inner = f'<primitive id="{id}" class="ocf" provider="{provider}" type="{type_}"/>'
    return f'<clone id="{id}-clone">{inner}</clone>'


AGENTS = cluster(
    cloned("db", "pcsx:postgresql")
    + cloned("sql", "heartbeat:galera")
    + cloned("mq", "heartbeat:rabbitmq-cluster")
    + cloned("sap", "suse:SAPHana"),
    nodes="a b",
)


@pytest.mark.parametrize(
    ("name", "is_record"),
    [
        ("db-force", True),
        ("db-force-rebuild", True),
        ("master-sql", True),
        ("sql-no-grastate", True),
        ("deleted-data-status", True),
        ("rmq-node-attr-last-known-mq", True),
        ("lpa_ha1_lpt", True),
        ("terminate", True),
        ("pcsx-restart-until", True),
        ("db-rack", False),
        ("master-site", False),
        ("sql_mysql_master_IP", False),
        ("standby", False),
    ],
)
def test_only_records_among_the_node_attributes_are_kept(name, is_record):
    saved = nodes.set_on_all(AGENTS, ["a", "b"], {name: "old"})
    current = nodes.set_attributes(AGENTS, "a", {name: "new"})
    restored = running_state.with_state_of(saved, current).cib
    assert restored == (current if is_record else saved)


def test_standby_remains_configuration_after_an_agent_has_set_it():
    current = nodes.set_attributes(EMPTY, "a", {"standby": "on", "mine": "1"})
    restored = running_state.with_state_of(EMPTY, current, lambda: ("standby", "mine")).cib
    assert nodes.attributes(restored)["a"] == {"mine": "1"}


def test_the_record_of_a_volume_is_never_taken_from_a_backup():
    def with_record(value):
        return attributes.with_property(EMPTY, "pcsx-volume-shop-1", value, "pcsx-volumes")

    saved = with_record("old")

    assert running_state.with_state_of(saved, with_record("new")).cib == with_record("new")
    assert running_state.with_state_of(saved, EMPTY).cib == EMPTY


def test_only_a_role_that_may_write_all_resources_may_write_the_record_of_a_volume():
    cib = attributes.with_property(EMPTY, "pcsx-volume-shop-1", "new", "pcsx-volumes")
    record = cib.tree.find(".//nvpair[@name='pcsx-volume-shop-1']")

    assert Controls(cib.tree).guard_of(record).tag == "resources"
