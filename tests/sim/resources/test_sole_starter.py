"""Only the cluster starts a service: units get guards, and a second stack or guest is killed."""

import pytest
from lxml import etree

from pcsx.daemon.effects import GuardUnits
from pcsx.daemon.member.sole_starter import SoleStarter
from pcsx.protocol import Cleanup, SearchCopies
from tests.sim.cluster import Cluster
from tests.sim.commands.beside_pacemaker_support import run_pacemaker
from tests.sim.resources.left_running_support import set_meta
from tests.sim.resources.reprobes_support import Site, leave_alone

ELSEWHERE = """<rsc_location id="nodes" rsc="{}" resource-discovery="never">
<rule id="rule" score="-INFINITY">
<expression id="not" attribute="#uname" operation="eq" value="n3"/></rule></rsc_location>"""
UNITS = """<resources>
<group id="billing"><primitive id="bill" class="systemd" type="bill"/></group>
<clone id="proxies"><primitive id="proxy" class="systemd" type="proxy"/></clone></resources>"""
STACK = """<primitive id="stack" class="ocf" provider="pcsx" type="compose"><operations>
<op id="stack-monitor" name="monitor" interval="10s"/></operations></primitive>"""


def add(path: str, *elements):
    return lambda tree: tree.find(f"configuration/{path}").extend(elements)


class GuardedSite(Site):
    """A site with a single unit and a cloned one, which records the guards of each node."""

    def __init__(self, monkeypatch) -> None:
        self.orders: dict[str, list[GuardUnits]] = {}
        perform = Cluster._perform_one

        def recorded(cluster, machine, effect):
            if isinstance(effect, GuardUnits):
                self.orders.setdefault(machine.name, []).append(effect)
            perform(cluster, machine, effect)

        monkeypatch.setattr(Cluster, "_perform_one", recorded)
        super().__init__(monkeypatch)

        # The simulator cannot start units, and a disabled one has its guard too.
        def add_disabled_units(tree) -> None:
            add("resources", *etree.fromstring(UNITS))(tree)
            for id in ("bill", "proxy"):
                set_meta(tree, "primitive", id, "target-role", "Stopped")

        self.edit(add_disabled_units)

    @property
    def blocked(self) -> list[str]:
        """The nodes on which only the cluster can start `bill`."""
        newest = {name: orders[-1] for name, orders in sorted(self.orders.items())}
        return [
            name for name, order in newest.items() if "bill.service" in order.units - order.lifted
        ]


def test_single_unit_is_guarded_on_all_nodes_until_it_is_deleted(monkeypatch):
    site = GuardedSite(monkeypatch)
    assert site.blocked == ["n1", "n2", "n3"]
    assert site.orders["n1"][-1].units == {"bill.service"}

    site.edit(lambda tree: (group := tree.find(".//*[@id='billing']")).getparent().remove(group))
    assert [orders[-1].units for orders in site.orders.values()] == [set()] * 3


@pytest.mark.parametrize(
    ("change", "blocked"),
    [
        (leave_alone("cluster", 0, on=True), []),
        (leave_alone("node", 2, on=True), ["n1", "n3"]),
        (lambda tree: set_meta(tree, "group", "billing", "is-managed", "false"), []),
        (lambda tree: set_meta(tree, "group", "billing", "pcsx-skip-checks", "copies"), []),
        (add("constraints", etree.fromstring(ELSEWHERE.format("billing"))), ["n1", "n2"]),
        (add("constraints", etree.fromstring(ELSEWHERE.format("db"))), ["n1", "n2", "n3"]),
    ],
)
def test_unit_is_not_guarded_where_the_cluster_leaves_it_alone(monkeypatch, change, blocked):
    site = GuardedSite(monkeypatch)
    site.edit(change)
    assert site.blocked == blocked


def test_no_unit_is_guarded_while_pacemaker_is_running_too(monkeypatch):
    site = GuardedSite(monkeypatch)
    run_pacemaker(site.cluster, 2)
    assert site.blocked == []


def test_booting_node_keeps_its_guards_while_it_replays_an_old_maintenance(monkeypatch):
    site = GuardedSite(monkeypatch)
    site.edit(leave_alone("cluster", 0, on=True))
    site.edit(leave_alone("cluster", 0, on=False))
    site.cluster.power_off(3)
    site.orders["n3"].clear()

    site.cluster.power_on(3)
    site.cluster.until(lambda: site.orders["n3"], 120_000)
    site.settle()
    assert all(
        (order.units, order.lifted) == ({"bill.service"}, set()) for order in site.orders["n3"]
    )


def primitive(id: str, agent: str, **params: str):
    """Return a disabled primitive."""
    standard, *provider, type = agent.split(":")
    element = etree.Element("primitive", {"id": id, "class": standard, "type": type})
    if provider:
        element.set("provider", provider[0])

    for tag, values in (("instance", params), ("meta", {"target-role": "Stopped"})):
        block = etree.SubElement(element, f"{tag}_attributes", id=f"{id}-{tag}")
        for name, value in values.items():
            etree.SubElement(block, "nvpair", id=f"{id}-{name}", name=name, value=value)
    return element


