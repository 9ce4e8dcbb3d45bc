"""The supervisor, with real processes: heart and brain are started and restarted together."""

import contextlib
import os
import signal
import socket
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from pcsx.daemon.io import faults
from pcsx.daemon.io.process_groups import GroupRecords, end_recorded, kill_group
from pcsx.daemon.io.supervisor import (
    EXIT_BUG,
    EXIT_CANNOT_RUN,
    EXIT_RESTART,
    EXIT_RESTART_AT_ONCE,
    EXIT_STUCK,
    EXIT_TOO_OFTEN,
    ProcessGroupNames,
    supervise,
)
from pcsx.daemon.state.crash_records import CRASHES_MAX
from pcsx.ring.config import Address
from pcsx.ring.transport.death_notice import DEATH_NOTICES, open_death_notice
from pcsx.ring.transport.frames import Boot
from pcsx.ring.transport.heart_port import DeathNotice, StoreDeathNotices
from pcsx.system.process_state import (
    start_time_of,
)
from tests.waiting import until

KEY = bytes(range(32))
LIMIT_S = 20


def wait_for(question: Callable[[], bool]) -> None:
    """Return as soon as *question* is true."""
    until(question, LIMIT_S, "the wanted state", 0.005)


class SupervisedRun:
    """A supervisor in a process of its own; its children leave lines in a file."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.crashes = str(path.with_name("crashes"))
        self.groups = str(path.with_name("operations"))
        self.pid = 0

    def report(self, *words: object) -> None:
        with self.path.open("a") as file:
            file.write(" ".join(map(str, words)) + "\n")

    def lines(self, start: str = "") -> list[str]:
        text = self.path.read_text() if self.path.exists() else ""
        return [line for line in text.splitlines() if line.startswith(start)]

    def begin(
        self,
        heart: Callable[[socket.socket, socket.socket], int],
        brain: Callable[[socket.socket, socket.socket], int],
        *,
        group_wait_s: float = 5.0,
    ) -> None:
        self.pid = os.fork()
        if not self.pid:
            code = 99
            with contextlib.suppress(BaseException):
                os.dup2(os.open(os.devnull, os.O_WRONLY), 2)
                code = supervise(
                    heart,
                    brain,
                    group_wait_s=group_wait_s,
                    crash_file=self.crashes,
                    groups_dir=self.groups,
                )
            os._exit(code)

    def status(self) -> int:
        """Return the supervisor's exit status, once it has ended."""
        found: list[int] = []

        def ended() -> bool:
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            if pid:
                found.append(os.waitstatus_to_exitcode(status))
            return bool(pid)

        wait_for(ended)
        self.pid = 0
        return found[0]


@pytest.fixture
def supervised(tmp_path: Path) -> Iterator[SupervisedRun]:
    run = SupervisedRun(tmp_path / "story")
    yield run
    if run.pid:
        os.kill(run.pid, signal.SIGKILL)
        os.waitpid(run.pid, 0)


def is_there(pid: int) -> bool:
    try:
        stat = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return False
    return stat[0] not in ("Z", "X")


