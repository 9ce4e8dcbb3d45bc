"""Where a PostgreSQL switchover spends its time: `python -m tests.bench.switchover_steps [RUNS]`.

Needs root. It runs the switchover of `tests.bench.postgresql`, and prints a timeline of all agent
calls, of blocked connections, and of what PostgreSQL itself needs. Time 0 is the shutdown request.
"""

import contextlib
import re
import sys
import threading
import time
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from tests.bench.postgresql import PLACE, Ours, children_of
from tests.live.lab import Lab, Machine

POLL_S = 0.003
SERVER_STEPS = {
    "shutdown": ("received fast shutdown request", "database system is shut down"),
    "promotion": ("received promote request", "ready to accept connections"),
}
"""The first and the last log message of each step that no cluster manager can avoid."""


class Step(NamedTuple):
    began: float
    ended: float
    node: str
    what: str


def daemons_of(pid: int) -> list[int]:
    """Return the daemon's processes below *pid*."""
    daemons = []
    for child in children_of(pid):
        with contextlib.suppress(OSError):
            if "python" in Path(f"/proc/{child}/comm").read_text():
                daemons += [child, *daemons_of(child)]
    return daemons


def describe_agent(pid: int) -> str:
    """Return the resource and the action of an agent's process; empty for any other."""
    with contextlib.suppress(OSError):
        if " " in (name := Path(f"/proc/{pid}/comm").read_text().strip()):
            return name  # a child of the fork server
        pairs = Path(f"/proc/{pid}/environ").read_text().split("\0")
        variables = dict(pair.partition("=")[::2] for pair in pairs)
        meta = (f"OCF_RESKEY_CRM_meta_{key}" for key in ("name", "notify_type", "notify_operation"))
        return " ".join(filter(None, map(variables.get, ("OCF_RESOURCE_INSTANCE", *meta))))
    return ""


def watch_agents(machines: list[Machine], is_over: threading.Event, steps: list[Step]) -> None:
    """Add each agent call to *steps*. The daemon does not log notifications and monitors."""
    files = [
        (machine.name, file)
        for machine in machines
        for pid in daemons_of(machine.init)
        for file in Path(f"/proc/{pid}/task").glob("*/children")
    ]
    calls: dict[str, Step] = {}
    while not is_over.wait(POLL_S):
        now = time.time()
        for node, file in files:
            with contextlib.suppress(OSError):
                for pid in file.read_text().split():
                    step = calls.get(pid) or Step(now, now, node, "")
                    is_new = now - step.began < 0.1
                    what = step.what or (describe_agent(int(pid)) if is_new else "")
                    calls[pid] = step._replace(ended=now, what=what)
    steps += [step for step in calls.values() if step.what]


def server_step(machine: Machine, name: str) -> Step:
    """Return the last step *name* in the server's log."""
    log = machine.run(f"cat {PLACE}/data.pcsx/log/*.log").out
    stamps = (re.findall(rf"^(\S+ \S+) .*{text}", log, re.M)[-1] for text in SERVER_STEPS[name])
    began, ended = (datetime.fromisoformat(stamp).timestamp() for stamp in stamps)
    return Step(began, ended, machine.name, f"* PostgreSQL's {name}")


class Traced(Ours):
    """The recipe, with a client that records its attempts."""

    attempts: list[Step]

    def ask(self, at: Machine, sql: str) -> str | None:
        began = time.time()
        answer = super().ask(at, sql)
        what = "client: committed" if answer is not None else "client: failed"
        self.attempts.append(Step(began, time.time(), at.name, what))
        return answer

    def print_switchover(self) -> None:
        old = self.primary()
        steps = []
        is_over = threading.Event()
        new = next(machine for machine in self.lab.machines if machine is not old)
        watcher = threading.Thread(target=watch_agents, args=(self.lab.machines, is_over, steps))
        watcher.start()
        try:
            gap_s, cpu_s = self.measure_downtime(new, lambda: self.switch(old, new))
        finally:
            is_over.set()
            watcher.join()
        shutdown = server_step(old, "shutdown")
        promotion = server_step(new, "promotion")
        # Refusals are too many to list. What counts is an attempt whose SYN was lost.
        steps += [step for step in self.attempts if step.ended - step.began > 0.9]
        steps += [shutdown, promotion]
        print("  begin    took (ms)")
        for step in sorted(steps):
            if step.ended > shutdown.began and (offset_s := step.began - shutdown.began) < gap_s:
                took_s = step.ended - step.began
                print(f"{offset_s * 1000:7.0f} {took_s * 1000:7.0f}  {step.node}  {step.what}")
        least_s = sum(step.ended - step.began for step in (shutdown, promotion))
        print(f"no write for {gap_s:.3f} s, of which PostgreSQL needs {least_s:.3f} s")
        print(f"pcsx and its agents have used {cpu_s:.2f} s of CPU time meanwhile\n")


def main() -> None:
    with Lab(3) as lab:
        servers = Traced(lab)
        servers.attempts = []
        servers.begin()
        for _ in range(int(sys.argv[1]) if sys.argv[1:] else 1):
            servers.wait_for_replicas()
            time.sleep(8)  # until the replicas are recorded, and have their scores
            servers.print_switchover()


if __name__ == "__main__":
    main()
