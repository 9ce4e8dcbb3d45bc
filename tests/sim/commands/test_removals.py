"""Removed resources stop in their old order, whichever command has removed them."""

import json

import pytest

from pcsx.daemon.state.ledger import Ledger
from tests.sim import edits
from tests.sim.commands.removals_support import (
    AGENT,
    DATABASE,
    STORE,
    Site,
    call_cibadmin,
)

PRIMARY = """
<rsc_location id="primary" rsc="db-clone" role="Promoted" node="n1" score="100"/>
<rsc_order id="vip-after-db" first="db-clone" first-action="promote"
  then="vip" then-action="start"/>"""


@pytest.fixture
def site(typed) -> Site:
    site = Site(typed)
    site.events.clear()
    return site


@pytest.mark.parametrize(
    "line",
    [
        "resource delete store",
        "resource delete fs app",
        "configure delete store fs app",
        "resource disable store; resource delete store",
        "config load {file} --replace",
        "cibadmin",
    ],
)
def test_deleted_group_stops_in_reverse_order_with_its_own_timeouts(site, line, tmp_path):
    file = tmp_path / "rest.crm"
    file.write_text("primitive power stonith:fence_pcsx_demo\n")
    if line == "cibadmin":
        call_cibadmin(site, "--delete", "--xml-text", '<group id="store"/>')
    if line != "cibadmin":
        for command in line.split("; "):
            site.type(command.format(file=file))
    site.rest()
    site.assert_order("stop app", "stop fs")
    assert site.timeouts["stop app"] == 300_000
    assert not site.running


def test_undo_and_prune_stop_in_order(typed, tmp_path):
    site = Site(typed, "")
    file = tmp_path / "site.crm"
    text = "primitive fs ocf:pcsx:dummy\nprimitive app ocf:pcsx:dummy\norder o Mandatory: fs app\n"
    for removal in ("undo", f"apply {file} --prune --yes"):
        file.write_text(text)
        site.type(f"apply {file} --yes")
        site.rest()
        assert site.running == {"fs", "app"}
        file.write_text("primitive other ocf:pcsx:dummy\n")
        site.events.clear()
        site.type(removal)
        site.rest()
        site.assert_order("stop app", "stop fs")
    site.assert_order("stop fs", "monitor other")


def test_deleting_a_member_restarts_the_later_members_and_says_so(site):
    assert "app will be restarted" in site.type("resource delete fs --dry-run").err
    assert "app will be restarted" in site.type("resource delete fs").err
    site.rest()
    site.assert_order("stop app", "stop fs", "start app")
    assert site.running == {"app"}


def test_deleting_the_last_member_or_an_ungrouped_one_interrupts_nothing(site):
    site.type("resource create log ocf:pcsx:dummy --group store --force")
    site.rest()
    site.events.clear()
    assert "restarted" not in site.type("resource delete log").err
    site.type("resource ungroup store --wait")
    assert "restarted" not in site.type("resource delete fs").err
    site.rest()
    assert "stop app" not in site.events and site.running == {"app"}


def test_second_deletion_does_not_bring_back_the_orders_of_the_first(site):
    site.type("resource delete fs --wait")
    site.type("resource create fs ocf:pcsx:dummy --force --wait")
    site.events.clear()
    site.type("resource delete fs --wait")
    assert "stop app" not in site.events and site.running == {"app"}


def test_rename_stops_the_old_name_before_it_probes_the_new_one(site):
    assert "will be restarted on n" in site.type("configure rename fs disk").err
    site.rest()
    site.assert_order("stop app", "stop fs", "monitor disk", "start disk", "start app")


