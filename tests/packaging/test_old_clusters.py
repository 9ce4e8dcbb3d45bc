"""The script that all packages run first refuses a rolling upgrade that skips a release."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx.common.releases import OLDEST_LEVEL
from tests.loopback.upgrade_support import HERE, Releases, daemons, unpacked
from tests.released.tree import COMMITS, RELEASED_VERSION

__all__ = ["daemons"]


def is_refused(place: Path, pcsx: str, *, is_active: bool = True) -> bool:
    """Run the script inside *place*, with the shell commands *pcsx* as the installed program."""
    programs = {"pcsx": pcsx, "systemctl": f"exit {int(not is_active)}", "systemd-run": "exit 1"}
    for name, text in programs.items():
        (place / name).write_text(f"#!/bin/sh\n{text}\n")
        (place / name).chmod(0o755)
    script = (HERE / "contrib/packaging/pause").read_text()
    for directory in ("/usr/bin", "/run/systemd/system", "/run/pcsx"):
        script = script.replace(directory, str(place))
    environment = os.environ | {"PATH": f"{place}:{os.environ['PATH']}"}
    ran = subprocess.run(["sh", "-c", script], env=environment, capture_output=True, text=True)
    assert (f"to {RELEASED_VERSION} first" in ran.stderr) == bool(ran.returncode), ran.stderr
    return bool(ran.returncode)


@pytest.mark.parametrize(
    ("version", "cluster", "level", "is_active", "expected"),
    [
        ("0.7.0", "prod", 7, True, True),
        ("0.7.0", "prod", "", True, True),
        ("0.7.0", "prod", OLDEST_LEVEL, True, True),
        ("0.7.0", "", "", True, False),
        ("0.7.0", "prod", "", False, False),
        (RELEASED_VERSION, "prod", OLDEST_LEVEL - 1, True, True),
        (RELEASED_VERSION, "prod", OLDEST_LEVEL, True, False),
        (RELEASED_VERSION, "prod", "", True, False),
        ("1.0.1", "prod", 10, True, False),
    ],
)
def test_only_a_running_old_cluster_is_refused(
    tmp_path: Path, version, cluster, level, is_active, expected
):
    pcsx = f"""case $1 in
        --version) echo pcsx {version} ;;
        cluster) echo '"cluster": "{cluster}"' ;;
        ring) echo '"level": {level},' ;;
    esac"""
    assert is_refused(tmp_path, pcsx, is_active=is_active) == expected
    assert not (expected and (tmp_path / "upgrade").exists())


@pytest.mark.slow
@pytest.mark.parametrize("version", COMMITS)
def test_output_of_each_release_is_understood(daemons: Releases, tmp_path: Path, version: str):
    old = unpacked(tmp_path, version)
    if version == "0.1.0":  # it needs a flag that some builds of Python lack
        disk = old / "pcsx/daemon/io/disk.py"
        disk.write_text(disk.read_text().replace("os.RWF_DSYNC", "0"))

    pcsx = f'cd {old} && PCSX_SOCKET={daemons["n1"].socket} exec {sys.executable} -m pcsx "$@"'
    daemons.start_from(old, "n1")
    assert not is_refused(tmp_path, pcsx)
    subprocess.run(
        ["sh", "-c", pcsx, "pcsx", "cluster", "setup", "prod", *daemons.words("n1")], check=True
    )
    assert is_refused(tmp_path, pcsx) == (version != RELEASED_VERSION)
    only_the_level = f'[ "$1" = ring ] && {pcsx}'
    assert is_refused(tmp_path, only_the_level) == (version != RELEASED_VERSION)