def cloned(element):
    clone = etree.Element("clone", id=f"{element.get('id')}-clone")
    clone.append(element)
    return clone


def test_units_of_servers_that_an_agent_starts_are_guarded_too(monkeypatch):
    site = GuardedSite(monkeypatch)
    debian = "/etc/postgresql/15/main/postgresql.conf"
    resources = (
        primitive("www", "ocf:heartbeat:nginx"),
        primitive("old", "lsb:old"),
        primitive("backup", "ocf:pcsx:job", timer="backup.timer"),
        cloned(primitive("pg", "ocf:heartbeat:pgsql", pgdata="/srv/pg", config=debian)),
        # These leave the packages' units to the machine.
        primitive("intranet", "ocf:heartbeat:apache", configfile="/srv/apache.conf"),
        cloned(primitive("edge", "ocf:heartbeat:apache")),
        primitive("share1", "ocf:heartbeat:nfsserver"),
        primitive("share2", "ocf:heartbeat:nfsserver"),
    )
    site.edit(add("resources", *resources))

    order = site.orders["n1"][-1]
    services = {f"{name}.service" for name in ("bill", "nginx", "old", "postgresql@15-main")}
    assert order.units == {*services, "backup.timer"} and not order.lifted
    assert order.start_records == {("old.service", "/run/pcsx/started/old.json")}

    site.edit(lambda tree: set_meta(tree, "primitive", "old", "is-managed", "false"))
    site.edit(lambda tree: set_meta(tree, "clone", "pg-clone", "maintenance", "true"))
    order = site.orders["n1"][-1]
    assert order.lifted == {"old.service", "postgresql@15-main.service"} and not order.start_records


@pytest.fixture
def site(monkeypatch) -> Site:
    """A site with a stack."""
    site = Site(monkeypatch)
    site.edit(add("resources", etree.fromstring(STACK)))
    site.calls.clear()
    return site


def find_standby(site: Site):
    return next(node for node in site.cluster.members() if "stack" not in node.services)


def search(site: Site) -> list[dict[str, str]]:
    call = site.cluster.ask(2, SearchCopies())
    site.cluster.until(lambda: call.done, 60_000)
    return call.ok["extra_copies"]


def test_second_stack_is_killed_within_a_minute_and_the_first_keeps_running(site):
    first = site.host("stack")
    standby = find_standby(site)
    standby.services["stack"] = "started"

    site.cluster.run(60_000)
    assert site.host("stack") is first and not site.has_failures()
    assert site.changes == [("stop", "stack", standby.name)]


def test_second_stack_that_a_joining_node_has_is_stopped_without_a_restart(site):
    standby = find_standby(site)
    site.cluster.power_off(standby.id)
    site.cluster.power_on(standby.id)
    standby.services["stack"] = "started"

    site.cluster.until(lambda: "stack" not in standby.services, 120_000)
    site.settle()
    assert [call for call in site.changes if call[1] == "stack"] == [
        ("stop", "stack", standby.name)
    ]
    assert not site.has_failures()


def test_second_stack_that_survives_its_kill_is_reported(site):
    standby = find_standby(site)
    standby.services["stack"] = "started"
    site.exits["stop", "stack", standby.name] = 1

    assert search(site) == [{"resource": "stack", "node": standby.name, "role": "Started"}]
    assert not site.has_failures()


def test_only_copy_of_a_disabled_stack_is_reported_and_not_killed(site):
    site.edit(lambda tree: set_meta(tree, "primitive", "stack", "target-role", "Stopped"))
    find_standby(site).services["stack"] = "started"
    site.calls.clear()

    assert len(search(site)) == 1 and site.changes == []


def test_copy_on_a_node_in_maintenance_is_not_an_extra_one(site):
    standby = find_standby(site)
    member = standby.node.member
    starter = SoleStarter(member.cluster_state, member.local, boot=0)
    assert starter.is_extra_copy("stack")

    site.edit(leave_alone("node", standby.id, on=True))
    assert not starter.is_extra_copy("stack")


def test_search_never_kills_the_copy_that_the_cluster_has_started(site, monkeypatch):
    # The search's plan and the other node's report can both be from before a move.
    monkeypatch.setattr("pcsx.status.extra_copies._is_worth_probing", lambda _target: True)
    monkeypatch.setattr(SoleStarter, "is_extra_copy", lambda *_: True)
    search(site)
    assert site.changes == []


def test_stack_that_is_moved_by_hand_in_maintenance_is_not_killed(site):
    site.edit(leave_alone("cluster", 0, on=True))
    target = site.move_by_hand("stack")

    # The new node finds it, while the old node's history still has it running.
    site.cluster.ask(2, Cleanup("stack", node=target, refresh=True))
    site.settle()
    site.edit(leave_alone("cluster", 0, on=False))
    assert site.host("stack").name == target and site.changes == []
