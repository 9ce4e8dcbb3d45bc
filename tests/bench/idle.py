"""The cost of an idle node and of `pcsx status`, in this version and in a release.

    python -m tests.bench.idle [COMMIT [SECONDS]]

Each version runs its own demo of three nodes, at the same time, so that both meet the same noise.
The idle cost is the processor time of the daemons, without that of the agents that they run.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.bench.figures import Figure, median
from tests.released.tree import RELEASED

HERE = Path(__file__).parents[2]
STATUS_RUNS = 30
RESOURCES = 40


class Demo:
    """The demonstration of the program in *source*, kept running."""

    def __init__(self, source: Path, home: Path) -> None:
        home.mkdir()
        self._home = home
        self._source = source
        subprocess.run([sys.executable, "-m", "compileall", "-q", source / "pcsx"], check=True)
        environment = {name: text for name, text in os.environ.items() if "PYTHON" not in name}
        environment |= dict.fromkeys(("HOME", "TMPDIR", "XDG_RUNTIME_DIR"), str(home))
        self._environment = environment | {"PYTHONPATH": str(source)}
        self.run("demo", "--keep")
        place = Path(json.loads(next(home.rglob("demo.json")).read_text())["place"])
        self._environment["PCSX_SOCKET"] = str(next(place.glob("n1/**/pcsx.sock")))

    def run(self, *words: str) -> None:
        """Run `pcsx WORDS`, which must succeed."""
        subprocess.run(
            [sys.executable, "-m", "pcsx", *words],
            cwd=self._source,
            check=True,
            env=self._environment,
            stdout=subprocess.DEVNULL,
        )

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


def compare_status(demos: dict[str, Demo], what: str) -> None:
    """Print the medians of `pcsx status`. The versions take turns."""
    figures = {name: Figure() for name in demos}
    before = {name: demo.seconds() for name, demo in demos.items()}
    for _ in range(STATUS_RUNS):
        for name, demo in demos.items():
            figures[name].take(lambda demo=demo: demo.run("status"))
    for name, figure in figures.items():
        daemons_s = (demos[name].seconds() - before[name]) / STATUS_RUNS
        print(
            f"{name}: status of {what} takes {median(figure.wall):.3f} s; processor time "
            f"{median(figure.cpu):.3f} s in the command, {daemons_s:.3f} s in the daemons"
        )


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
        compare_status(demos, "the demo")
        lines = (f"primitive r{number} ocf:pcsx:dummy\n" for number in range(RESOURCES))
        (file := place / "many.crm").write_text("".join(lines))
        for demo in demos.values():
            demo.run("configure", "load", "update", str(file), "--wait=120")
        time.sleep(5)
        compare_status(demos, f"{RESOURCES} more resources")
    finally:
        while processes := naming(place):
            for process in processes:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(process.name), signal.SIGTERM)
            time.sleep(1)
        shutil.rmtree(place)


if __name__ == "__main__":
    main(sys.argv[1] if len(sys.argv) > 1 else RELEASED, float((sys.argv[2:] or ["60"])[0]))
