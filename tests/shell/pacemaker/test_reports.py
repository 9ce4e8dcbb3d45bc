"""`why` and `history` on scheduler inputs, and how reports are read."""

import bz2
import gzip
import re
import tarfile
from datetime import UTC, datetime

import pytest

from pcsx.shell.pacemaker import archives, report_files
from tests.shell.pacemaker.cibs import (
    DATABASE,
    NODES,
    WEB,
    Recorder,
    device,
    location,
    pairs,
    replay,
    running,
    service,
    stored,
)
from tests.shell.support import shell

__all__ = ["shell"]


def record(shell, **parts) -> Recorder:
    """Start a report whose numbers soon wrap around, and make it the shell's file."""
    shell.path = shell.path.with_name("report")
    recorder = Recorder(shell.path / "n1/pengine", stored(**parts), first=3998)
    recorder.happen(nodes_up=NODES)
    return recorder


def test_move_is_found_by_resource_and_time(shell):
    dc = record(shell)
    standby = dc.happen(attributes=("standby=on@n3",))
    at = datetime.fromtimestamp(dc.time_s + 60, UTC).isoformat()
    dc.happen(attributes=("standby=off@n3",))
    ban = dc.add_constraint(location("web", "-INFINITY", "n3"))
    assert shell("why --moved web --json").json["data"]["input"] == str(ban)
    for _ in range(3):
        dc.happen()
    answer = shell("why --moved web --json").json
    assert (answer["data"]["input"], answer["data"]["source"]) == (str(ban), ["n3"])
    assert "root@n2" in answer["text"] and "not stored" not in answer["text"]
    assert shell(f"why --moved web --at {at} --json").json["data"]["input"] == str(standby)
    assert "standby" in shell("why web --transition 3999").out
    kinds = [event["kind"] for event in shell("history web --json").json["data"]]
    assert kinds == ["decision", "change", "decision", "decision", "decision"]


@pytest.mark.parametrize("options", ["", "stonith-enabled=false"])
def test_move_after_a_node_loss_is_found(shell, options):
    dc = record(shell, options=options)
    dc.happen()
    loss = dc.happen(nodes_failed=("n3",))
    dc.happen()
    answer = shell("why --moved web --json").json["data"]
    assert (answer["input"], answer["source"]) == (str(loss), ["n3"])
    assert (shell("why --fenced n3 --json").json["data"].get("input") == str(loss)) != bool(options)


def test_move_of_a_deleted_resource_is_found(shell):
    dc = record(shell)
    move = dc.happen(attributes=("standby=on@n3",))
    dc.cib = running(resources=device(), constraints="")
    dc.happen()
    assert shell("why --moved web --json").json["data"]["input"] == str(move)


def test_switchover_counts_as_a_move(shell):
    dc = record(shell, resources=device() + WEB + DATABASE)
    dc.happen(attributes=("master-db=5@n1",))
    switchover = dc.happen(attributes=("master-db=50@n2",))
    dc.happen()
    assert shell("why --moved db --json").json["data"]["input"] == str(switchover)


def test_decision_of_another_dc_is_not_guessed(shell):
    dc = record(shell)
    dc.happen()
    dc.happen(attributes=("standby=on@n3",), is_stored=False)
    dc.happen()
    answer = shell("why --moved web --json").json
    assert "input" not in answer["data"] and "n2 or n3" in answer["text"]
    assert "not stored here" in shell("history web").out


def test_failure_is_found_after_its_cleanup(shell):
    dc = record(shell)
    failure = dc.happen(operations=("web_monitor_10000@n3=7",))
    dc.happen(cleaned=("web",))
    answer = shell("why --failed web --json").json
    assert answer["data"]["input"] == str(failure) and "restart web on n3" in answer["text"]


def test_damaged_input_is_skipped(shell):
    dc = record(shell)
    move = dc.happen(attributes=("standby=on@n3",))
    for size in (0, 60):
        path = dc.happen()
        path.write_bytes(path.read_bytes()[:size])
    dc.happen()
    assert shell("why --moved web --json").json["data"]["input"] == str(move)


def pack(shell, mode="w:gz"):
    with tarfile.open(shell.path.with_name("packed"), mode) as archive:
        archive.add(shell.path, "sosreport/sos_commands/pacemaker/crm_report")
    shell.path = shell.path.with_name("packed")


@pytest.mark.parametrize("mode", ["w", "w:gz", "w:bz2", "w:xz"])
def test_packed_report_is_read_and_never_written(shell, mode):
    dc = record(shell)
    move = dc.happen(attributes=("standby=on@n3",))
    (shell.path / "n1/cib.xml").write_bytes(stored().to_bytes())
    (shell.path / "n1/cib.xml.live").write_bytes(dc.cib.to_bytes())
    pack(shell, mode)
    before = shell.path.read_bytes()
    answer = shell("why --moved web --json").json
    assert answer["data"]["input"].endswith(move.name)
    assert "cib.xml.live" in answer["pacemaker"]["origin"]
    assert shell("resource disable web").status and shell("simulate -X").status
    assert shell.path.read_bytes() == before
    shell.path.write_bytes(before[:700])
    assert "damaged or incomplete" in shell("status").err


@pytest.mark.parametrize("limit", ["FILES_MAX", "UNPACKED_MAX", "KEPT_MAX"])
def test_report_past_a_limit_is_refused(shell, monkeypatch, limit):
    record(shell)
    pack(shell)
    monkeypatch.setattr(report_files if limit == "FILES_MAX" else archives, limit, 2)
    assert "has more than" in shell("status").err


def test_endless_header_is_refused(shell):
    shell.path.write_bytes(gzip.compress(tarfile.TarInfo("x" * (2 << 20)).tobuf(), 1))
    assert "header is too long" in shell("status").err


def test_single_input_is_read_by_all_commands(shell):
    shell.path.write_bytes(bz2.compress(running().to_bytes()))
    shell.must("status --check", "why web", "history", "cluster check", "simulate -R")
    assert shell.bare("simulate", "-R", "-x", str(shell.path)).status == 0


def test_secret_in_an_exit_reason_is_hidden(shell):
    web = service("web", inner=pairs("instance_attributes", "web", "passwd=sesame"))
    cib = replay(running(resources=device() + web), operations=("web_monitor_10000@n3=1",))[0]
    reason = b'exit-reason="sesame was rejected"'
    shell.path.write_bytes(re.sub(rb'exit-reason="[^"]*"', reason, cib.to_bytes()))
    for line in ("status", "why --failed", "history --all", "cluster check", "simulate -c"):
        text = shell(line, "--json").out
        assert "was rejected" in text and "sesame" not in text, line
