"""Controlling systemd units: the requests, their results, and notifications of state changes."""

import asyncio
from pathlib import Path

import pytest

from pcsx.agents.command_unit import APP_AGENT
from pcsx.agents.invoke import Call, Host, invocation_of
from pcsx.agents.types import Invocation, UnitTask
from pcsx.daemon.effects import GuardUnits
from pcsx.daemon.events import UnitChanged
from pcsx.daemon.io.guard_files import GuardFiles
from pcsx.daemon.remote.inside import call_inside
from tests.daemon.io.fake_systemd import FakeManager
from tests.daemon.io.units_support import Rig, until, with_rig


def test_a_start_is_done_when_its_job_is_and_takes_the_unit_into_our_hands(tmp_path: Path):
    async def body(rig: Rig) -> None:
        exit = await rig.do("web", "start")
        assert exit.code == 0
        assert rig.manager.calls == [("Reload",), ("StartUnit", "web.service", "replace")]
        assert "Before=pcsx.service" in rig.drop_in.read_text()
        assert "Restart=no" in rig.drop_in.read_text()

    with_rig(tmp_path, body, web="inactive")


def test_a_unit_that_is_found_running_is_stopped_after_the_daemon(tmp_path: Path):
    async def body(rig: Rig) -> None:
        assert (await rig.do("idle", "monitor")).code == 7
        assert (await rig.do("web", "monitor")).code == 0
        await until(lambda: ("Reload",) in rig.manager.calls)
        assert rig.drop_in.read_text() == "[Unit]\nBefore=pcsx.service\n"
        assert list((tmp_path / "system").iterdir()) == [rig.drop_in.parent]
        assert (await rig.do("web", "stop")).code == 0
        await until(lambda: not rig.drop_in.exists())

    with_rig(tmp_path, body, web="active", idle="inactive")


def test_a_monitor_keeps_the_drop_in_of_a_start(tmp_path: Path):
    async def body(rig: Rig) -> None:
        for task in ("start", "monitor", "monitor"):
            assert (await rig.do("web", task)).code == 0
        assert "Restart=no" in rig.drop_in.read_text()
        assert rig.manager.calls.count(("Reload",)) == 1

    with_rig(tmp_path, body, web="inactive")


def test_restart_after_a_crash_needs_no_reload(tmp_path: Path):
    async def body(rig: Rig) -> None:
        await rig.do("web", "start")
        rig.manager.change("web.service", "failed")
        assert [(await rig.do("web", task)).code for task in ("monitor", "stop", "start")] == [
            7,
            0,
            0,
        ]
        assert rig.manager.calls.count(("Reload",)) == 1

    with_rig(tmp_path, body, web="inactive")


