"""Downtime on a bad day: `python -m tests.bench.bad_days [CASE...]`.

Needs root, and takes under 10 minutes. Three nodes in namespaces run a virtual IP that a client
pings every 10 ms. In each case the address is deleted (a crash) five times, and then its node loses
power once. Each case has a new cluster, or the node would be excluded for flapping. The cases are
`quiet`, `saturated`, `many` (500 other resources), and the name of each operation that can hang in
an unrelated resource. In `fault`, the address cannot start on any node for 6 s. The exit status is
1 if a goal is missed.
"""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path
from statistics import mean
from typing import Final

from tabulate import tabulate

from tests.bench.saturation import saturated
from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, Machine, until
from tests.live.node_loss import lose

AGENT: Final = Path(__file__).with_name("slow_agent.sh")
HANGING: Final = (
    "start",
    "stop",
    "promote",
    "demote",
    "notify",
    "probe",
    "monitor",
    "migrate_to",
)
CASES: Final = ("quiet", *HANGING, "fault", "saturated", "many")
CRASHES: Final = 5
MONITOR_S: Final = 0.5
RATIO_MAX: Final = 1.5
FAULT_S: Final = 6
BACK_MAX_S: Final = 10


class BadDays:
    """A cluster whose virtual IP prefers `home`, which is not the DC and runs nothing slow."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.made = Cluster(lab)
        self.made.form()
        self.made.fencing()
        self.dc = self.made.dc()
        self._restarted = time.time()
        self.home, self.other = (machine for machine in lab.machines if machine is not self.dc)
        for machine in lab.machines:
            _install_agent(machine)
        ops = " ".join(f"op {task} timeout=600s" for task in HANGING if task not in _MONITORS)
        slow = f"ocf:bench:slow params shared={lab.place} {ops} op monitor timeout=600s interval=0"
        self.load(f"""
primitive vip ocf:heartbeat:IPaddr2 params ip={SERVICE} cidr_netmask=24 \\
  meta migration-threshold=0 op monitor interval={int(MONITOR_S * 1000)}ms timeout=60s
