"""`pcsx demo`: it shows what it promises, and leaves nothing behind however it ends."""

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

pytestmark = pytest.mark.gate

DEMO = [sys.executable, "-m", "pcsx", "demo", "--json", "--profile", "fast"]


def left_of(place: Path) -> list[str]:
    """Return what is left of demonstrations in *place*: files, and processes that name it."""
    left = [str(path) for path in place.iterdir()]
    for status in Path("/proc").glob("[0-9]*/environ"):
        try:
            if str(place).encode() in status.read_bytes():
                left.append(status.parent.name)
        except OSError:
            continue
    return left


def begin(place: Path) -> subprocess.Popen[str]:
    # The place is told as TMPDIR in the daemons' environment too, so that they can be found.
    return subprocess.Popen(
        DEMO,
        env={**os.environ, "TMPDIR": str(place)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )


def test_a_node_dies_and_its_service_lives(place: Path):
    demo = begin(place)
    out, err = demo.communicate(timeout=120)
    assert demo.returncode == 0, out + err
    lines = [json.loads(line) for line in out.splitlines()]
    assert all({"t", "event"} <= set(line) for line in lines[:-1])
    order = [line["event"] for line in lines]
    for earlier, later in [("kill", "silence"), ("silence", "fenced"), ("fenced", "started")]:
        assert order.index(earlier) < order.index(later)
    summary = lines[-1]
    assert summary["event"] == "summary"
    assert (summary["victim"], summary["survivor"]) == ("n2", "n3")  # as docs/start/demo.md says
    assert summary["detected_s"] <= summary["fenced_s"] <= summary["recovered_s"]
    assert summary["outage_s"] > 0 and summary["formation_s"] > 0
    assert left_of(place) == []


@pytest.fixture
def place() -> Iterator[Path]:
    """Return a directory of its own with a blank; sockets have room for 107 letters."""
    with tempfile.TemporaryDirectory(prefix="pcsx t") as made:
        yield Path(made)


@pytest.mark.parametrize("event", ["daemons", "formed", "service", "kill", "fencing"])
@pytest.mark.sample(3)
def test_an_interrupt_leaves_no_process_and_no_file(event: str, place: Path):
    demo = begin(place)
    assert demo.stdout is not None
    for line in demo.stdout:
        if json.loads(line)["event"] == event:
            break
    demo.send_signal(signal.SIGINT)
    _, err = demo.communicate(timeout=60)
    assert demo.returncode == 130, err
    assert "Traceback" not in err
    assert left_of(place) == []


@pytest.mark.slow
def test_failed_demonstration_keeps_the_logs(place: Path):
    demo = begin(place)
    assert demo.stdout is not None
    while json.loads(demo.stdout.readline())["event"] != "formed":
        pass
    for status in Path("/proc").glob("[0-9]*/cmdline"):
        if str(place).encode() in (words := status.read_bytes()) and b"--name\0n2\0" in words:
            os.kill(int(status.parent.name), signal.SIGKILL)
    _, err = demo.communicate(timeout=120)
    assert demo.returncode != 0
    logs_path = err.split("The daemon logs are in ")[1].splitlines()[0]
    logs = sorted(Path(logs_path.partition("/n*")[0]).rglob("*"))
    assert [path.name for path in logs if path.is_file()] == ["log"] * 3
    assert any(path.read_text() for path in logs if path.is_file())


@pytest.mark.slow
def test_nodes_of_a_kept_cluster_are_killed_and_started_by_hand(place: Path, tmp_path: Path):
    env = {**os.environ, "TMPDIR": str(place), "PCSX_STATE": str(tmp_path)}

    def typed(*words: str) -> str:
        ran = subprocess.run(
            [sys.executable, "-m", "pcsx", "demo", *words],
            env=env,
            capture_output=True,
            text=True,
            timeout=120,
        )
        assert ran.returncode == 0, ran.stdout + ran.stderr
        return ran.stdout

    try:
        assert "demo kill n" in typed("--keep", "--profile", "fast")
        assert "2 of 3 nodes online" in typed("kill", "n2")
        assert "3 of 3 nodes online" in typed("start", "n2")
    finally:
        typed("stop")
    assert left_of(place) == []
