"""`make qualify` goes on after a failure, resumes, says what was repeated, and leaves nothing."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests import results
from tests.qualify import Step, summary
from tests.waiting import until

ROOT = Path(__file__).parents[1]
RUN = """#!/bin/sh
[ "$1" != --list ] || exec echo breaks litters hangs
echo "$2" >>"$MARKS/calls"
case $2 in
breaks) test -e "$MARKS/repaired" ;;
litters) ip netns add qualify-test && setsid -f flock "$MARKS/lock" sleep 600 ;;
hangs) trap exit INT; while [ ! -e "$MARKS/repaired" ]; do sleep 0.1; done ;;
esac
"""


def test_the_summary_names_each_failed_repeated_and_skipped_test(tmp_path: Path):
    live, storm, later = (Step(tmp_path, name) for name in ("live", "storm", "later"))
    for attempt in (
        ("", "a.py::late", "failed", 60),
        ("", "a.py::late", "passed", 30),
        ("16", "b.py::wrong", "failed", 1),
        ("17", "b.py::wrong", "passed", 1),
        ("", "c.py::tape", "skipped", 0, "needs a tape drive"),
    ):
        results.append(live.record, results.Attempt(*attempt))
    live.run(["/bin/sh", "-c", 'echo "skipped: 18: no package" >"$PCSX_TEST_SUMMARY"; false'], {})
    storm.run(["/bin/false"], {})
    storm.run(["/bin/true"], {})
    parts = [part.splitlines() for part in summary("abc", [live, storm, later]).split("\n\n")]
    assert [line.split()[1] for line in parts[1]] == ["FAILED", "passed", "not"]
    assert parts[2:5] == [
        ["Failed:", "  live: b.py::wrong (16)"],
        ["Repeated:", "  live: a.py::late", "  storm: the step has failed in an earlier run"],
        ["Skipped:", "  live: 1 tests: needs a tape drive", "  live: 18: no package"],
    ]
    assert parts[-1] == ["1 of 3 steps passed.", "2 passed, 1 failed, 1 skipped"]


@pytest.mark.live
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_a_run_goes_on_after_a_failure_and_resumes_after_an_interruption(tmp_path: Path):
    project = tmp_path / "project"
    calls = tmp_path / "calls"
    (project / ".ci").mkdir(parents=True)
    (project / ".ci/run").write_text(RUN)
    (project / ".ci/run").chmod(0o755)
    commit = "git init -q && git add . && git -c user.name=a -c user.email=a@b commit -qm first"
    subprocess.run(commit, shell=True, cwd=project, check=True)

    def start() -> subprocess.Popen[str]:
        return subprocess.Popen(
            [sys.executable, "-m", "tests.qualify", f"--results={tmp_path}/results"],
            cwd=project,
            env=os.environ | {"MARKS": str(tmp_path), "PYTHONPATH": str(ROOT)},
            stdout=subprocess.PIPE,
            text=True,
        )

    first = start()
    until(lambda: calls.exists() and "hangs" in calls.read_text(), 120, "the last step")
    until(lambda: any(tmp_path.glob("results/*/litters.runs")), 120, "the other steps, beside it")
    first.send_signal(signal.SIGTERM)
    assert "1 of 3 steps passed" in first.communicate(timeout=120)[0]
    assert first.returncode == 1
    assert subprocess.run(["flock", "--nonblock", tmp_path / "lock", "true"]).returncode == 0
    assert not Path("/run/netns/qualify-test").exists()

    (tmp_path / "repaired").touch()
    second = start()
    assert "breaks: the step has failed in an earlier run" in second.communicate(timeout=120)[0]
    assert second.returncode == 0
    assert sorted(calls.read_text().split()) == ["breaks", "breaks", "hangs", "hangs", "litters"]
