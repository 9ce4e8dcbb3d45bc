"""A job that is due every ten seconds, through ten minutes of moves, drains and power cuts.

The job writes its own log, which outlives its machine's power. That is compared with the runs that
the cluster has reported as missed or cut short.
"""

import random
import time
from contextlib import suppress
from itertools import pairwise
from typing import NamedTuple

import pytest

from tests.live.cluster import Cluster
from tests.live.lab import Lab, until
from tests.live.routed import RoutedLab

pytestmark = pytest.mark.live

DURATION_S = 600
INTERVAL_S = 10
JOB = b"""#!/bin/sh
id=$(date +%s.%N)
steps=12
[ $((${id%.*} / 10 % 9)) != 0 ] || steps=48  # this one outlasts its interval
for step in $(seq $steps); do
    echo "$id $(date +%s.%N) working" >> /rig/job.log
    sleep 0.25
done
echo "$id $(date +%s.%N) done" >> /rig/job.log
"""


class LoggedRun(NamedTuple):
    began_s: float
    last_seen_s: float
    is_done: bool
    node: str


def read_logged_runs(lab: Lab) -> list[LoggedRun]:
    runs = {}
    for machine in lab.machines:
        with suppress(FileNotFoundError):
            for line in (machine.place / "share/job.log").read_text().splitlines():
                id, seen, state = line.split()
                runs[id] = LoggedRun(float(id), float(seen), state == "done", machine.name)
    return sorted(runs.values())


def find_due_time(run: LoggedRun, missed: list[int]) -> int:
    """Return when *run* was due. On a busy machine, it may begin just after the next due time."""
    due_s = int(run.began_s) // INTERVAL_S * INTERVAL_S
    return due_s - INTERVAL_S if due_s in missed else due_s


class Administrator:
    """Disturbs the job, and collects what the cluster reports about it."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.reported: dict[str, dict] = {}
        self.record: dict = {}

    def read_record(self) -> dict:
        records = self.cluster.raw_status().get("cluster", {}).get("job_records", {})
        self.record = records.get("tick-server", self.record)
        for run in self.record.get("runs", ()):
            if run["result"] != "running":
                self.reported[run["id"]] = run
        return self.record

    def wait_for_run(self, result: str) -> str:
        """Wait until a new run has *result*, and return its node."""
        since_s = time.time()

        def find_node() -> str:
            runs = self.read_record().get("runs", ())
            new = (run for run in runs if run["started_s"] >= since_s and run["result"] == result)
            return next((run["node"] for run in new), "")

        until(find_node, 180, f"a run that is {result}", 0.5)
        return self.record["node"]

    def move(self, node: str) -> None:
        target = random.choice([m.name for m in self.cluster.lab.machines if m.name != node])
        self.cluster.pcsx(f"resource move tick {target} --wait=100", check=False)

    def drain(self, node: str) -> None:
        self.cluster.pcsx(f"node drain {node} --wait=100", check=False)
        self.cluster.pcsx(f"node unstandby {node}")

    def cut_power(self, node: str) -> None:
        machine = self.cluster.lab[node]
        machine.power_off()
        until(lambda: self.read_record().get("node") != node, 120, "the job fails over", 0.5)

        # The lab's fence device leaves a machine off.
        machine.power_on()
        self.cluster.start(machine)
        self.cluster.wait_online(3, 180)

    def cut_all_power(self, _node: str) -> None:
        for machine in self.cluster.lab.machines:
            machine.power_off()
        time.sleep(INTERVAL_S)
        for machine in self.cluster.lab.machines:
            machine.power_on()
            self.cluster.start(machine)
        self.cluster.wait_online(3, 180)


def test_no_run_overlaps_or_repeats_and_each_missed_one_is_reported():
    with RoutedLab(3) as lab:
        for machine in lab.machines:
            machine.put("/opt/tick", JOB, 0o755)
        cluster = Cluster(lab)
        cluster.form("vm")
        cluster.fencing()
        cluster.pcsx("recipe app tick command=/opt/tick schedule=*:*:0/10 --wait")

        admin = Administrator(cluster)
        faults = [admin.move, admin.cut_power, admin.drain, admin.move, admin.cut_all_power]
        end_s = time.time() + DURATION_S
        fault_count = 0
        while time.time() < end_s:
            node = admin.wait_for_run("running")
            time.sleep(random.choice([1, 1, 8]))  # during a run, or just before the next
            faults[fault_count % len(faults)](node)
            fault_count += 1

        admin.wait_for_run("succeeded")
        cluster.pcsx("resource disable tick --wait=100")
        settled_s = admin.read_record()["settled_s"]
        logged = read_logged_runs(lab)

    for earlier, later in pairwise(logged):
        assert earlier.last_seen_s < later.began_s, "overlap"

    reported = list(admin.reported.values())
    missed = [
        due_s
        for run in reported
        if run["result"] == "missed"
        for due_s in range(run["due_s"], run["last_due_s"] + 1, INTERVAL_S)
    ]
    cut_short = {run["due_s"] for run in reported if run["result"] == "interrupted"}
    began = [find_due_time(run, missed) for run in logged]
    print(
        f"{fault_count} faults, {len(logged)} runs on {len({run.node for run in logged})} nodes, "
        f"{len(missed)} missed, {len(cut_short)} cut short"
    )

    assert len(set(began)) == len(began), "a run was repeated"
    assert len(set(missed)) == len(missed) and not set(missed) & set(began)
    for due_s in range(began[0], settled_s + 1, INTERVAL_S):
        assert due_s in began or due_s in missed or due_s in cut_short, f"{due_s} is not reported"
    for due_s, run in zip(began, logged, strict=True):
        assert run.is_done or due_s in cut_short, f"{run} is not reported as cut short"
    assert sum(earlier.node != later.node for earlier, later in pairwise(logged)) >= fault_count / 2
    assert missed and cut_short and len(logged) > DURATION_S / INTERVAL_S / 4