def heart_of(supervised: SupervisedRun) -> Callable[[socket.socket, socket.socket], int]:
    def heart(brain: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("heart", os.getpid())
        return 3 if brain.recv(100) == b"" else 0

    return heart


def idle(supervised: SupervisedRun) -> Callable[[socket.socket, socket.socket], int]:
    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("brain", os.getpid())
        while True:
            signal.pause()

    return brain


def test_an_orderly_leave_ends_everything_with_status_0(supervised: SupervisedRun) -> None:
    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
        supervised.report("brain", os.getpid())
        while True:
            signal.pause()

    supervised.begin(heart_of(supervised), brain)
    wait_for(lambda: len(supervised.lines()) == 2)
    os.kill(supervised.pid, signal.SIGTERM)
    assert supervised.status() == 0
    assert not any(is_there(int(line.split()[1])) for line in supervised.lines())


def test_a_stop_before_the_brain_listens_is_an_orderly_one(supervised: SupervisedRun) -> None:
    supervised.begin(heart_of(supervised), idle(supervised))
    wait_for(lambda: len(supervised.lines()) == 2)
    os.kill(supervised.pid, signal.SIGTERM)
    assert supervised.status() == 0


@pytest.mark.parametrize("victim", ["heart", "brain"])
def test_when_one_is_killed_both_begin_again(supervised: SupervisedRun, victim: str) -> None:
    supervised.begin(heart_of(supervised), idle(supervised))
    wait_for(lambda: len(supervised.lines()) == 2)
    first = {int(line.split()[1]) for line in supervised.lines()}
    os.kill(int(supervised.lines(victim)[0].split()[1]), signal.SIGKILL)
    wait_for(lambda: len(supervised.lines()) == 4)
    assert not any(is_there(pid) for pid in first)
    assert all(is_there(int(line.split()[1])) for line in supervised.lines()[2:])


@pytest.fixture
def _no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("pcsx.daemon.state.crash_records.PAUSES_S", (0.0,))


@pytest.mark.usefixtures("_no_pauses")
def test_a_loop_of_killed_brains_keeps_the_daemon_down(supervised: SupervisedRun) -> None:
    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("brain", os.getpid())
        os.kill(os.getpid(), signal.SIGKILL)
        return 0

    supervised.begin(heart_of(supervised), brain)
    assert supervised.status() == EXIT_TOO_OFTEN
    assert len(supervised.lines("brain")) == CRASHES_MAX
    kept = faults.load_crashes(supervised.crashes)
    assert [crash.cause for crash in kept] == ["killed by SIGKILL"] * CRASHES_MAX


@pytest.mark.usefixtures("_no_pauses")
@pytest.mark.parametrize("victim", ["heart", "brain"])
def test_an_exception_is_kept_and_only_a_loop_of_them_keeps_the_daemon_down(
    supervised: SupervisedRun, victim: str
) -> None:
    def fails(one: socket.socket, supervisor: socket.socket) -> int:
        supervised.report(victim, os.getpid())
        raise KeyError("this cannot be")

    if victim == "brain":
        supervised.begin(heart_of(supervised), fails)
    else:
        supervised.begin(fails, idle(supervised))
    assert supervised.status() == EXIT_BUG
    assert len(supervised.lines(victim)) == CRASHES_MAX
    kept = faults.load_crashes(supervised.crashes)
    assert [crash.cause for crash in kept] == ["KeyError: 'this cannot be'"] * CRASHES_MAX
    assert [crash.final for crash in kept] == [False] * (CRASHES_MAX - 1) + [True]
    assert "in fails" in kept[0].trace


@pytest.mark.usefixtures("_no_pauses")
def test_lives_that_were_ended_by_others_are_followed_by_any_number_of_new_ones(
    supervised: SupervisedRun,
) -> None:
    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("brain", os.getpid())
        return EXIT_RESTART if len(supervised.lines("brain")) < 12 else 0

    supervised.begin(heart_of(supervised), brain)
    assert supervised.status() == 0
    assert len(supervised.lines("brain")) == 12
    assert faults.load_crashes(supervised.crashes) == []


def test_a_routine_restart_is_no_crash_and_has_no_pause(
    supervised: SupervisedRun, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pcsx.daemon.state.crash_records.PAUSES_S", (600.0,))

    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("brain", os.getpid())
        return EXIT_RESTART_AT_ONCE if len(supervised.lines("brain")) < 3 else 0

    supervised.begin(heart_of(supervised), brain)
    assert supervised.status() == 0
    assert faults.load_crashes(supervised.crashes) == []


def test_a_program_that_was_replaced_is_started_in_place_of_the_old_one(
    supervised: SupervisedRun, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "pcsx.daemon.io.supervisor._installed_version",
        lambda: ((len(supervised.lines("brain")) // 2, 0),),
    )
    monkeypatch.setattr(os, "execv", lambda *words: os._exit(55 if words[1] else 56))

    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("brain", os.getpid())
        return EXIT_RESTART

    monkeypatch.setattr("pcsx.daemon.state.crash_records.PAUSES_S", (0.0,))
    supervised.begin(heart_of(supervised), brain)
    assert supervised.status() == 55
    assert len(supervised.lines("brain")) == 2


def test_a_stop_during_the_pause_after_a_crash_ends_the_daemon(
    supervised: SupervisedRun, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("pcsx.daemon.state.crash_records.PAUSES_S", (60.0,))

    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("brain", os.getpid())
        raise AssertionError("this cannot be")

    supervised.begin(heart_of(supervised), brain)
    wait_for(lambda: bool(faults.load_crashes(supervised.crashes)))
    os.kill(supervised.pid, signal.SIGTERM)
    assert supervised.status() == EXIT_BUG
    assert len(supervised.lines("brain")) == 1


def test_a_brain_that_cannot_be_here_is_not_started_again(supervised: SupervisedRun) -> None:
    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("brain", os.getpid())
        return EXIT_CANNOT_RUN

    supervised.begin(heart_of(supervised), brain)
    assert supervised.status() == EXIT_CANNOT_RUN
    assert len(supervised.lines("brain")) == 1


@pytest.mark.usefixtures("_no_pauses")
def test_a_brain_that_cannot_run_after_a_routine_restart_is_tried_again(
    supervised: SupervisedRun,
) -> None:
    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("brain", os.getpid())
        return (EXIT_RESTART_AT_ONCE, EXIT_CANNOT_RUN, 0)[len(supervised.lines("brain")) - 1]

    supervised.begin(heart_of(supervised), brain)
    assert supervised.status() == 0


def test_both_die_with_the_supervisor(supervised: SupervisedRun) -> None:
    supervised.begin(heart_of(supervised), idle(supervised))
    wait_for(lambda: len(supervised.lines()) == 2)
    pids = [int(line.split()[1]) for line in supervised.lines()]
    os.kill(supervised.pid, signal.SIGKILL)
    assert supervised.status() == -signal.SIGKILL
    wait_for(lambda: not any(is_there(pid) for pid in pids))


def spawn(group: int | None = None) -> int:
    """Return the pid of a sleeper that leads its own process group."""
    return os.posix_spawn("/bin/sleep", ["sleep", "60"], {}, setpgroup=group or 0)


def test_running_operations_are_ended_before_the_will_and_services_live_on(
    supervised: SupervisedRun,
) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as peer:
        peer.bind(("127.0.0.1", 0))
        peer.settimeout(LIMIT_S)
        address = Address("127.0.0.1", peer.getsockname()[1])

        def heart(brain: socket.socket, supervisor: socket.socket) -> int:
            notices = StoreDeathNotices(Boot(7, 8), (DeathNotice((address,), 42, KEY),))
            supervisor.send(DEATH_NOTICES.encode(notices))
            supervised.report("heart", os.getpid())
            return 3 if brain.recv(100) == b"" else 0

        def brain(heart: socket.socket, supervisor: socket.socket) -> int:
            groups = ProcessGroupNames(supervisor)
            running = spawn()
            service = spawn()
            groups.begin(running)
            groups.begin(service)
            groups.end(service)
            supervised.report("running", running)
            supervised.report("service", service)
            supervised.report("brain", os.getpid())
            while True:
                signal.pause()

        supervised.begin(heart, brain)
        wait_for(lambda: len(supervised.lines()) == 4)
        running = int(supervised.lines("running")[0].split()[1])
        services = [int(supervised.lines("service")[0].split()[1])]
        try:
            os.kill(int(supervised.lines("brain")[0].split()[1]), signal.SIGKILL)
            data = peer.recv(1000)
            assert open_death_notice(data, KEY) == (Boot(7, 8), -9)
            assert not is_there(running)
            assert is_there(services[0])
            wait_for(lambda: len(supervised.lines()) == 8)
            services.append(int(supervised.lines("service")[1].split()[1]))
        finally:
            for pid in services:
                os.kill(pid, signal.SIGKILL)


def test_the_next_supervisor_ends_the_operations_of_one_that_was_killed(
    supervised: SupervisedRun,
) -> None:
    def first(heart: socket.socket, supervisor: socket.socket) -> int:
        groups = ProcessGroupNames(supervisor, supervised.groups)
        running = spawn()
        service = spawn()
        groups.begin(running)
        groups.begin(service)
        groups.end(service)
        supervised.report("first", running, service, os.getpid())
        while True:
            signal.pause()

    def second(heart: socket.socket, supervisor: socket.socket) -> int:
        supervised.report("second", is_there(running), is_there(service))
        return 0

    supervised.begin(heart_of(supervised), first)
    wait_for(lambda: bool(supervised.lines("first")))
    running, service, brain = map(int, supervised.lines("first")[0].split()[1:])
    try:
        assert end_recorded(supervised.groups, 5) and is_there(running), "its daemon still runs"
        os.kill(supervised.pid, signal.SIGKILL)
        assert supervised.status() == -signal.SIGKILL
        wait_for(lambda: not is_there(brain))
        supervised.begin(heart_of(supervised), second)
        assert supervised.status() == 0
        assert supervised.lines("second") == ["second False True"]
        assert not os.listdir(supervised.groups)
    finally:
        for pid in filter(is_there, (running, service)):
            os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize("fact", (0, 1, 5), ids=("machine", "session", "start"))
def test_a_recorded_group_is_left_alone_if_its_number_was_reused(tmp_path: Path, fact: int) -> None:
    stranger = spawn()
    try:
        GroupRecords(str(tmp_path)).add(stranger)
        (record,) = tmp_path.iterdir()
        facts = record.name.split("_")
        facts[3] = facts[fact] = "1"  # the brain is not this process
        record.rename(tmp_path / "_".join(facts))
        assert end_recorded(str(tmp_path), 5)
        assert is_there(stranger) and not os.listdir(tmp_path)
    finally:
        os.kill(stranger, signal.SIGKILL)
        os.waitpid(stranger, 0)


def test_no_new_life_begins_beside_an_operation_that_cannot_be_killed(
    supervised: SupervisedRun, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "killpg", lambda group, number: None)

    def brain(heart: socket.socket, supervisor: socket.socket) -> int:
        running = spawn()
        ProcessGroupNames(supervisor).begin(running)
        supervised.report("brain", running)
        return 1

    supervised.begin(heart_of(supervised), brain, group_wait_s=0.1)
    assert supervised.status() == EXIT_STUCK
    (line,) = supervised.lines("brain")
    os.kill(int(line.split()[1]), signal.SIGKILL)


def test_a_group_whose_number_went_to_somebody_else_is_left_alone() -> None:
    stranger = spawn()
    try:
        assert not kill_group(stranger, "1")
        assert is_there(stranger)
        assert start_time_of(stranger) not in ("", "1")
        kill_group(stranger, start_time_of(stranger))
        wait_for(lambda: not is_there(stranger))
    finally:
        os.waitpid(stranger, 0)


def test_a_group_whose_leader_is_gone_is_ended_all_the_same() -> None:
    leader = os.posix_spawn("/bin/true", ["true"], {}, setpgroup=0)
    member = spawn(leader)
    started = start_time_of(leader)
    os.waitpid(leader, 0)
    kill_group(leader, started)
    wait_for(lambda: not is_there(member))
    os.waitpid(member, 0)
