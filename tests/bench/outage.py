"""Outages with slow fence devices, beside Pacemaker: `python -m tests.bench.outage [CASE...]`.

Needs root, and 2 to 4 minutes for each case. Three nodes in namespaces run an address that is asked
each 10 ms from outside. Their fence devices take seconds for each request, as a BMC does. Both
clusters use the same agent, `fence_bmc.py`. A case that is named several times gets the median.

`--cipher-suites [CASE]` compares the two cipher suites instead.
"""

import os
import shutil
import sys
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from tests.bench.figures import Row, compared
from tests.bench.peers import absent
from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, until
from tests.peers import bench, pacemaker

AGENT: Final = Path(__file__).with_name("fence_bmc.py")
WELL_S: Final = 60
"""By then the cluster has asked all devices about all nodes."""
LIMIT_S: Final = 240


@dataclass(frozen=True, slots=True)
class Case:
    """A loss: *hangs* keeps the machine's power on. *dies*: its first device is lost with it."""

    text: str
    ratio: float
    """Our outage, as a share of Pacemaker's, is to be at most this."""
    call_s: float = 2
    hangs: bool = False
    dies: bool = False


CASES: Final = {
    "power": Case("power lost, BMC alive", 0.35),
    "hang": Case("kernel hangs, BMC alive", 0.5, hangs=True),
    "dead": Case("first device dead, second level works", 0.25, dies=True),
    "vm": Case("virtual machine ended by its hypervisor", 0.35, call_s=0.3),
}


def main(names: list[str]) -> None:
    """Measure and print."""
    if os.geteuid() != 0:
        sys.exit("outages are measured on real nodes, which needs root")
    if names[:1] == ["--cipher-suites"]:
        _compare_suites(CASES[names[1] if names[1:] else "power"])
        return
    reason = absent()
    rows: list[Row] = []
    for name, runs in Counter(names or list(CASES)).items():
        case = CASES[name]
        ours = []
        theirs = []
        for _ in range(runs):
            ours.append(_ours(case))
            print(f"  pcsx: {case.text}: {ours[-1]:.2f} s", flush=True)
            theirs += [] if reason else [_theirs(case)]
        rows.append((case.text, ours, "Pacemaker, default", theirs, case.ratio))
    print("\nSeconds without the address:\n")
    print(compared(rows))
    if reason:
        print(f"\nthe peers are left out: {reason}")


def _compare_suites(case: Case) -> None:
    outages = {suite: _ours(case, suite) for suite in ("default", "fips")}
    for suite, outage_s in outages.items():
        print(f"{case.text}, cipher suite {suite}: {outage_s:.2f} s")
    print(f"fips / default: {outages['fips'] / outages['default']:.2f}")


def _ours(case: Case, cipher: str = "") -> float:
    with Lab(3) as lab:
        shutil.copy(AGENT, _directory(lab.agents) / "fence_bmc")
        cluster = Cluster(lab)
        dies = lab.place / "dies"
        cluster.form(cipher=cipher)
        hosts = " ".join(machine.name for machine in lab.machines)
        options = f'sockets={lab.place}/power call={case.call_s} pcmk_host_list="{hosts}"'
        cluster.pcsx(f"stonith create bmc fence_bmc {options} dies={dies}")
        if case.dies:
            cluster.pcsx(f"stonith create pdu fence_bmc {options}")
            for machine in lab.machines:
                cluster.pcsx(f"stonith level add 1 {machine.name} bmc")
                cluster.pcsx(f"stonith level add 2 {machine.name} pdu")
        cluster.pcsx(
            f"resource create vip ocf:heartbeat:IPaddr2 ip={SERVICE} cidr_netmask=24 nic=eth0 "
            "op monitor interval=10s --wait=60"
        )
        dc = cluster.dc()
        if cluster.holder() is dc:  # of a lost leader the cluster waits for its promises
            other = next(machine for machine in lab.machines if machine is not dc)
            cluster.pcsx(f"resource move vip {other.name} --wait=30")
        cluster.settle()
        time.sleep(WELL_S)
        victim = cluster.holder()
        probe = lab.probe(SERVICE)
        time.sleep(1)
        if case.dies:
            dies.touch()
        struck = victim.cut_link() if case.hangs else victim.power_off()
        others = [machine for machine in lab.machines if machine is not victim]
        until(lambda: any(each.holds(SERVICE) for each in others), LIMIT_S, "the takeover", 0.01)
        time.sleep(2)
        return float(probe.stop().outage_s(struck))


def _theirs(case: Case) -> float:
    boot = pacemaker.BOOT
    lab = bench.Lab(3, bench.LAB_NAME).__enter__()
    try:
        agents = _directory(Path(lab.dir) / "agents")
        shutil.copy(AGENT, agents / "fence_bmc")
        pacemaker.BOOT = boot.replace("lowerdir=", f"lowerdir={agents}:")
        peer = bench.Peer(lab)
        peer.power_on()
        peer.start()
        peer.wait_formed()
        peer.basics()
        _replace_device(peer, case, f"{lab.dir}/dies")
        victim = bench.place(peer, "other")
        probe = lab.probe("10.77.0.200")
        time.sleep(3)
        if case.dies:
            Path(lab.dir, "dies").touch()
        struck = victim.link(False) if case.hangs else victim.power_off()
        others = [node for node in lab.nodes if node is not victim]
        state = bench.DUM.format("dum")
        bench.wait_for(
            lambda: any(node.alive and os.path.exists(node.path(state)) for node in others),
            LIMIT_S,
            0.01,
            "takeover",
        )
        time.sleep(2)
        found = [outage for outage in bench.Probe.outages(probe.stop()) if outage[1] > struck]
        took_s = float(found[-1][1] - struck)
        print(f"  Pacemaker: {case.text}: {took_s:.2f} s", flush=True)
        return took_s
    finally:
        pacemaker.BOOT = boot
        lab.__exit__()


def _replace_device(peer: Any, case: Case, dies: str) -> None:
    """Have *peer* fence with the agent of this benchmark."""
    hosts = " ".join(node.name for node in peer.nodes)

    def device(name: str, **more: str) -> str:
        values = {
            "sockets": f"{peer.lab.dir}/power.sock",
            "call": f"{case.call_s}",
            "pcmk_host_list": hosts,
            **more,
        }
        pairs = "".join(
            f'<nvpair id="{name}-{key}" name="{key}" value="{value}"/>'
            for key, value in values.items()
        )
        return (
            f'<primitive id="{name}" class="stonith" type="fence_bmc">'
            f'<instance_attributes id="{name}-a">{pairs}</instance_attributes></primitive>'
        )

    peer.live().sh(["cibadmin", "--delete", "--xml-text", '<primitive id="fence"/>'])
    devices = device("bmc", dies=dies) + (device("pdu") if case.dies else "")
    peer.cib(f"<resources>{devices}</resources>", "resources")
    if case.dies:
        levels = "".join(
            f'<fencing-level id="{node.name}-{index}" target="{node.name}" index="{index}" '
            f'devices="{name}"/>'
            for node in peer.nodes
            for index, name in ((1, "bmc"), (2, "pdu"))
        )
        topology = f"<fencing-topology>{levels}</fencing-topology>"
        peer.live().sh(["cibadmin", "--create", "-o", "configuration", "--xml-text", topology])
    peer.settled()


def _directory(path: Path) -> Path:
    path.mkdir(exist_ok=True)
    return path


if __name__ == "__main__":
    main(sys.argv[1:])
