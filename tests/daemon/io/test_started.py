"""A resource's start parameters are recorded for the daemon's next run."""

from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.agents.invoke import Host, recorded_operation
from pcsx.agents.types import Exit, StartRecord
from pcsx.daemon.io import started
from tests.daemon.io.children_support import run, shell

WEB = StartRecord(("ocf", "heartbeat", "nginx"), (("conf", "/etc/ä b"), ("password", "x")))


def do(place: Path, task: str, script: str, resource: str = "web:0") -> Exit:
    """Run *script* as the operation *task*."""
    host = Host(run_dir=str(place))
    invocation = replace(shell(script), recorded=recorded_operation(resource, WEB, task, host))
    return run(invocation)[0]


def test_a_start_is_on_record_before_it_begins_and_a_stop_ends_that(tmp_path: Path):
    record = tmp_path / "started" / "web:0.json"
    exit = do(tmp_path, "start", f"grep -c true {record}")
    assert exit.stdout == b"1\n"
    assert started.read(str(tmp_path)) == (("web:0", WEB),)
    assert (record.stat().st_mode & 0o777, record.parent.stat().st_mode & 0o777) == (0o600, 0o700)
    do(tmp_path, "stop", "exit 0")
    assert started.read(str(tmp_path)) == ()


@pytest.mark.parametrize("task", ["start", "stop"])
def test_failed_operation_may_be_half_done(tmp_path: Path, task: str):
    do(tmp_path, task, "exit 1")
    assert started.read(str(tmp_path)) == (("web:0", replace(WEB, in_progress=True)),)


def test_a_probe_that_finds_the_resource_puts_it_on_record(tmp_path: Path):
    do(tmp_path, "monitor", "exit 7")
    assert started.read(str(tmp_path)) == ()
    do(tmp_path, "monitor", "exit 8")
    assert started.read(str(tmp_path)) == (("web:0", WEB),)


def test_an_agent_that_does_not_exist_has_started_nothing(tmp_path: Path):
    invocation = replace(
        shell(""),
        argv=("/nowhere",),
        recorded=recorded_operation("r", WEB, "start", Host(run_dir=str(tmp_path))),
    )
    assert run(invocation)[0].errno
    assert started.read(str(tmp_path)) == ()


def test_a_record_of_the_last_release_is_read_but_not_tracked(tmp_path: Path):
    do(tmp_path, "start", "exit 0")
    file = tmp_path / "started" / "web:0.json"
    file.write_text(file.read_text().replace(', "tracked": true', ""))
    assert started.read(str(tmp_path)) == (("web:0", replace(WEB, tracked=False)),)
    started.forget(str(file))
    assert started.read(str(tmp_path)) == ()


def test_a_reboot_ends_all_that_ran(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    do(tmp_path, "start", "exit 0")
    (tmp_path / "started" / "broken.json").write_text("{")
    monkeypatch.setattr(started, "machine_boot", lambda: "another")
    assert started.read(str(tmp_path)) == ()
    monkeypatch.undo()
    assert started.read(str(tmp_path)) == ()
