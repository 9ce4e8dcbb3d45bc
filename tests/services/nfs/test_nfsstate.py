"""The agent `nfsstate`, with a `systemctl` that only records its arguments."""

import os
from pathlib import Path

import pytest

from pcsx.agents.invoke import Call, Host, invocation_of
from pcsx.agents.outcome import outcome_of
from pcsx.agents.types import Outcome
from tests.agents.running import run
from tests.waiting import until


@pytest.fixture
def ask(tmp_path: Path):
    for name in ("bin", "units", "disk"):
        (tmp_path / name).mkdir()
    (tmp_path / "bin/systemctl").write_text(f'#!/bin/sh\necho "$1" >>{tmp_path}/calls\n')
    (tmp_path / "bin/pgrep").write_text(f"#!/bin/sh\ntest ! -e {tmp_path}/no-mountd\n")
    (tmp_path / "bin/attrd_updater").write_text(f'#!/bin/sh\necho "$3" >>{tmp_path}/health\n')
    for program in (tmp_path / "bin").iterdir():
        program.chmod(0o755)
    host = Host(
        node="n1",
        run_dir=str(tmp_path),
        path=f"{tmp_path}/bin:{os.defpath}",
        extra=(("PCSX_UNIT_RUN_DIR", str(tmp_path / "units")),),
    )

    def call(task: str, **given: str) -> Outcome:
        params = {"directory": f"{tmp_path}/disk/.nfsinfo", "ip": "192.0.2.82"} | given
        invocation = invocation_of(
            Call(("ocf", "pcsx", "nfsstate"), task, "r", (*params.items(),)), host
        )
        return outcome_of("ocf", task, run(invocation))

    return call


def test_actions_are_idempotent_and_systemd_reloads_once(ask, tmp_path: Path):
    tasks = ("monitor", "stop", "start", "start", "monitor", "stop", "stop", "monitor")
    assert [ask(task).rc for task in tasks] == [7, 0, 0, 0, 0, 0, 0, 7]
    assert (tmp_path / "calls").read_text().count("daemon-reload") == 1
    (dropin,) = (tmp_path / "units/nfs-server.service.d").iterdir()
    assert "nfsdcld" in dropin.read_text().partition("ExecStopPost=")[2]


def test_the_state_is_closed_and_the_export_is_open(ask, tmp_path: Path):
    (tmp_path / "disk/.nfsinfo").mkdir(0o755)
    assert ask("start", export=f"{tmp_path}/disk/my share").rc == 0
    assert (tmp_path / "disk/.nfsinfo").stat().st_mode & 0o777 == 0o700
    assert (tmp_path / "disk/my share").stat().st_mode & 0o777 == 0o755


def test_a_link_in_place_of_the_state_is_not_followed(ask, tmp_path: Path):
    (tmp_path / "disk/.nfsinfo").symlink_to(tmp_path / "units")
    assert "is a link" in ask("start").reason
    assert not list((tmp_path / "units").iterdir())


@pytest.mark.parametrize("wrong", [{"directory": "/"}, {"directory": "state"}, {"ip": "1/e"}])
def test_a_wrong_parameter_is_refused_and_stops_without_failure(ask, wrong: dict[str, str]):
    rcs = [ask(task, **wrong).rc for task in ("validate-all", "start", "stop")]
    assert rcs == [6, 6, 0]


def test_the_monitor_fails_when_the_disk_is_gone_and_the_stop_does_not(ask, tmp_path: Path):
    assert ask("start").rc == 0
    (tmp_path / "disk").rename(tmp_path / "failed")
    assert "may have failed" in ask("monitor").reason
    assert [ask(task).rc for task in ("monitor", "start", "stop")] == [1, 1, 0]


def test_the_monitor_fails_without_mountd_only_while_the_server_is_running(ask, tmp_path: Path):
    assert ask("start").rc == 0
    (tmp_path / "no-mountd").touch()
    assert "rpc.mountd" in ask("monitor").reason
    (tmp_path / "bin/systemctl").write_text("#!/bin/sh\nexit 3\n")
    assert ask("monitor").rc == 0


def health(ask, tmp_path: Path, **given: str) -> str:
    """Run a monitor, which must succeed; return the last message that was published."""
    assert ask("monitor", **given).rc == 0
    return (tmp_path / "health").read_text().splitlines()[-1]


def test_a_renamed_export_is_reported(ask, tmp_path: Path):
    share = tmp_path / "disk/share"
    assert ask("start", export=str(share)).rc == 0
    share.rename(tmp_path / "disk/renamed")
    assert health(ask, tmp_path, export=str(share)).startswith("--update=critical: the exported")

    (tmp_path / "health").unlink()  # the daemon has lost the attribute
    assert health(ask, tmp_path, export=str(share)).startswith("--update=critical: the exported")


@pytest.mark.parametrize(
    ("name", "script", "text"),
    [
        ("dd", "while [ -e $0 ]; do sleep 0.1; done", "hang"),
        ("dd", "exit 1", "is full"),
        ("stat", "echo 255", "is full"),
        ("stat", "exit 1", "cannot be read"),
    ],
)
def test_faults_of_the_disk_are_reported_without_a_restart(ask, tmp_path: Path, name, script, text):
    (program := tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    try:
        assert ask("start").rc == 0
        until(lambda: text in health(ask, tmp_path), 20, "the fault is reported", 0.2)
    finally:
        program.unlink()
    until(lambda: health(ask, tmp_path) == "--delete", 20, "the warning is gone", 0.2)