location vip-home vip 1000: {self.home.name}
primitive db {slow} op monitor interval=61s timeout=600s
clone dbs db meta promotable=true notify=true target-role=Stopped
location dbs-away dbs -inf: {self.home.name}
location dbs-primary dbs role=Promoted 100: {self.dc.name}
primitive guest {slow} meta allow-migrate=true
location guest-away guest -inf: {self.home.name}
""")

    def pcsx(self, words: str) -> None:
        self.made.pcsx(words, self.dc)

    def load(self, text: str) -> None:
        """Add the configuration *text*, and wait until it is in effect."""
        (file := self.lab.place / "added.crm").write_text(text)
        self.pcsx(f"configure load update {file}")
        self.pcsx("status wait 300")

    def conditions(self, case: str) -> AbstractContextManager[None]:
        """Return the context in which *case* is measured."""
        if case == "many":
            line = "primitive r{} ocf:bench:slow op monitor interval=300s\n"
            self.load("".join(map(line.format, range(500))))
        if case == "saturated":
            return saturated(self.lab)
        return self._hanging(case) if case in HANGING else nullcontext()

    @contextmanager
    def _hanging(self, task: str) -> Iterator[None]:
        hang = self.lab.place / "hang"
        hanging = self.lab.place / "hanging"
        is_stopping = task in ("stop", "demote")
        self.pcsx(f"resource {'enable' if is_stopping else 'disable'} dbs --force --wait=60")
        hanging.unlink(missing_ok=True)
        hang.write_text(task)
        if task == "probe":
            self.pcsx(f"resource refresh guest node={self.other.name}")
        elif task == "migrate_to":
            self.pcsx(f"resource ban guest {self.made.where('guest')[0]} --force")
        else:
            self.pcsx(f"resource {'disable' if is_stopping else 'enable'} dbs --force")
        until(hanging.exists, 60, f"a hanging {task}")
        try:
            yield
        finally:
            hang.unlink()

    def crash(self, run: int) -> float:
        """Delete the address; return the downtime.

        The runs divide the monitor's interval, which has begun with the last restart.
        """
        probe = self.lab.probe(SERVICE)
        time.sleep(max(0, self._restarted + 1.5 + MONITOR_S * run / CRASHES - time.time()))
        struck = time.time()
        self.home.run(f"ip addr del {SERVICE}/24 dev eth0")
        until(lambda: self.home.holds(SERVICE), 60, "the restart", 0.01)
        self._restarted = time.time()
        time.sleep(0.3)
        return probe.stop().outage_s(struck)

    def measure(self, case: str) -> tuple[float, float]:
        """Return the downtime after a crash and after the loss of the node."""
        with self.conditions(case):
            self._restarted = time.time()
            self.crash(0)
            crash_s = mean(map(self.crash, range(CRASHES)))
            return crash_s, lose(self.made, Machine.power_off).away_s

    def fault(self) -> float:
        """Add an address on a network that then fails; return how soon after that it is back."""
        address = "10.79.1.200"

        def on_all(command: str) -> None:
            for machine in self.lab.machines:
                machine.run(command.format(number=machine.number))

        on_all("ip link add client type veth peer name switch")
        repair = "ip link set switch up; ip link set client up; ip addr add 10.79.1.{number}/24 "
        on_all(repair + "dev client")
        self.load(
            f"primitive client-ip ocf:heartbeat:IPaddr2 params ip={address} cidr_netmask=24 "
            "op monitor interval=1s\n"
        )
        on_all("ip addr flush dev client; ip link set client down")
        time.sleep(FAULT_S)
        on_all(repair + "dev client")
        ended = time.time()
        until(lambda: any(m.holds(address) for m in self.lab.machines), 120, "the retry", 0.05)
        return time.time() - ended


_MONITORS: Final = ("probe", "monitor")


def _install_agent(machine: Machine) -> None:
    """Install the agent in an overlay that only *machine* sees, until it loses power."""
    root = "/usr/lib/ocf/resource.d"
    machine.run(
        f"mkdir -p /run/agents/bench && cp {AGENT} /run/agents/bench/slow && "
        f"mount -t overlay overlay -o lowerdir=/run/agents:{root} {root}"
    )


def main(names: list[str]) -> int:
    """Measure and print; return the exit status."""
    if os.geteuid() != 0:
        sys.exit("downtime is measured on real nodes, which needs root")
    if not set(names) <= set(CASES):
        sys.exit(f"the cases are: {' '.join(CASES)}")
    measured: dict[str, tuple[float, float]] = {}
    back_s = None
    for case in (case for case in CASES if case in ("quiet", *(names or CASES))):
        with Lab(3) as lab:
            days = BadDays(lab)
            if case == "fault":
                back_s = days.fault()
            else:
                measured[case] = crash_s, loss_s = days.measure(case)
                print(f"  {case}: crash {crash_s:.2f} s, loss {loss_s:.2f} s", flush=True)
    rows = []
    is_met = back_s is None or back_s <= BACK_MAX_S
    for case, times_s in measured.items():
        ratios = [took / quiet for took, quiet in zip(times_s, measured["quiet"], strict=True)]
        is_met &= max(ratios) <= RATIO_MAX
        name = f"hanging {case}" if case in HANGING else case
        verdict = "met" if max(ratios) <= RATIO_MAX else "MISSED"
        rows.append([name, times_s[0], ratios[0], times_s[1], ratios[1], verdict])
    headers = ["case", "crash, s", "ratio", "node loss, s", "ratio", f"at most {RATIO_MAX}"]
    print(f"\n{tabulate(rows, headers, floatfmt='.2f')}")
    if back_s is not None:
        print(f"\nback {back_s:.2f} s after a fault of {FAULT_S} s; the goal is {BACK_MAX_S} s")
    return int(not is_met)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
