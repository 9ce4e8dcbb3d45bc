"""The agent that runs the health checker, with a stand-in for that process."""

import os
import subprocess
from pathlib import Path

from pcsx.agents import bundled

AGENT = Path(bundled.__file__).with_name("checker.sh")
STUBBORN_CHECKER = """#!/bin/sh
trap '' TERM
echo $$ 0 >"$2"
while :; do read -r _ <"$2.pipe"; done
"""
SLEEP = """#!/bin/sh
echo "$1" >>"$PCSX_RUN_DIR/sleeps"
exec /bin/sleep "$1"
"""


def test_kill_does_not_wait_for_a_checker_that_ignores_sigterm(tmp_path: Path):
    for name, script in {"pcsx-checker": STUBBORN_CHECKER, "sleep": SLEEP}.items():
        (tmp_path / name).write_text(script)
        (tmp_path / name).chmod(0o755)
    (tmp_path / "agents").mkdir()
    os.mkfifo(tmp_path / "agents/checker.state.pipe")
    env = {"PATH": f"{tmp_path}:{os.defpath}", "PCSX_RUN_DIR": str(tmp_path), "PCSX_KILL": "1"}

    subprocess.run(["sh", AGENT, "start"], env=env, check=True, timeout=30)
    pid = (tmp_path / "agents/checker.state").read_text().split()[0]
    (tmp_path / "sleeps").write_text("")
    subprocess.run(["sh", AGENT, "stop"], env=env, check=True, timeout=30)

    command_line = Path(f"/proc/{pid}/cmdline")
    assert not command_line.exists() or not command_line.read_text()
    # An ordinary stop would have slept 29 times before SIGKILL.
    assert len((tmp_path / "sleeps").read_text().split()) < 25
