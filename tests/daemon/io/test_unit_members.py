"""Which units belong to a service, and that stops, kills, monitors and guards cover all of them."""

from pathlib import Path

import pytest

from pcsx.common.unit_names import unit_of
from pcsx.daemon.io.unit_members import UnitCgroup, find_cgroups, find_members
from tests.daemon.io.units_support import Rig, until, with_rig


def declare(rig: Rig, dependencies: str, state: str = "active") -> None:
    """Create the units in *dependencies*, such as "a PartOf b; a StopWhenUnneeded"."""
    for row in dependencies.split(";"):
        first, kind, *others = row.split()
        rig.manager.units.setdefault(unit_of(first), state)
        if not others:
            rig.manager.flags.add((unit_of(first), kind))
        for other in map(unit_of, others):
            rig.manager.units.setdefault(other, state)
            rig.manager.dependencies.append((unit_of(first), kind, other))


def list_active(rig: Rig) -> set[str]:
    units = rig.manager.units.items()
    return {unit.removesuffix(".service") for unit, state in units if state == "active"}


@pytest.mark.parametrize(
    ("unit", "dependencies", "spared"),
    [
        ("web", "worker PartOf web; mail BindsTo worker; mail PropagatesStopTo spool", ""),
        ("web", "web PartOf worker; worker PartOf web", ""),
        ("web", "all.target PartOf web; worker@1 PartOf all.target", ""),
        ("web.socket", "web.socket Triggers web; worker PartOf web", ""),
        ("web.path", "web.path Triggers web; multi-user.target Wants web", "multi-user.target"),
        ("web.socket", "web.socket Accept; web@1 Transient; webmail@1 Transient", "webmail@1"),
        ("web", "web Wants worker; worker Requires web; proxy Requires web", "proxy"),
        ("web", "web Wants cache db; cache StopWhenUnneeded", "db"),
        ("web", "web Wants cache; mail Wants cache; cache StopWhenUnneeded", "cache mail"),
        ("all.target", "all.target Wants web db; mail Requires db", "db mail"),
        ("all.target", "all.target Wants a.socket; a.socket Triggers a; a Requires a.socket", ""),
        ("web", "web PartOf all.target; mail PartOf all.target", "all.target mail"),
        ("web", "web PropagatesStopTo ssh dbus pcsx; mail PartOf ssh", "ssh dbus pcsx mail"),
        ("web", "other PartOf web; mail PartOf other", "other mail"),
        ("web", "pcsx-app-shop PartOf web", "pcsx-app-shop"),
    ],
)
def test_stop_ends_exactly_the_members(tmp_path: Path, unit, dependencies, spared):
    async def body(rig: Rig) -> None:
        declare(rig, dependencies)
        rig.guard(unguarded=("other",))

        assert (await rig.do(unit, "stop")).code == 0
        assert list_active(rig) == set(spared.split())
        assert (await rig.do(unit, "monitor")).code == 7

    with_rig(tmp_path, body)


def test_cgroups_are_those_of_the_running_members(tmp_path: Path):
    async def body(rig: Rig) -> None:
        declare(rig, "worker PartOf web; idle PartOf web; web.timer PartOf web; web Wants db")
        bus = await rig.units.require_bus()

        members = await find_members(bus, "web.service", lambda _unit: False)
        assert await find_cgroups(bus, members) == (
            UnitCgroup("web.service", "/system.slice/web.service", is_emptied_by_stop=True),
            UnitCgroup("worker.service", "/system.slice/worker.service", is_emptied_by_stop=True),
        )

    with_rig(tmp_path, body, idle="inactive")


def test_stop_times_out_while_a_member_is_running(tmp_path: Path):
    async def body(rig: Rig) -> None:
        declare(rig, "worker PartOf web")
        rig.manager.hangs.add("worker.service")

        exit = await rig.do("web", "stop", 1000)
        assert exit.timed_out and b"worker.service still running" in exit.stderr

    with_rig(tmp_path, body)


def test_stop_cancels_the_queued_start_of_a_member(tmp_path: Path):
    async def body(rig: Rig) -> None:
        declare(rig, "web.path Triggers web")
        rig.manager.queued.add("web.service")

        assert (await rig.do("web.path", "stop")).code == 0
        assert not rig.manager.queued

    with_rig(tmp_path, body, web="inactive")


