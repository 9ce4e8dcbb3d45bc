"""Failures in the middle of a rolling upgrade, with the DC on either release.

Three real daemons of the last release run the services on n2. Then either n2 or the two others
are upgraded, so that n2 and the DC always run different releases.
"""

import json
import os
import re

from tests.loopback.mixed_failures_support import (
    NODES,
    PATIENCE_S,
    MixedCluster,
    matrix,
    mixed,
)
from tests.loopback.upgrade_support import HERE

__all__ = ["mixed"]  # fixtures


def wait_for_failed_stop(mixed: MixedCluster, at: str) -> None:
    def is_reported() -> bool:
        return "still be promoted" in json.dumps(mixed.status(at)["failures"])

    mixed.wait(is_reported, "the failed stop is reported")
    mixed.settle(at)


@matrix(in_gate=(False, True))
def test_primary_that_cannot_be_stopped_stays_the_only_one(mixed: MixedCluster, is_dc_new: bool):
    mixed.form(is_dc_new=is_dc_new)
    mixed.fail_to_leave_promoted_role("n2")
    wait_for_failed_stop(mixed, "n1")
    assert mixed.primaries() == ["n2"], mixed.logs()


@matrix()
def test_next_dc_does_not_promote_beside_a_blocked_primary(mixed: MixedCluster, is_dc_new: bool):
    mixed.form(is_dc_new=is_dc_new)
    mixed.fail_to_leave_promoted_role("n2")
    wait_for_failed_stop(mixed, "n1")
    dc = mixed.status()["cluster"]["dc"]
    survivor = "n3" if dc == "n1" else "n1"
    mixed.watch_switches()
    mixed.nodes.strike(mixed[dc])
    mixed.wait(lambda: mixed.is_fenced(dc), "the lost DC is fenced")
    mixed.wait(lambda: survivor in mixed.hosts("web"), "web is running on the survivor")
    mixed.settle(survivor)
    assert mixed.primaries() == ["n2"], mixed.logs()


@matrix()
def test_failed_demote_is_recovered_by_a_stop(mixed: MixedCluster, is_dc_new: bool):
    mixed.form(is_dc_new=is_dc_new)
    (mixed.dir / "n2.db.demote").touch()
    mixed.must("node standby n2 --force")
    mixed.wait(lambda: set(mixed.primaries()) - {"n2"}, "another instance is promoted")
    calls = [call for call in mixed.changes() if " db " in call]
    assert calls == ["n2 db demote", "n2 db stop", f"{mixed.primaries()[0]} db promote"]


@matrix()
def test_node_whose_stop_fails_is_fenced_before_the_promotion(mixed: MixedCluster, is_dc_new: bool):
    mixed.form(is_dc_new=is_dc_new, on_fail="fence")
    mixed.watch_switches()
    mixed.fail_to_leave_promoted_role("n2")
    mixed.wait(lambda: set(mixed.primaries()) - {"n2"}, "another instance is promoted")
    assert mixed.is_fenced("n2") and not mixed["n2"].is_running


@matrix()
def test_lost_node_is_fenced_and_its_services_recover(mixed: MixedCluster, is_dc_new: bool):
    mixed.form(is_dc_new=is_dc_new)
    mixed.watch_switches()
    mixed.nodes.strike(mixed["n2"])
    mixed.wait(mixed.changes, "the recovery begins")
    assert mixed.is_fenced("n2")
    for file in mixed.dir.glob("n2.*"):  # these services died with the node
        file.unlink()
    mixed.wait(mixed.primaries, "another instance is promoted")
    mixed.settle()
    assert len(mixed.primaries()) == 1
    assert [len(mixed.hosts(id)) for id in ("web", "undiscovered", "obsolete")] == [1, 1, 1]


@matrix(in_gate=(False,))
def test_restarted_daemon_keeps_its_services_and_stops_a_deleted_one(
    mixed: MixedCluster, is_dc_new: bool
):
    mixed.form(is_dc_new=is_dc_new)
    with mixed.daemon_stopped("n2"):
        # Of a resource that it does not find on n2, the DC now starts a second instance on n1.
        mixed.must("constraint location undiscovered prefers n1=1050")
        mixed.must("configure", stdin="delete --force obsolete\ncommit\n")
    mixed.wait(lambda: not mixed.hosts("obsolete"), "the deleted resource is stopped")
    mixed.settle()
    assert mixed.changes() == ["n2 obsolete stop"], mixed.logs()
    assert mixed.hosts("undiscovered") == ["n2"] and mixed.primaries() == ["n2"]


