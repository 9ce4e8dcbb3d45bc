"""The worst-case time to stop resources, through groups and order constraints."""

from __future__ import annotations

from pcsx.cib import Cib
from pcsx.cib.resources.stop_time import stop_rules_of, worst_of

DUMMY = 'class="ocf" provider="pcsx" type="dummy"'


def document(resources: str = "", constraints: str = "", properties: str = "") -> Cib:
    return Cib.from_bytes(
        f'<cib><configuration><crm_config><cluster_property_set id="o">{properties}'
        f"</cluster_property_set></crm_config><nodes/><resources>{resources}</resources>"
        f"<constraints>{constraints}</constraints></configuration><status/></cib>".encode()
    )


def primitive(id: str, stop: str = "") -> str:
    ops = f'<operations><op id="{id}-o" name="stop" interval="0" timeout="{stop}"/></operations>'
    return f'<primitive id="{id}" {DUMMY}>{ops if stop else ""}</primitive>'


def pair(name: str, value: str) -> str:
    return f'<nvpair id="p-{name}" name="{name}" value="{value}"/>'


def test_members_of_a_group_stop_one_after_the_other_last_first():
    found = stop_rules_of(
        document(f'<group id="g">{primitive("a", "5s")}{primitive("b", "7s")}</group>')
    )
    assert found.before == (("b", "a"),)
    assert found.chain_ms(dict(found.limits), parallel=8) == 12_000


def test_a_chain_may_be_of_any_length():
    members = "".join(primitive(f"r{9999 - n}", "1s") for n in range(1500))
    found = stop_rules_of(document(f'<group id="g">{members}</group>'))
    assert found.chain_ms(dict(found.limits), parallel=8) == 1_500_000


def test_a_timeout_counts_as_the_scheduler_reads_it():
    found = stop_rules_of(
        document(primitive("a", "1d") + primitive("b", "0") + primitive("c", "90.5"))
    )
    assert found.limits == (("a", 86_400_000), ("b", 20_000), ("c", 90_000))


def test_an_order_makes_a_chain_and_what_is_not_on_it_runs_beside():
    order = '<rsc_order id="o1" first="a" then="b"/>'
    resources = primitive("a", "5s") + primitive("b", "7s") + primitive("c", "4s")
    found = stop_rules_of(document(resources, order))
    assert found.chain_ms(dict(found.limits), parallel=8) == 12_000 + 4000 // 8
    assert found.chain_ms({"a": 5000, "c": 4000}, parallel=1) == 9000


def test_sets_stop_in_turn_from_the_last():
    sets = (
        '<rsc_order id="o1"><resource_set id="s1" sequential="false"><resource_ref id="a"/>'
        '<resource_ref id="b"/></resource_set><resource_set id="s2"><resource_ref id="c"/>'
        "</resource_set></rsc_order>"
    )
    found = stop_rules_of(document(primitive("a") + primitive("b") + primitive("c"), sets))
    assert found.before == (("c", "a"), ("c", "b"))


def test_a_circle_counts_as_all_one_after_the_other():
    orders = '<rsc_order id="o1" first="a" then="b"/><rsc_order id="o2" first="b" then="a"/>'
    found = stop_rules_of(document(primitive("a", "5s") + primitive("b", "7s"), orders))
    assert found.chain_ms(dict(found.limits), parallel=8) == 12_000


def test_without_a_limit_of_its_own_the_default_counts():
    assert stop_rules_of(document(primitive("a"))).limits == (("a", 20_000),)


def test_policies_and_maintenance_say_whether_it_stops_at_all():
    for policy, stops in (
        ("stop", True),
        ("fence", True),
        ("freeze", False),
        ("ignore", False),
        ("demote", False),
    ):
        assert stop_rules_of(document(properties=pair("no-quorum-policy", policy))).stops is stops
    assert not stop_rules_of(document(properties=pair("maintenance-mode", "true"))).stops
    unmanaged = f'<meta_attributes id="m">{pair("is-managed", "false")}</meta_attributes>'
    assert not stop_rules_of(document(f'<primitive id="a" {DUMMY}>{unmanaged}</primitive>')).stops


def test_the_worst_is_no_shorter_and_no_bolder_than_any():
    one = stop_rules_of(
        document(primitive("a", "5s"), properties=pair("unfenced-takeover", "likely"))
    )
    other = stop_rules_of(
        document(
            primitive("a", "9s") + primitive("b", "1s"),
            properties=pair("unfenced-takeover", "never"),
        )
    )
    worst = worst_of((one, other))
    assert worst.limits == (("a", 9000), ("b", 1000))
    assert worst.takeover == "never" and worst.stops


def test_node_with_the_lock_manager_may_go_on_without_quorum():
    dlm = '<primitive id="dlm" class="ocf" provider="pacemaker" type="controld"/>'
    assert stop_rules_of(document(primitive("a"))).stops
    assert not stop_rules_of(document(primitive("a") + dlm)).stops


def test_nothing_is_stopped_where_resources_are_unmanaged_by_default():
    text = document(primitive("a")).to_bytes().decode()
    for name, value in (("is-managed", "false"), ("maintenance", "true")):
        defaults = f'<rsc_defaults><meta_attributes id="d">{pair(name, value)}</meta_attributes>'
        unmanaged = text.replace("</configuration>", f"{defaults}</rsc_defaults></configuration>")
        assert not stop_rules_of(Cib.from_bytes(unmanaged.encode())).stops


def test_a_node_in_maintenance_stops_nothing_and_others_do():
    put = f'<instance_attributes id="i">{pair("maintenance", "true")}</instance_attributes>'
    nodes = f'<nodes><node id="1" uname="n1">{put}</node><node id="2" uname="n2"/></nodes>'
    text = document(primitive("a")).to_bytes().decode().replace("<nodes/>", nodes)
    found = stop_rules_of(Cib.from_bytes(text.encode()))
    assert found.stops and not found.stops_on(1) and found.stops_on(2)
    assert not worst_of((found, stop_rules_of(document(primitive("a"))))).stops_on(1)