def test_unit_that_systemd_reads_on_demand_needs_no_reload(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.manager.unreferenced.add("web.service")
        assert [(await rig.do("web", task)).code for task in ("start", "stop")] == [0, 0]
        await until(lambda: not rig.drop_in.exists())

        assert (await rig.do("web", "start")).code == 0
        assert ("Reload",) not in rig.manager.calls

    with_rig(tmp_path, body, web="inactive")


def test_changed_drop_in_is_reloaded(tmp_path: Path):
    async def body(rig: Rig) -> None:
        await rig.do("web", "monitor")
        await until(lambda: ("Reload",) in rig.manager.calls)

        await rig.do("web", "start")
        assert [call[0] for call in rig.manager.calls] == ["Reload", "Reload", "StartUnit"]

    with_rig(tmp_path, body, web="active")


def test_application_in_a_container_is_not_started_by_the_hosts_systemd():
    start = invocation_of(Call(APP_AGENT, "start", "shop", (("command", "/a"),)), Host())
    assert start.unit and not call_inside(start, "podman", "box", "shop", 1, Host()).unit


def test_a_stop_gives_the_unit_back(tmp_path: Path):
    async def body(rig: Rig) -> None:
        await rig.do("web", "start")
        assert (await rig.do("web", "stop")).code == 0
        await until(lambda: ("Reload",) in rig.manager.calls[2:])
        assert not rig.drop_in.exists()

    with_rig(tmp_path, body, web="inactive")


def test_while_systemd_stops_us_a_stop_heeds_no_order(tmp_path: Path):
    async def body(rig: Rig) -> None:
        await rig.do("web", "stop")
        assert rig.manager.calls[0] == ("StopUnit", "web.service", "ignore-dependencies")

    with_rig(tmp_path, body, web="active", pcsx="deactivating")


def test_a_monitor_tells_what_the_unit_is(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.manager.fails.add("bad.service")
        assert (await rig.do("web", "monitor")).code == 0
        assert (await rig.do("idle", "monitor")).code == 7
        failed = await rig.do("bad", "monitor")
        assert (failed.code, b"exit status 3" in failed.stderr) == (7, True)

    with_rig(tmp_path, body, web="active", idle="inactive", bad="failed")


def test_command_that_exits_with_0_gets_a_hint_about_schedule(tmp_path: Path, monkeypatch):
    unit = "pcsx-app-backup.service"

    async def body(rig: Rig) -> None:
        change = rig.manager.change
        monkeypatch.setattr(rig.manager, "change", lambda name, _: change(name, "inactive"))
        start = UnitTask(unit, "start", definition="[Service]\nExecStart=/bin/true\n")
        rig.units.spawn(99, Invocation(("helper",), (), b"", 20_000, start))
        started = await rig.exits.get()
        assert (started.code, b"schedule=" in started.stderr) == (1, True)

        monitored = await rig.do("pcsx-app-backup", "monitor")
        assert (monitored.code, b"schedule=" in monitored.stderr) == (7, True)

        rig.manager.fails.add(unit)
        change(unit, "failed")
        assert b"schedule=" not in (await rig.do("pcsx-app-backup", "monitor")).stderr
        assert b"schedule=" not in (await rig.do("web", "monitor")).stderr

    with_rig(tmp_path, body, web="inactive", **{"pcsx-app-backup": "inactive"})


def test_a_unit_that_is_not_there_is_not_installed_but_is_stopped(tmp_path: Path):
    async def body(rig: Rig) -> None:
        assert (await rig.do("none", "start")).code == 5
        assert (await rig.do("none", "stop")).code == 0
        assert (await rig.do("none", "monitor")).code == 7

    with_rig(tmp_path, body)


@pytest.mark.parametrize("loaded", ["not-found", "masked", "bad-setting", "error"])
def test_a_unit_without_a_usable_file_runs_until_it_is_stopped(tmp_path: Path, loaded: str):
    """The file was removed, masked or misspelt after the start: the processes go on."""

    async def body(rig: Rig) -> None:
        rig.manager.loads["web.service"] = loaded
        assert (await rig.do("web", "monitor")).code == 0
        assert (await rig.do("web", "stop")).code == 0
        assert rig.manager.units["web.service"] == "inactive"
        assert (await rig.do("web", "monitor")).code == 7
        start = await rig.do("web", "start")
        assert (start.code, loaded.encode() in start.stderr) == (5, True)

    with_rig(tmp_path, body, web="active")


def test_a_unit_without_a_file_that_does_not_stop_is_a_failure(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.manager.loads["web.service"] = "not-found"
        rig.manager.fails.add("web.service")
        assert (await rig.do("web", "stop")).code == 1

    with_rig(tmp_path, body, web="active")


def test_a_stop_waits_for_processes_that_systemd_could_not_kill(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.manager.ends["web.service"] = "failed"
        rig.manager.processes["web.service"] = [("/", 4711, "web")]
        exit = await rig.do("web", "stop", 500)
        assert (exit.timed_out, b"4711" in exit.stderr) == (True, True)
        rig.manager.processes.clear()
        assert (await rig.do("web", "stop")).code == 0

    with_rig(tmp_path, body, web="active")


def test_operation_that_is_killed_before_it_has_begun_is_reported(tmp_path: Path):
    async def body(rig: Rig) -> None:
        task = UnitTask("web.service", "stop")
        rig.units.spawn(1, Invocation(("helper",), (), b"", 2000, task))
        assert rig.units.kill(1)

        assert (await asyncio.wait_for(rig.exits.get(), 5)).signal == 9
        assert rig.manager.units["web.service"] == "active"

    with_rig(tmp_path, body, web="active")


def test_stop_of_a_timer_ends_its_job(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.manager.units["web.timer"] = "active"
        rig.manager.dependencies.append(("web.timer", "Triggers", "web.service"))
        task = UnitTask("web.timer", "stop")
        rig.units.spawn(1, Invocation(("helper",), (), b"", 2000, task))
        await rig.exits.get()
        assert rig.manager.units == {"web.timer": "inactive", "web.service": "inactive"}

    with_rig(tmp_path, body, web="activating")


def test_a_stop_that_waits_for_our_end_is_asked_for_without_the_order(tmp_path: Path):
    """The stop was asked for just before systemd began to stop this daemon."""

    async def body(rig: Rig) -> None:
        rig.manager.hangs.add("web.service")
        rig.begin("web", "stop")
        await until(lambda: bool(rig.manager.calls))
        rig.manager.units["pcsx.service"] = "deactivating"
        assert (await rig.exits.get()).code == 0
        modes = [call[2] for call in rig.manager.calls if call[0] == "StopUnit"]
        assert modes == ["replace", "ignore-dependencies"]

    with_rig(tmp_path, body, web="active", pcsx="active")


def test_a_job_that_fails_fails_the_start(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.manager.fails.add("web.service")
        exit = await rig.do("web", "start")
        assert (exit.code, b"failed (exit status 3)" in exit.stderr) == (1, True)

    with_rig(tmp_path, body, web="inactive")


def test_a_job_that_never_ends_times_out_and_can_be_given_up(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.manager.hangs.add("web.service")
        assert (await rig.do("web", "stop", 50)).timed_out
        number = rig.begin("web", "stop")
        await asyncio.sleep(0.02)
        assert rig.units.kill(number)
        assert (await rig.exits.get()).signal == 9
        assert not rig.units.kill(number)

    with_rig(tmp_path, body, web="active")


def test_unit_that_changes_externally_is_reported_and_one_that_we_change_is_not(tmp_path: Path):
    async def body(rig: Rig) -> None:
        await rig.do("web", "start")
        await rig.do("web", "monitor")
        assert rig.news.empty()
        rig.manager.change("web.service", "inactive")
        assert await rig.news.get() == UnitChanged("web.service", "inactive")

    with_rig(tmp_path, body, web="inactive")


@pytest.mark.parametrize("was_connected", [True, False])
@pytest.mark.parametrize("task", ["start", "stop", "reload", "monitor"])
def test_operation_that_begins_during_a_reexecution_succeeds(tmp_path: Path, task, was_connected):
    async def body(rig: Rig) -> None:
        if was_connected:
            await rig.do("idle", "monitor")
        rig.manager.hang_up()
        rig.manager.refusals = 2
        assert (await rig.do("web", task)).code == 0

    with_rig(tmp_path, body, web="active")


@pytest.mark.parametrize("reexecute", [FakeManager.hang_up, FakeManager.leave_bus])
@pytest.mark.parametrize("task", ["start", "stop", "reload"])
def test_job_that_ends_during_a_reexecution_succeeds(tmp_path: Path, task, reexecute):
    async def body(rig: Rig) -> None:
        rig.manager.hangs.add("web.service")
        rig.begin("web", task)
        await until(lambda: (f"{task.title()}Unit", "web.service", "replace") in rig.manager.calls)
        rig.manager.hangs.clear()
        reexecute(rig.manager)
        assert (await rig.exits.get()).code == 0

    with_rig(tmp_path, body, web="active")


def test_start_repeats_a_reload_that_systemd_did_not_answer(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.manager.unanswered.add("Reload")
        assert (await rig.do("web", "start")).code == 0
        assert [call[0] for call in rig.manager.calls] == ["Reload", "Reload", "StartUnit"]

    with_rig(tmp_path, body, web="inactive")


def test_stop_times_out_if_systemd_does_not_return(tmp_path: Path):
    async def body(rig: Rig) -> None:
        await rig.do("idle", "monitor")
        rig.units.close()
        rig.manager.refusals = 1000
        exit = await rig.do("web", "stop", timeout_ms=50)
        assert exit.timed_out and b"systemd is not responding" in exit.stderr

    with_rig(tmp_path, body, web="active")


def test_where_no_manager_answers_or_a_script_is_there_a_program_is_run(tmp_path: Path):
    async def body(rig: Rig) -> None:
        script = tmp_path / "web"
        script.write_text("#!/bin/sh\n")
        script.chmod(0o755)
        rig.begin("web", "start", script=str(script))
        await until(lambda: len(rig.children) == 1)
        rig.units._sockets = ((str(tmp_path / "nobody"), True),)
        rig.begin("web", "start", script=str(tmp_path / "absent"))
        await until(lambda: len(rig.children) == 2)
        assert rig.manager.calls == []

    with_rig(tmp_path, body, web="inactive")


def test_killing_stop_spares_the_stop_command_and_then_kills_all_processes(tmp_path: Path):
    async def body(rig: Rig) -> None:
        manager = rig.manager
        manager.ends["web.service"] = "deactivating"
        manager.sub_state = "stop"
        task = UnitTask("web.service", "stop", is_kill=True)
        rig.units.spawn(1, Invocation(("helper",), (), b"", 20_000, task))

        await until(lambda: manager.calls.count(("KillUnit", "web.service", "main", "9")) > 1)
        assert ("KillUnit", "web.service", "all", "9") not in manager.calls

        manager.sub_state = "stop-sigterm"
        assert (await rig.exits.get()).code == 0

    with_rig(tmp_path, body, web="active")


def test_guarded_unit_is_permitted_only_from_its_start_to_its_stop(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.guard("web")
        await until(lambda: ("Reload",) in rig.manager.calls)
        assert (rig.guarded, rig.permitted) == ({"web"}, set())

        # The guards are written again while the unit is still inactive.
        rig.guard("web")
        assert (await rig.do("web", "start")).code == 0
        assert rig.permitted == {"web"}

        rig.begin("web", "stop")
        assert rig.permitted == set()
        assert (await rig.exits.get()).code == 0

    with_rig(tmp_path, body, web="inactive")


def test_unit_that_an_agent_starts_is_permitted_while_its_resource_is_started(tmp_path: Path):
    record = tmp_path / "web.json"
    units = frozenset({"web.service"})

    async def story(rig: Rig) -> None:
        rig.guard("web", lifted=("web",))
        rig.units.guard(GuardUnits(units, frozenset(), frozenset({("web.service", str(record))})))
        assert rig.permitted == set()

        await until(lambda: rig.guarded == {"web"})
        record.touch()
        assert rig.permitted == {"web"}

    with_rig(tmp_path, story, web="inactive")


def test_permit_that_cannot_be_revoked_is_reported(tmp_path: Path):
    (tmp_path / "web.service").mkdir()
    warnings: list[str] = []

    GuardFiles(warnings.append, permits=str(tmp_path)).revoke("web.service")
    assert "not prevented" in warnings[0]


def test_running_unit_is_permitted_before_it_gets_its_guard(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.guard("web", "idle")
        await until(lambda: rig.guarded == {"web", "idle"})
        assert rig.permitted == {"web"}

    with_rig(tmp_path, body, web="active", idle="inactive")


def test_maintenance_permits_at_once_and_its_end_spares_only_running_units(tmp_path: Path):
    async def body(rig: Rig) -> None:
        rig.guard("web", "idle", lifted=("web", "idle"))
        assert rig.permitted == {"web", "idle"}
        assert (await rig.do("idle", "stop")).code == 0
        assert rig.permitted == {"web", "idle"}

        rig.guard("web", "idle")
        await until(lambda: rig.permitted == {"web"})

    with_rig(tmp_path, body, web="active", idle="inactive")


def test_guard_is_removed_with_its_resource_and_spares_other_drop_ins(tmp_path: Path):
    async def body(rig: Rig) -> None:
        override = tmp_path / "etc/web.service.d/override.conf"
        override.parent.mkdir()
        override.touch()
        rig.guard("web", "idle")
        await until(lambda: ("Reload",) in rig.manager.calls)

        rig.guard()
        assert rig.permitted == {"web", "idle"}
        await until(lambda: rig.manager.calls.count(("Reload",)) == 2)
        assert list((tmp_path / "etc").rglob("*")) == [override.parent, override]

    with_rig(tmp_path, body, web="inactive", idle="inactive")
