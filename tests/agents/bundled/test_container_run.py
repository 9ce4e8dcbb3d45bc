"""The script that runs each call of an agent inside a container."""

import os
import subprocess
from pathlib import Path

from pcsx.agents import bundled


def test_a_call_first_ends_the_one_that_an_earlier_daemon_left_running(tmp_path: Path):
    (tmp_path / "io").mkdir()
    for name in ("run", "end"):
        text = Path(bundled.__file__).with_name(bundled.CONTAINER_SCRIPTS[name]).read_text()
        (tmp_path / name).write_text(text.replace("/run/pcsx", str(tmp_path)))
    env = {"PATH": os.environ["PATH"], "HA_RSCTMP": str(tmp_path), "PCSX_RUN_DIR": str(tmp_path)}

    def call(resource: str, script: str) -> subprocess.Popen[bytes]:
        words = ("/bin/sh", tmp_path / "run", resource, "1", "/bin/sh", "-c", script)
        return subprocess.Popen(words, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    with call("db", "echo; exec sleep 60") as left, call("web", "echo; exec sleep 60") as other:
        try:
            assert left.stdout.readline() == other.stdout.readline() == b"\n"
            with call("db", "echo probed") as probe:
                assert left.wait(30) == -9
                assert probe.stdout.read() == b"probed\n"
            assert other.poll() is None
        finally:
            left.kill()
            other.kill()
