"""The cost of failover readiness after one of many resources was changed, on three daemons.

    python -m tests.bench.readiness [RESOURCES]

The default is 500 resources.
"""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import median

from pcsx.client import Client
from pcsx.protocol import GetStatus
from pcsx.readiness.decoding import decode_facts
from pcsx.readiness.verdict import assess_readiness
from tests.loopback.conftest import Daemons
from tests.waiting import until

POLL_S = 0.1
QUIET_S = 14
"""Time after a change by which all work is done, also the plans that are made when idle."""
CHANGES = 3


def processor_s() -> float:
    """Return the processor time of all descendants of this process, with that of ended children."""
    stats = {}
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            stats[int(path.parent.name)] = path.read_text().rpartition(")")[2].split()
        except OSError:
            continue
    family = [os.getpid()]
    for pid in family:
        family += [child for child, fields in stats.items() if int(fields[1]) == pid]
    ticks = sum(int(value) for pid in family[1:] for value in stats[pid][11:15])
    return ticks / os.sysconf("SC_CLK_TCK")


def must(daemons: Daemons, *words: str) -> None:
    ran = daemons.run("n1", *words)
    assert ran.returncode == 0, ran.stderr


def change(daemons: Daemons, number: int) -> None:
    must(daemons, "resource", "update", f"r{number}", "delay=0")


def is_known(client: Client) -> bool:
    return (
        assess_readiness(decode_facts(client.call(GetStatus())["reserve_facts"]))["state"]
        == "whole"
    )


def unknown_s(daemons: Daemons, client: Client, number: int) -> float:
    """Return the time from the last poll before readiness is unknown until it is known for good."""
    polls = [(time.monotonic(), True)]
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(change, daemons, number)
        while not (command.done() and polls[-1][1] and polls[-1][0] - polls[0][0] > QUIET_S):
            assert polls[-1][0] - polls[0][0] < 120, "readiness stays unknown"
            time.sleep(POLL_S)
            result = is_known(client)
            polls.append((time.monotonic(), result))
        command.result()
    gaps = [index for index, (_, result) in enumerate(polls) if not result]
    return polls[gaps[-1] + 1][0] - polls[gaps[0] - 1][0] if gaps else 0


def measure(daemons: Daemons, count: int) -> str:
    daemons.start()
    must(daemons, "cluster", "setup", "prod", *daemons.words(), "--profile", "vm")
    must(daemons, "property", "set", "stonith-enabled=false")
    file = daemons["n1"].log.with_name("many.crm")
    file.write_text("".join(f"primitive r{number} ocf:pcsx:dummy\n" for number in range(count)))
    must(daemons, "configure", "load", "update", str(file))
    # Polling the DC would delay the work that is measured.
    dc = daemons.json("n1", "status")["cluster"]["dc"]
    with Client(daemons["n2" if dc == "n1" else "n1"].socket) as client:
        until(lambda: is_known(client), 900, "readiness is known", 1)
        time.sleep(QUIET_S)
        waits = [unknown_s(daemons, client, number) for number in range(CHANGES)]
    # Further changes give the processor time, so that it does not include that of the polling.
    time.sleep(QUIET_S)
    began = processor_s()
    time.sleep(QUIET_S)
    idle = (processor_s() - began) / QUIET_S
    costs = []
    for number in range(CHANGES, 2 * CHANGES):
        began = processor_s()
        began_s = time.monotonic()
        change(daemons, number)
        time.sleep(QUIET_S)
        costs.append(processor_s() - began - idle * (time.monotonic() - began_s))
    return (
        f"one change of {count} resources takes {summary(costs)} of processor time, and readiness "
        f"is unknown for {summary(waits)}; idle, the nodes use {100 * idle:.1f} % of a core"
    )


def summary(seconds: list[float]) -> str:
    return f"{median(seconds):.2f} s ({min(seconds):.2f} to {max(seconds):.2f})"


def main(words: list[str]) -> None:
    daemons = Daemons(3)
    try:
        print(measure(daemons, int(words[0]) if words else 500))
    finally:
        daemons.nodes.clear()


if __name__ == "__main__":
    main(sys.argv[1:])
