"""Which runtimes are deleted after an upgrade, and at a removal."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.services.job.config import runner_unit
from pcsx.services.job.runner.systemd import UNIT_DIRECTORY
from pcsx.services.volume.settings import RUN_DIRECTORY
from pcsx.shell.install import installing, runtimes

CURRENT, OLD, UNUSED = (os.urandom(16).hex() for _ in range(3))


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    directory = tmp_path / runtimes.OF_PACKAGES
    for name in (CURRENT, OLD, UNUSED):
        (directory / name).mkdir(parents=True)
    return directory


def remove_unused(root: Path) -> set[str]:
    """Return what is left afterwards."""
    runtimes.remove_unused(root, runtimes.OF_PACKAGES, keep=CURRENT)
    return {*os.listdir(root / runtimes.OF_PACKAGES)}


def test_runtime_of_a_running_process_is_kept(directory: Path, tmp_path: Path):
    daemon = [f"{directory}/{OLD}/bin/python3", "-c", "echo; read line"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(daemon, executable="/bin/sh", **pipes) as process:
        process.stdout.readline()
        assert remove_unused(tmp_path) == {CURRENT, OLD}
    assert remove_unused(tmp_path) == {CURRENT}


@pytest.mark.parametrize(
    "script",
    [
        f"{UNIT_DIRECTORY}/{runner_unit('report')}",
        f"{RUN_DIRECTORY}/shop/fence-peer",
        "/run/pcsx/compat/crm_attribute",
    ],
)
def test_runtime_that_a_script_will_start_is_kept(directory: Path, tmp_path: Path, script: str):
    path = tmp_path / script.lstrip("/")
    path.parent.mkdir(parents=True)
    path.write_text(f"exec {directory}/{OLD}/bin/python3")
    assert remove_unused(tmp_path) == {CURRENT, OLD}


def test_previous_runtime_is_kept_until_pcsx_is_removed(directory: Path, tmp_path: Path):
    runtimes.mark_previous(directory, OLD)
    assert remove_unused(tmp_path) == {CURRENT, OLD, runtimes.PREVIOUS}
    runtimes.remove_all(tmp_path, runtimes.OF_PACKAGES)
    assert not directory.exists()


def test_other_files_and_a_runtime_that_is_being_unpacked_are_kept(directory: Path, tmp_path: Path):
    for name in ("bin", ".unpacking-now", ".unpacking-abandoned"):
        (directory / name).mkdir()
    os.utime(directory / ".unpacking-abandoned", (0, 0))
    assert remove_unused(tmp_path) == {CURRENT, "bin", ".unpacking-now"}


def test_package_installs_no_units_and_links_to_no_runtime(monkeypatch):
    monkeypatch.setattr(sys, "prefix", f"/{runtimes.OF_PACKAGES}/{CURRENT}")
    assert (installing.shipped(), installing.program()) == ([], ["/usr/bin/pcsx"])
