"""The worst-case time to stop resources, through groups and order constraints.

Without fencing, a node waits this long before it takes over from a lost node. In `StopRules`,
`limits` has each resource's stop timeout in ms, `before` has a pair (x, y) if x stops before y,
and `stops` is whether a node that loses quorum stops all its resources.
"""

from pcsx.cib.document import Cib
from pcsx.cib.resources.stop_time import stop_rules_of, worst_of

DUMMY = 'class="ocf" provider="pcsx" type="dummy"'
DEFAULT_TIMEOUT_MS = 20_000


def document(resources: str = "", constraints: str = "", properties: str = "") -> Cib:
    return Cib.from_bytes(
        f'<cib><configuration><crm_config><cluster_property_set id="o">{properties}'
        f"</cluster_property_set></crm_config><nodes/><resources>{resources}</resources>"
        f"<constraints>{constraints}</constraints></configuration><status/></cib>".encode()
    )


def primitive(id: str, stop_timeout: str = "") -> str:
    stop = f'<op id="{id}-o" name="stop" interval="0" timeout="{stop_timeout}"/>'
    operations = f"<operations>{stop}</operations>" if stop_timeout else ""
    return f'<primitive id="{id}" {DUMMY}>{operations}</primitive>'


def nvpair(name: str, value: str) -> str:
    return f'<nvpair id="p-{name}" name="{name}" value="{value}"/>'


def test_members_of_a_group_stop_one_after_the_other_last_first():
    rules = stop_rules_of(
        document(f'<group id="g">{primitive("a", "5s")}{primitive("b", "7s")}</group>')
    )
    assert rules.before == (("b", "a"),)
    assert rules.chain_ms(dict(rules.limits), parallel=8) == 12_000


def test_chain_can_be_longer_than_pythons_recursion_limit():
    # The ids count down, so the member that sorts first is at the head of the chain of stops.
    members = "".join(primitive(f"r{9999 - n}", "1s") for n in range(1500))
    rules = stop_rules_of(document(f'<group id="g">{members}</group>'))
    assert rules.chain_ms(dict(rules.limits), parallel=8) == 1_500_000


def test_timeout_accepts_units_drops_fractions_and_treats_zero_as_the_default():
    rules = stop_rules_of(
        document(primitive("a", "1d") + primitive("b", "0") + primitive("c", "90.5"))
    )
    assert rules.limits == (("a", 86_400_000), ("b", DEFAULT_TIMEOUT_MS), ("c", 90_000))


def test_ordered_resources_stop_in_sequence_and_others_in_parallel():
    order = '<rsc_order id="o1" first="a" then="b"/>'
    resources = primitive("a", "5s") + primitive("b", "7s") + primitive("c", "4s")
    rules = stop_rules_of(document(resources, order))

    # The chain of b and a counts in full. The time of c is spread over the 8 parallel slots.
    assert rules.chain_ms(dict(rules.limits), parallel=8) == (7000 + 5000) + 4000 // 8

    # With a single slot, even a and c, which are not ordered, stop one after the other.
    assert rules.chain_ms({"a": 5000, "c": 4000}, parallel=1) == 9000


def test_ordered_sets_stop_in_reverse_order():
    sets = (
        '<rsc_order id="o1"><resource_set id="s1" sequential="false"><resource_ref id="a"/>'
        '<resource_ref id="b"/></resource_set><resource_set id="s2"><resource_ref id="c"/>'
        "</resource_set></rsc_order>"
    )
    rules = stop_rules_of(document(primitive("a") + primitive("b") + primitive("c"), sets))
    assert rules.before == (("c", "a"), ("c", "b"))


def test_order_cycle_takes_the_sum_of_all_timeouts():
    orders = '<rsc_order id="o1" first="a" then="b"/><rsc_order id="o2" first="b" then="a"/>'
    rules = stop_rules_of(document(primitive("a", "5s") + primitive("b", "7s"), orders))
    assert rules.chain_ms(dict(rules.limits), parallel=8) == 12_000


def test_resource_without_a_stop_timeout_gets_the_default():
    assert stop_rules_of(document(primitive("a"))).limits == (("a", DEFAULT_TIMEOUT_MS),)


def test_quorum_policy_and_maintenance_decide_whether_a_node_stops_its_resources():
    for policy, stops in (
        ("stop", True),
        ("fence", True),
        ("freeze", False),
        ("ignore", False),
        ("demote", False),
    ):
        assert stop_rules_of(document(properties=nvpair("no-quorum-policy", policy))).stops is stops

    assert not stop_rules_of(document(properties=nvpair("maintenance-mode", "true"))).stops

    unmanaged = f'<meta_attributes id="m">{nvpair("is-managed", "false")}</meta_attributes>'
    assert not stop_rules_of(document(f'<primitive id="a" {DUMMY}>{unmanaged}</primitive>')).stops


def test_worst_of_takes_the_longest_timeouts_and_the_most_cautious_takeover_policy():
    permissive = stop_rules_of(
        document(primitive("a", "5s"), properties=nvpair("unfenced-takeover", "likely"))
    )
    cautious = stop_rules_of(
        document(
            primitive("a", "9s") + primitive("b", "1s"),
            properties=nvpair("unfenced-takeover", "never"),
        )
    )

    worst = worst_of((permissive, cautious))
    assert worst.limits == (("a", 9000), ("b", 1000))
    assert worst.takeover == "never" and worst.stops


def test_node_with_dlm_cannot_be_relied_on_to_stop():
    # File systems that use the distributed lock manager cannot be unmounted without quorum.
    dlm = '<primitive id="dlm" class="ocf" provider="pacemaker" type="controld"/>'
    assert stop_rules_of(document(primitive("a"))).stops
    assert not stop_rules_of(document(primitive("a") + dlm)).stops


def test_nothing_is_stopped_where_resources_are_unmanaged_by_default():
    text = document(primitive("a")).to_bytes().decode()
    for name, value in (("is-managed", "false"), ("maintenance", "true")):
        defaults = f'<rsc_defaults><meta_attributes id="d">{nvpair(name, value)}</meta_attributes>'
        unmanaged = text.replace("</configuration>", f"{defaults}</rsc_defaults></configuration>")
        assert not stop_rules_of(Cib.from_bytes(unmanaged.encode())).stops


def test_a_node_in_maintenance_stops_nothing_and_others_do():
    attributes = (
        f'<instance_attributes id="i">{nvpair("maintenance", "true")}</instance_attributes>'
    )
    n1_in_maintenance = f'<node id="1" uname="n1">{attributes}</node>'
    nodes = f'<nodes>{n1_in_maintenance}<node id="2" uname="n2"/></nodes>'
    text = document(primitive("a")).to_bytes().decode().replace("<nodes/>", nodes)
    rules = stop_rules_of(Cib.from_bytes(text.encode()))
    assert rules.stops and not rules.stops_on(1) and rules.stops_on(2)

    without_maintenance = stop_rules_of(document(primitive("a")))
    assert not worst_of((rules, without_maintenance)).stops_on(1)
