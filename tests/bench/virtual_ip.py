"""A virtual IP's downtime beside keepalived: `python -m tests.bench.virtual_ip [RUNS]`.

Needs root and Debian's keepalived. Three nodes run an address that is pinged every 10 ms from
outside. The fence device responds at once, and keepalived does not fence. The *standard* profile is
compared with keepalived's defaults, and *fast* with VRRPv3 at 100 ms.

`--beside 0.5.0` compares with that release instead. A power failure's downtime varies by a whole
heartbeat interval, which would hide a small difference. The power is therefore cut just after a
heartbeat, which is the worst case.

`--saturated MINUTES` checks instead that *fast* suspects no healthy node on overloaded machines.
"""

import argparse
import compileall
import os
import sys
import time
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from tests.bench.figures import Row, compared, median
from tests.bench.saturation import saturated
from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, Machine, until
from tests.live.node_loss import come_back, lose
from tests.released.tree import COMMITS, compiled_release

POWER: Final = "power failure"
POWER_DC: Final = "power failure of the leader"
SWITCHOVER: Final = "switchover"
SETTINGS: Final = {"standard": (2, 1.0, 1.0), "fast": (3, 0.1, 2.5)}
"""By profile: VRRP's version and interval (s), and the largest ratio after a power failure."""
REBOOT_S: Final = 15
"""The reboot of a machine that had no power ends only after this time, and the next one waits."""
REST_S: Final = 2
"""Time for the background work that follows a change."""
KEEPALIVED_CONF: Final = """vrrp_instance address {{
    version {version}
    advert_int {interval_s:g}
    state BACKUP
    nopreempt
    interface eth0
    virtual_router_id 7
    priority {priority}
    virtual_ipaddress {{
        {address}/24
    }}
}}
"""
type Times = dict[str, list[float]]


def _holders(lab: Lab) -> list[Machine]:
    return [machine for machine in lab.machines if machine.holds(SERVICE)]


def downtime_s(lab: Lab, act: Callable[[Machine], object]) -> float:
    """Return for how long the address is unreachable after *act* on the machine that has it."""
    (holder,) = _holders(lab)
    probe = lab.probe(SERVICE)
    time.sleep(1)
    began = time.time()
    act(holder)
    until(lambda: set(_holders(lab)) - {holder}, 60, "the takeover", 0.01)
    time.sleep(2)
    return probe.stop().outage_s(began)


def measure_keepalived(version: int, interval_s: float, runs: int, nodes: int = 3) -> Times:
    """Return keepalived's downtimes after a power failure and a switchover."""

    def start(machine: Machine) -> None:
        machine.power_on()
        text = KEEPALIVED_CONF.format(
            version=version, interval_s=interval_s, priority=103 - machine.number, address=SERVICE
        )
        machine.put("/etc/pcsx/keepalived.conf", text.encode())
        options = "-n -l -P -f /etc/pcsx/keepalived.conf -p /run/k.pid -r /run/vrrp.pid"
        machine.spawn(f"keepalived {options}", "keepalived.log")

    def stop(machine: Machine) -> None:
        machine.run("kill $(cat /run/k.pid)")

    times: Times = defaultdict(list)
    with Lab(nodes) as lab:
        for machine in lab.machines:
            start(machine)
        for what, act in [(POWER, Machine.power_off), (SWITCHOVER, stop)] * runs:
            time.sleep(2 + 4 * interval_s)  # until a newcomer has heard the master
            (holder,) = _holders(lab)
            times[what].append(downtime_s(lab, act))
            start(holder)
    return times


def _form(lab: Lab, profile: str) -> Cluster:
    cluster = Cluster(lab)
    cluster.form(profile)
    cluster.fencing()
    cluster.pcsx(
        f"resource create vip ocf:heartbeat:IPaddr2 ip={SERVICE} cidr_netmask=24 nic=eth0 "
        "op monitor interval=10s --wait=60"
    )
    return cluster


def _move_from(cluster: Cluster, *avoided: Machine) -> None:
    target = next(machine for machine in cluster.lab.machines if machine not in avoided)
    if cluster.holder() is not target:
        cluster.pcsx(f"resource move vip {target.name} --wait=60")


def _prepare_victim(cluster: Cluster, failure: str) -> Machine:
    """Move the address to the leader or away from it, as *failure* needs; return its machine."""
    dc = cluster.dc()
    _move_from(cluster, *([dc] if failure == POWER else set(cluster.lab.machines) - {dc}))
    cluster.settle()
    return cluster.holder()


def _pcsx(profile: str, runs: int) -> Times:
    times: Times = defaultdict(list)
    with Lab(3) as lab:
        cluster = _form(lab, profile)
        for what in (POWER, POWER_DC) * runs:
            victim = _prepare_victim(cluster, what)
            loss = lose(cluster, Machine.power_off)
            times[what].append(loss.away_s)
            times[f"{what}: until fencing"].append(loss.asked_s)
            come_back(cluster, victim)
            time.sleep(REBOOT_S)
        times[SWITCHOVER] = [downtime_s(lab, partial(_move_from, cluster)) for _ in range(runs)]
    return times


