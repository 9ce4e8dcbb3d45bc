"""The cost of an idle node in two releases: `python -m tests.bench.idle [COMMIT [SECONDS]]`.

Each release runs its own demonstration of three nodes, at the same time, so that both meet the same
noise. Counted is the processor time of the daemons, without that of the agents that they run.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.released.tree import RELEASED

HERE = Path(__file__).parents[2]


class Demo:
    """The demonstration of the program in *source*, kept running."""

    def __init__(self, source: Path, home: Path) -> None:
        home.mkdir()
        self._home = home
        environment = {name: text for name, text in os.environ.items() if "PYTHON" not in name}
        environment |= dict.fromkeys(("HOME", "TMPDIR", "XDG_RUNTIME_DIR"), str(home))
        subprocess.run(
            [sys.executable, "-m", "pcsx", "demo", "--keep"], cwd=source, check=True, timeout=120,
            env={**environment, "PYTHONPATH": str(source)}, stdout=subprocess.DEVNULL,
        )  # fmt: skip

    def seconds(self) -> float:
        """Return the processor time that the daemons have used."""
        daemons = [each for each in naming(self._home) if b"\0daemon\0" in words(each)]
        tasks = [task for folder in daemons for task in folder.glob("task/*/schedstat")]
        return sum(int(task.read_text().split()[0]) for task in tasks) / 1e9


def words(process: Path) -> bytes:
    """Return the command and environment of a directory in /proc, or nothing if it has ended."""
    try:
        return (process / "cmdline").read_bytes() + (process / "environ").read_bytes()
    except OSError:
        return b""


def naming(place: Path) -> list[Path]:
    """Return the directories in /proc of the processes that name *place*, services included."""
    return [each for each in Path("/proc").glob("[0-9]*") if bytes(place) in words(each)]


def main(commit: str, seconds: float) -> None:
    """Measure and print."""
    place = Path(tempfile.mkdtemp(prefix="pcsx-idle-"))
    demos: dict[str, Demo] = {}
    try:
        (place / "source").mkdir()
        packed = subprocess.run(["git", "archive", commit], cwd=HERE, stdout=-1, check=True).stdout
        subprocess.run(["tar", "x"], cwd=place / "source", input=packed, check=True)
        for name, source in ((commit, place / "source"), ("this one", HERE)):
            demos[name] = Demo(source, place / name)
        time.sleep(10)
        before = {name: demo.seconds() for name, demo in demos.items()}
        time.sleep(seconds)
        for name, demo in demos.items():
            share = 100 * (demo.seconds() - before[name]) / seconds / 3
            print(f"{name}: {share:.2f} % of a core for each node")
    finally:
        while processes := naming(place):
            for process in processes:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(process.name), signal.SIGTERM)
            time.sleep(1)
        shutil.rmtree(place)


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else RELEASED, float((sys.argv[2:] or ["60"])[0]))