def test_new_resource_of_a_later_change_waits_if_it_has_the_same_agent(site):
    site.type("resource delete app")

    def create(tree) -> None:
        resources = tree.find("configuration/resources")
        for id, type_ in (("shop", "dummy"), ("other", "stateful")):
            agent = {"class": "ocf", "provider": "pcsx", "type": type_}
            resources.append(resources.makeelement("primitive", agent, id=id))

    site.commit(1, create)
    site.rest()
    site.assert_order("stop app", "monitor shop")
    assert site.events.index("start other") < site.events.index("end of stop app")


def test_service_keeps_running_while_its_new_dependency_waits(typed):
    site = Site(typed, f'{STORE}<primitive id="old" {AGENT}/>')
    site.events.clear()

    def replace_old(tree) -> None:
        old = tree.find(".//primitive[@id='old']")
        old.set("id", "new")
        tree.find(".//group").insert(1, old)

    site.commit(1, replace_old)
    site.rest()
    site.assert_order("stop old", "monitor new")
    site.assert_order("stop old", "stop app", "start new", "start app")


def test_rename_in_maintenance_keeps_the_service_running(site):
    node = site.machines[int(site.active("fs")[0][1])]
    site.type("maintenance on")
    assert "will" not in site.type("configure rename fs disk").err
    node.services["disk"] = node.services.pop("fs")  # the agent finds it by its parameters
    site.type("resource refresh fs")
    site.type("maintenance off")
    site.rest()
    assert not [event for event in site.events if event.startswith(("stop", "start"))]
    assert site.running == {"disk", "app"}


def test_rename_in_maintenance_without_a_refresh_restarts_in_order(site):
    site.type("maintenance on")
    site.type("configure rename fs disk")
    site.rest()
    assert not json.loads(site.type("status --json").out)["data"]["cluster"].get("scheduler_fault")
    site.type("maintenance off")
    site.rest()
    site.assert_order("stop app", "stop fs", "monitor disk", "start disk", "start app")


def test_deleted_promotable_clone_is_demoted_and_notified_after_its_dependents_stop(typed):
    site = Site(typed, DATABASE, PRIMARY)
    assert site.machines[1].services["db"] == "promoted"
    site.events.clear()
    site.type("resource delete vip db-clone")
    site.rest()
    site.assert_order("stop vip", "demote db", "stop db")
    assert site.events.count("demote db") == 1 and "notify db" in site.events
    assert all(m.node.member.local.history.resources == ["power"] for m in site.members())


def test_primary_that_needed_a_deleted_resource_is_only_demoted(typed):
    order = '<rsc_order id="o" first="vip" then="db-clone" then-action="promote"/>'
    site = Site(typed, DATABASE, PRIMARY.partition("<rsc_order")[0] + order)
    site.events.clear()
    site.type("resource delete vip")
    site.rest()
    site.assert_order("demote db", "stop vip", "promote db")
    assert "stop db" not in site.events


def test_rename_of_a_database_with_records_is_refused(typed):
    site = Site(typed, DATABASE, PRIMARY)
    site.type("node attribute n1 db-data-status=LATEST")
    refused = typed(site, 1, "configure rename db pg --json")
    assert refused.status == 1 and "loses-records" in refused.out
    refused = typed(site, 1, "resource unclone db --json")
    assert refused.status == 1 and "loses-primary" in refused.out


def test_removed_resource_keeps_running_under_an_unmanaged_dependent(site):
    site.type("resource unmanage app")
    site.type("configure rename fs disk")
    site.rest()
    assert site.running == {"fs", "app"} and "monitor disk" not in site.events
    assert "The actions for disk are blocked" in site.type("status").out
    site.type("resource manage app")
    site.rest()
    site.assert_order("stop app", "stop fs", "start disk", "start app")


@pytest.mark.parametrize(
    "line", ["resource delete store", "resource delete app; node standby {node}"]
)
def test_failed_stop_without_fencing_keeps_the_dependencies_running(typed, line):
    site = Site(typed, fencing=False)
    site.failing.add("stop app")
    for command in line.split("; "):
        site.type(command.format(node=site.active("fs")[0]))
    site.run(30_000)
    assert "stop app" in site.events and "stop fs" not in site.events