def compare(profiles: list[str], runs: int) -> None:
    """Measure both products, and print the downtimes."""
    rows: list[Row] = []
    for profile in profiles:
        version, interval_s, goal = SETTINGS[profile]
        ours = _pcsx(profile, runs)
        theirs = measure_keepalived(version, interval_s, runs)
        peer = f"keepalived, VRRPv{version} at {interval_s:g} s"
        for what in (POWER, POWER_DC):
            rows.append((f"{profile}: {what}", ours[what], peer, theirs[POWER], goal))
            until_s = median(ours[f"{what}: until fencing"])
            print(f"{profile}: {what}: the device is asked after {until_s:.2f} s", flush=True)
        rows.append((f"{profile}: {SWITCHOVER}", ours[SWITCHOVER], peer, theirs[SWITCHOVER], 0))
    print(f"\nSeconds without the address:\n\n{compared(rows)}")


def _count_sent_datagrams(machine: Machine) -> int:
    lines = Path(f"/proc/{machine.init}/net/snmp").read_text().splitlines()
    names, values = (line.split() for line in lines if line.startswith("Udp:"))
    return int(values[names.index("OutDatagrams")])


def _power_off_after_heartbeat(machine: Machine) -> float:
    sent = _count_sent_datagrams(machine)
    until(lambda: _count_sent_datagrams(machine) > sent, 5, "a heartbeat", 0.001)
    time.sleep(0.003)  # for the heartbeats to the other nodes
    return machine.power_off()


def _measure_new_cluster(profile: str, failure: str, tree: Path | None, times: Times) -> None:
    """Add a switchover and a *failure* to *times*, with the sources in *tree* or with ours."""
    # Each failure gets a new cluster, because a node that keeps failing is held down.
    with Lab(3) as lab:
        if tree:
            lab.environment["PYTHONPATH"] = str(tree)
        cluster = _form(lab, profile)
        time.sleep(REST_S)
        times[SWITCHOVER].append(downtime_s(lab, partial(_move_from, cluster)))
        victim = _prepare_victim(cluster, failure)
        dc = cluster.dc()
        # The election is random. It must not decide whether the fence device has to move too.
        survivor = next(machine for machine in (dc, *lab.machines) if machine is not victim)
        cluster.pcsx(f"constraint location power prefers {survivor.name} --wait=60")
        time.sleep(REST_S)
        times[failure].append(lose(cluster, _power_off_after_heartbeat).away_s)


def compare_with_release(version: str, profiles: list[str], runs: int) -> None:
    """Measure this checkout and the release *version* in turns, and print the downtimes."""
    rows: list[Row] = []
    compileall.compile_dir(Path(__file__).parents[2] / "pcsx", quiet=1)
    with compiled_release(version) as tree:
        for profile in profiles:
            ours: Times = defaultdict(list)
            theirs: Times = defaultdict(list)
            for failure in (POWER, POWER_DC) * runs:
                _measure_new_cluster(profile, failure, None, ours)
                _measure_new_cluster(profile, failure, tree, theirs)
                latest = f"{ours[failure][-1]:.3f} s, {version}: {theirs[failure][-1]:.3f} s"
                print(f"{profile}: {failure}: {latest}", flush=True)
            for what in (POWER, POWER_DC, SWITCHOVER):
                rows.append((f"{profile}: {what}", ours[what], version, theirs[what], 0))
    print(f"\nSeconds without the address:\n\n{compared(rows)}")


def endure(minutes: float) -> None:
    """Saturate a cluster with the *fast* profile while its configuration keeps changing."""
    with Lab(3) as lab:
        cluster = _form(lab, "fast")
        holder = cluster.holder()
        dc = cluster.dc()
        changes = 0
        slowest_s = 0.0
        began = time.monotonic()
        with saturated(lab):
            while time.monotonic() < began + 60 * minutes:
                asked = time.monotonic()
                cluster.pcsx(f"node attribute n1 changes={changes}")
                changes = changes + 1
                slowest_s = max(slowest_s, time.monotonic() - asked)
                assert not lab.asked, f"a healthy node was fenced: {lab.asked}"
                assert len(cluster.online()) == 3, "a healthy node is offline, or no node leads"
                assert (cluster.holder(), cluster.dc()) == (holder, dc), "something has moved"
                time.sleep(2)
        history = cluster.pcsx("history --all").out.splitlines()
        print(*(line for line in history if "node attribute" not in line), sep="\n")
        print(f"No node was fenced in {minutes:g} min, at a load of {os.getloadavg()[1]:.0f}.")
        print(f"The slowest of {changes} changes took {slowest_s:.1f} s.")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m tests.bench.virtual_ip")
    parser.add_argument("runs", type=int, nargs="?", default=3)
    parser.add_argument("--saturated", type=float, metavar="MINUTES")
    parser.add_argument("--beside", choices=COMMITS, help="a release, instead of keepalived")
    parser.add_argument("--profile", choices=SETTINGS, help="only this one")
    given = parser.parse_args()
    profiles = [given.profile] if given.profile else list(SETTINGS)
    if os.geteuid() != 0:
        sys.exit("this benchmark runs real nodes, which needs root")
    if given.saturated:
        endure(given.saturated)
    elif given.beside:
        compare_with_release(given.beside, profiles, given.runs)
    else:
        compare(profiles, given.runs)