@matrix()
def test_crashed_daemon_finds_its_services_again(mixed: MixedCluster, is_dc_new: bool):
    mixed.form(is_dc_new=is_dc_new, is_fenced=False)
    mixed.must("constraint location undiscovered prefers n1=1050")
    mixed.must("node maintenance n2")  # or a slow restart would end in a takeover
    mixed.settle()
    mixed.forget_calls()
    mixed.nodes.strike(mixed["n2"])  # the services are files, and outlive all processes
    mixed.start_daemon("n2")
    mixed.wait(lambda: "n2 undiscovered monitor" in mixed.calls(), "n2 is probed")
    mixed.must("node unmaintenance n2")
    mixed.settle()
    assert mixed.changes() == [], mixed.logs()


@matrix()
def test_primary_that_cannot_be_stopped_on_a_remote_node_stays_the_only_one(
    mixed: MixedCluster, is_dc_new: bool
):
    mixed.form(is_dc_new=is_dc_new)
    mixed.installed["n4"] = mixed.old if is_dc_new else HERE
    mixed.start_daemon("n4")
    mixed.wait(lambda: os.path.exists(mixed["n4"].socket), "n4 is waiting to join")
    mixed.must(f"cluster node add-remote n4 {mixed['n4'].address} --wait={PATIENCE_S}")
    # The reports pass through a node of the DC's release, which n2 is not.
    text = "location relay n4 -inf: n2\nlocation db-remote db-clone role=Promoted 5000: n4\n"
    mixed.must("configure", stdin=f"{text}commit\n")
    mixed.wait(lambda: mixed.primaries() == ["n4"], "db is promoted on n4")
    mixed.settle()
    mixed.fail_to_leave_promoted_role("n4")
    wait_for_failed_stop(mixed, "n1")
    assert mixed.primaries() == ["n4"], mixed.logs()


@matrix()
def test_watchdog_of_a_lost_node_is_given_its_own_timeout(mixed: MixedCluster, is_dc_new: bool):
    """n2 has a timeout of 10 s, and the others have 6 s. The watchdogs are plain files."""
    mixed.installed |= dict.fromkeys(("n1", "n3") if is_dc_new else ("n2",), HERE)
    mixed.nodes.daemon_variables["PCSX_TEST_WATCHDOG"] = "1"
    for name in NODES:
        watchdog = mixed.dir / f"watchdog-{name}"
        watchdog.touch()
        mixed.nodes.daemon_variables["PCSX_WATCHDOG"] = str(watchdog)
        mixed.nodes.daemon_variables["PCSX_WATCHDOG_TIMEOUT"] = "10" if name == "n2" else "6"
        mixed.start_daemon(name)
    mixed.wait(lambda: all(os.path.exists(mixed[name].socket) for name in NODES), "sockets")

    mixed.must(f"cluster setup prod {' '.join(mixed.words(*NODES))}")
    mixed.must("stonith watchdog enable")
    assert [node["watchdog_ms"] for node in mixed.status()["nodes"]] == [6000, 10_000, 6000]

    mixed.must(f"resource create web ocf:test:observed dir={mixed.dir}")
    mixed.must("constraint location web prefers n2=1000")
    mixed.wait(lambda: mixed.hosts("web") == ["n2"], "web is running on n2")
    mixed.nodes.strike(mixed["n2"])

    mixed.wait(lambda: set(mixed.hosts("web")) - {"n2"}, "web is taken over")
    journals = mixed["n1"].log.read_text() + mixed["n3"].log.read_text()
    # The wait of 26.3 s counts from the last contact. A timeout of 6 s would give 18.2 s.
    wait = re.search(r"waiting up to (\d+) ms for the watchdog", journals)
    assert wait and 20_200 <= int(wait[1]) <= 26_260