@pytest.mark.parametrize(("task", "timeout_ms"), [("kill", 600_000), ("stop", 2000)])
def test_slow_member_is_killed_before_the_timeout(tmp_path: Path, task, timeout_ms):
    async def body(rig: Rig) -> None:
        declare(rig, "web.socket Triggers web; worker PartOf web")
        rig.manager.ends["worker.service"] = "deactivating"
        rig.manager.sub_state = "stop-sigterm"

        assert (await rig.do("web.socket", task, timeout_ms)).code == 0
        assert ("KillUnit", "worker.service", "all", "9") in rig.manager.calls

    with_rig(tmp_path, body)


def test_running_member_of_a_stopped_unit_fails_the_monitor(tmp_path: Path):
    async def body(rig: Rig) -> None:
        declare(rig, "worker PartOf web")
        exit = await rig.do("web", "monitor")
        assert exit.code == 1 and b"worker.service" in exit.stderr

        rig.manager.units["worker.service"] = "failed"
        rig.manager.processes["worker.service"] = [("/", 4711, "worker")]
        exit = await rig.do("web", "monitor")
        assert exit.code == 1 and b"4711" in exit.stderr

    with_rig(tmp_path, body, web="inactive")


def test_service_of_two_sockets_ends_with_the_last(tmp_path: Path):
    async def body(rig: Rig) -> None:
        declare(rig, "a.socket Triggers web; b.socket Triggers web; worker PartOf web")
        rig.guard("a.socket", "b.socket")
        await until(lambda: "web" in rig.guarded)

        assert [(await rig.do("a.socket", task)).code for task in ("stop", "monitor")] == [0, 7]
        assert list_active(rig) == {"b.socket", "web", "worker"}
        assert rig.permitted == {"b", "web", "worker"}

        assert (await rig.do("b.socket", "stop")).code == 0
        assert list_active(rig) == rig.permitted == set()

    with_rig(tmp_path, body)


def test_members_are_permitted_exactly_while_their_unit_is(tmp_path: Path):
    async def body(rig: Rig) -> None:
        declare(rig, "worker PartOf web; command PartOf web; command Transient", "inactive")
        rig.guard("web")
        await until(lambda: ("Reload",) in rig.manager.calls)
        assert (rig.guarded, rig.permitted) == ({"web", "worker"}, set())

        # This one has been added since the guards were written.
        declare(rig, "mail PartOf web", "inactive")
        await rig.do("web", "start")
        assert rig.permitted == {"web", "worker", "mail"}

        await rig.do("web", "stop")
        assert rig.permitted == set()

        rig.guard("web", lifted=("web",))
        assert rig.permitted == {"web", "worker", "mail"}

        rig.guard()
        await until(lambda: not rig.guarded)

    with_rig(tmp_path, body)


def test_enabled_member_that_nothing_else_starts_is_started_with_its_unit(tmp_path: Path):
    async def body(rig: Rig) -> None:
        declare(rig, "worker PartOf web; setup PartOf web; manual PartOf web", "inactive")
        declare(rig, "boot.target Wants worker setup; web Wants setup", "inactive")
        rig.guard("web")

        await rig.do("web", "start")
        assert list_active(rig) == {"web", "worker"}

    with_rig(tmp_path, body)


def test_member_that_becomes_a_resource_keeps_its_own_permit(tmp_path: Path):
    async def body(rig: Rig) -> None:
        declare(rig, "worker PartOf web", "inactive")
        rig.guard("web")
        await until(lambda: "worker" in rig.guarded)

        rig.guard("web", "worker")
        await rig.do("worker", "start")
        await rig.do("web", "stop")
        assert rig.permitted == {"worker"}

    with_rig(tmp_path, body)


def test_member_that_a_clone_needs_too_is_not_guarded(tmp_path: Path):
    async def body(rig: Rig) -> None:
        declare(rig, "log PartOf web proxy; worker PartOf web", "inactive")
        rig.guard("web", unguarded=("proxy",))
        await until(lambda: ("Reload",) in rig.manager.calls)
        assert rig.guarded == {"web", "worker"}

    with_rig(tmp_path, body)