def test_dropped_order_holds_for_the_stops_that_the_same_change_causes(site):
    def dissolve_and_disable(tree) -> None:
        group = tree.find(".//group")
        group.getparent().extend(list(group))
        group.getparent().remove(group)
        pairs = tree.find("configuration/crm_config/cluster_property_set")
        pairs.append(pairs.makeelement("nvpair", id="s", name="stop-all-resources", value="true"))

    site.commit(1, dissolve_and_disable)
    site.rest()
    site.assert_order("stop app", "stop fs")


def test_member_that_moves_out_of_its_group_stops_after_the_later_members(site):
    home = site.active("fs")[0]
    site.type(f"constraint location fs prefers {'n3' if home != 'n3' else 'n2'}=50")
    site.type(f"constraint location app prefers {home}=100")
    warning = site.type("resource group remove store fs").err
    assert "fs will move" in warning and "app will be restarted" in warning
    site.rest()
    site.assert_order("stop app", "stop fs", "start app")


@pytest.mark.parametrize("hold", ["target-role=Stopped", "is-managed=false", "maintenance=true"])
def test_members_of_a_dissolved_group_stay_disabled_or_unmanaged(site, hold):
    site.type(f"resource meta store {hold} --wait")
    for machine in site.members():
        machine.services.clear()
    site.type("resource refresh")
    assert f"app keeps {hold}" in site.type("resource ungroup store").err
    site.rest()
    assert not site.running


def test_restore_names_the_running_resources_that_it_stops(site, tmp_path):
    site.type(f"config backup {tmp_path}/old")
    site.type("resource create extra ocf:pcsx:dummy --force --wait")
    assert "extra will stop" in site.type(f"config restore {tmp_path}/old.tar.bz2").err


def test_inserting_a_member_warns_of_the_restart_but_appending_does_not(site):
    create = "resource create {} ocf:pcsx:dummy --force --group store"
    assert "will" not in site.type(create.format("last")).err
    site.rest()
    assert "restarted" in site.type(create.format("middle") + " --before app").err


def test_status_shows_a_deleted_resource_as_blocked_if_its_stop_says_so(typed):
    site = Site(typed, STORE.replace('timeout="300s"', 'on-fail="block"'))
    site.failing.add("stop app")
    site.type("resource delete store")
    site.run(30_000)
    status = site.type("status").out
    assert "app is blocked" in status and "UNCLEAN" not in status
    assert site.running == {"fs", "app"} and not site.judge.fencings


def test_node_that_loses_quorum_without_fencing_stops_removed_resources_in_order(typed):
    site = Site(typed, f'{STORE[:-8]}<primitive id="log" {AGENT}/></group>', fencing=False)
    node = int(site.active("fs")[0][1])
    site.events.clear()
    site.type("resource delete store")
    site.until(lambda: "stop log" in site.events, 5000, 10)
    site.partition((node,), tuple({1, 2, 3} - {node}))
    site.until(lambda: not site.running, 60_000)
    site.assert_order("stop log", "stop app", "stop fs")
    assert site.timeouts["stop app"] == 300_000


def test_snapshot_contains_the_removals(site):
    site.type("resource delete store")
    ledger = site.machines[1].node.member.ledger
    restored = Ledger.restored(ledger.snapshot()).removals
    assert restored.entries == ledger.removals.entries and restored.gone == {"fs", "app"}


@pytest.mark.sample(4)
@pytest.mark.gate
@pytest.mark.parametrize("seed", [*range(6), 40, 71, 97, 120])
def test_random_edits_break_no_order_and_run_nothing_twice(seed):
    edits.check(seed)


@pytest.mark.slow
@pytest.mark.parametrize("first", range(100, 400, 50))
def test_more_random_edits(first):
    for seed in range(first, first + 50):
        edits.check(seed)
