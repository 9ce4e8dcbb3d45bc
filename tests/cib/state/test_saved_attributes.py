"""Which attributes are saved for a daemon's next run, and when a saved file is not trusted."""

import re
from datetime import UTC, datetime
from pathlib import Path
from unittest.mock import Mock

import pytest

import pcsx
from pcsx.cib.state.saved_attributes import SavedAttributes, is_carried
from pcsx.daemon.executor.carryover import Carryover
from pcsx.system import handover_file
from pcsx.values import Now

PING = (("pingd", "1"),)


def restored(text: str, at_ms: int = 2000) -> tuple[tuple[str, str], ...]:
    return Carryover().restore(text, "c1", 8, Now(at_ms, datetime.now(UTC)))


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("pingd", True),
        ("#set:own:pingd", True),
        ("#health-disk", True),
        ("#check-gw", True),
        ("#private:lsn", True),
        ("fail-count-web#start_0", True),
        ("#node-unfenced", True),
        ("left-out", True),
        ("shutdown", False),
        ("terminate", False),
        ("#watchdog", False),
        ("#sbd", False),
        ("#private:#forecast", False),
    ],
)
def test_only_state_of_the_machine_and_its_resources_is_carried(name, expected):
    assert is_carried(name) is expected


def test_no_private_report_of_the_daemon_is_carried():
    files = (Path(pcsx.__file__).parent / "daemon").rglob("*.py")
    pattern = re.compile(r'"(?:\{PRIVATE\}|#private:)([^"]+)"')
    names = {name for file in files for name in pattern.findall(file.read_text())}
    assert len(names) > 5 and not [name for name in names if is_carried(f"#private:{name}")]


@pytest.mark.parametrize(
    ("cluster", "run", "at_ms", "expected"),
    [
        ("c1", 7, 2000, PING),
        ("c2", 7, 2000, ()),
        ("c1", 6, 2000, ()),
        ("c1", 8, 2000, ()),
    ],
)
def test_only_the_previous_run_in_the_same_cluster_is_trusted(cluster, run, at_ms, expected):
    assert restored(SavedAttributes(cluster, run, 1000, PING).to_text(), at_ms) == expected


@pytest.mark.parametrize(
    ("good", "bad"),
    [('"1"', "1"), ('"run": 7', '"run": 1e999'), ('"run": 7', '"run": []'), ("}", ""), ("at_", "")],
)
def test_damaged_file_restores_nothing(good, bad):
    assert restored(SavedAttributes("c1", 7, 1000, PING).to_text().replace(good, bad)) == ()


def test_file_does_not_outlive_a_reboot(tmp_path, monkeypatch):
    handover_file.write(str(tmp_path), "saved")
    assert handover_file.read(str(tmp_path)) == "saved"
    assert (tmp_path / handover_file.NAME).stat().st_mode & 0o077 == 0
    monkeypatch.setattr(handover_file, "machine_boot", lambda: "another")
    assert handover_file.read(str(tmp_path)) == ""


def test_failed_write_removes_the_outdated_file(tmp_path, monkeypatch):
    handover_file.write(str(tmp_path), "old")
    monkeypatch.setattr("os.rename", Mock(side_effect=OSError("the disk is full")))
    with pytest.raises(OSError, match="full"):
        handover_file.write(str(tmp_path), "new")
    assert handover_file.read(str(tmp_path)) == ""
