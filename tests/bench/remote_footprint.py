"""What real remote nodes cost: `python -m tests.bench.remote_footprint [--remotes N] [--nodes N]`.

Daemons on loopback addresses, without root: a cluster, and machines that become its remote nodes.
What the cluster nodes cost is measured before and after, so that the difference is the price of the
remote nodes. Messages are those that TCP has sent with data.
"""

import argparse
import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tabulate import tabulate

from pcsx.agents.bundled.fence_pcsx_demo import processes
from pcsx.cib.document import Cib
from pcsx.client import Client
from pcsx.errors import PcsxError
from pcsx.protocol import GetCib
from pcsx.shell.demo.nodes import DemoNode
from pcsx.shell.output.running import read_now
from tests.live.lab import until
from tests.loopback.conftest import Daemons

AT_ONCE = 5
"""So many daemons start at the same time: more would only wait for each other."""


@dataclass(frozen=True, slots=True)
class Used:
    """What some daemons have used so far: processor, messages and bytes; and their memory now."""

    cpu_s: float
    messages: int
    sent: int
    pss_kb: int


def used(nodes: Sequence[DemoNode], remotes: Sequence[DemoNode]) -> Used:
    """Return what the daemons of *nodes* have used; messages are those to or from *remotes*."""
    ticks = memory = messages = sent = 0
    for node in nodes:
        for pid in processes([("run", str(node.run_dir))]):
            with contextlib.suppress(OSError):
                fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
                ticks += sum(map(int, fields[11:15]))
                text = Path(f"/proc/{pid}/smaps_rollup").read_text()
                memory += int(text.partition("\nPss:")[2].split()[0])
    far = {node.address for node in remotes}
    sockets = subprocess.run(["ss", "-tinHO"], capture_output=True, text=True, check=True).stdout
    for line in sockets.splitlines():
        here, there = (word.rpartition(":")[0] for word in line.split()[3:5])
        if (here if nodes == remotes else there) in far:
            messages += sum(map(int, re.findall(r"data_segs_out:(\d+)", line)))
            sent += sum(map(int, re.findall(r"bytes_sent:(\d+)", line)))
    return Used(ticks / os.sysconf("SC_CLK_TCK"), messages, sent, memory)


def row(
    what: str, nodes: Sequence[DemoNode], remotes: Sequence[DemoNode], seconds: float
) -> list[object]:
    """Return what each of *nodes* uses while nothing happens for *seconds*."""
    before = used(nodes, remotes)
    began = time.monotonic()
    time.sleep(seconds)
    after = used(nodes, remotes)
    took_s = time.monotonic() - began
    count = len(nodes)
    return [
        what,
        f"{(after.cpu_s - before.cpu_s) / took_s / count:.2%}",
        f"{after.pss_kb / 1024 / count:.1f}",
        f"{(after.messages - before.messages) / took_s / count:.1f}",
        f"{(after.sent - before.sent) / took_s / count:.0f}",
    ]


def cib_at(socket: str) -> Cib | None:
    """Return the configuration and status that the daemon at *socket* has, if it answers."""
    try:
        with Client(socket, timeout_s=30) as client:
            return Cib.from_bytes(client.call(GetCib())["cib"].encode())
    except PcsxError:
        return None


def online(cib: Cib | None) -> list[str]:
    """Return the nodes of every kind that are online, by the status section of *cib*."""
    return [node.name for node in read_now(cib).nodes if node.online] if cib is not None else []


def main(words: Sequence[str] | None = None) -> None:
    """Found a cluster, add the remote nodes, and print what each costs."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--remotes", type=int, default=50)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=30, help="how long each is watched")
    given = parser.parse_args(words)
    daemons = Daemons(given.nodes + given.remotes)
    members = daemons.nodes.nodes[: given.nodes]
    remotes = daemons.nodes.nodes[given.nodes :]
    try:
        daemons.start(*(node.name for node in members))
        names = [node.name for node in members]
        ran = daemons.run("n1", "cluster", "setup", "web", *daemons.words(*names))
        assert ran.returncode == 0, ran.stderr
        daemons.until_online("n1", given.nodes)
        switches = f"state_dir={daemons.nodes.switches}"
        ran = daemons.run("n1", "stonith", "create", "power", "fence_pcsx_demo", switches)
        assert ran.returncode == 0, ran.stderr
        time.sleep(5)
        rows = [row("cluster node, alone", members, remotes, given.seconds)]
        for first in range(0, given.remotes, AT_ONCE):
            daemons.start(*(node.name for node in remotes[first : first + AT_ONCE]))
        began = time.monotonic()
        for node in remotes:
            ran = daemons.run("n1", "cluster", "node", "add-remote", node.name, node.address)
            assert ran.returncode == 0, ran.stderr
        every = given.nodes + given.remotes
        until(
            lambda: len(online(cib_at(daemons["n1"].socket))) == every, 120, "all are online", 0.2
        )
        added_s = time.monotonic() - began
        time.sleep(10)
        rows.append(
            row(f"cluster node, with {given.remotes} remote nodes", members, remotes, given.seconds)
        )
        rows.append(row("remote node", remotes, remotes, given.seconds))
    finally:
        daemons.nodes.clear()
    head = ("each", "processor", "memory, MB", "messages/s", "bytes/s")
    print(tabulate(rows, head, disable_numparse=True))
    print(f"\n{given.remotes} remote nodes were added, one by one, in {added_s:.0f} s.")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended"))  # no daemon is left behind
    main()
