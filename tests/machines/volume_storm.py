"""Random faults under a writer: `python -m tests.machines.volume_storm --minutes 30`.

Each round has up to three faults in quick succession. Then all is repaired, and the service must
return with two current copies and every write that it has ever acknowledged. The exit status is 0
only if that always holds, and DRBD never reports a split brain.

`--sabotage` proves the judge: it breaks the machines' copy of the code, and writes must be lost.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

from tests.machines.disk_images import SITE_PACKAGES
from tests.machines.mirrored_shop import Shop, shop_cluster
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S
from tests.machines.writes import NumberWriter
from tests.waiting import TimedOut

VOLUME_CODE: Final = f"{SITE_PACKAGES}/pcsx/services/volume"
WRITE_THROUGH: Final = """\
    run("sh", "-c", f"echo write through >/sys/block/{device[5:]}/queue/write_cache")
"""
"""The kernel sends no flush to a loop device that claims to have no cache."""


class Sabotage(NamedTuple):
    """Replaces *old* with *new* in a *file*. The *fault* is the one that shows the damage."""

    file: str
    old: str
    new: str
    fault: str


SABOTAGES: Final = {
    "stale-record": Sabotage(
        file="decisions.py",
        old="view.node not in record.current",
        new="False",
        fault="cut the primary of a broken mirror",
    ),
    "flushes": Sabotage(
        file="agent/backing.py",
        old="    discard_limit = ",
        new=WRITE_THROUGH + "    discard_limit = ",
        fault="cut all power",
    ),
}


class VolumeStorm:
    """The faults, and the judge."""

    def __init__(self, shop: Shop, writer: NumberWriter, seed: int) -> None:
        self.shop = shop
        self.machines = shop.cluster.all_machines
        self.writer = writer
        self.counts = Counter[str]()
        self._dice = random.Random(seed)
        self._repairs = contextlib.ExitStack()
        self._primary = ""
        self._standby = ""
        self.faults: dict[str, Callable[[], None]] = {
            "cut the primary": lambda: self._cut_power(self._primary),
            "cut the standby": lambda: self._cut_power(self._standby),
            "cut any machine": lambda: self._cut_power(self._dice.choice(self.machines.nodes)),
            "isolate the primary": lambda: self._isolate(self._primary),
            "isolate the standby": lambda: self._isolate(self._standby),
            "break the mirror": self._break_mirror,
            "cut the primary of a broken mirror": self._cut_primary_of_broken_mirror,
            "drain the primary": self._drain,
            "cut all power": self.cut_all_power,
        }
        if not shop.cluster.has_witness:
            self.faults["lose the standby until it is replaced"] = self._replace_standby
        self._deck: list[str] = []

    # Faults

    def _cut_power(self, node: str) -> None:
        if self.machines.is_on(node):
            self.machines.cut_power(node)

    def _isolate(self, node: str) -> None:
        self.machines.cut_cable(node)
        time.sleep(self._dice.uniform(2, 25))
        self.machines.reconnect_cable(node)

    def _break_mirror(self) -> None:
        with self.shop.broken_mirror(self._standby):
            time.sleep(self._dice.uniform(2, 15))

    def _cut_primary_of_broken_mirror(self) -> None:
        """Leave only a stale copy, for long enough that the cluster could promote it."""
        self._repairs.enter_context(self.shop.broken_mirror(self._standby))
        time.sleep(5)
        self._wait_for_a_write(limit_s=30)

        with self.machines.unplugged(self._primary):
            self._wait_for_a_write(limit_s=50)
            self._look_for_losses()

    def _replace_standby(self) -> None:
        update = "pcsx resource update shop-volume rebuild_after="
        self._run_anywhere(f"{update}20s")
        self._repairs.callback(self._run_anywhere, update)

        # An earlier fault of the round may keep the spare from taking over.
        with self.machines.unplugged(self._standby), contextlib.suppress(TimedOut):
            time.sleep(20)
            until(self.shop.find_copies, 150, "the spare has a copy", 10)
            self.counts["rebuilt copies"] += 1

    def _drain(self) -> None:
        node = self._primary
        self._repairs.callback(self._run_anywhere, f"pcsx node unstandby {node}")
        if self.machines.is_on(node):
            self.machines.run(node, f"pcsx node drain {node} --wait=60", check=False, timeout_s=90)

    def cut_all_power(self) -> None:
        self.machines.cut_all_power()
        for node in self._dice.sample(self.machines.nodes, len(self.machines.nodes)):
            self.machines.power_on(node)
            time.sleep(self._dice.choice((0, 0, 15)))

    def _wait_for_a_write(self, limit_s: float) -> None:
        count = len(self.writer.successes) + 3
        deadline = time.monotonic() + limit_s
        while len(self.writer.successes) < count and time.monotonic() < deadline:
            time.sleep(0.5)

    def _run_anywhere(self, line: str) -> None:
        def has_run() -> bool:
            self._power_on_all()
            nodes = self.shop.machines.nodes
            return any(self.machines.run(node, line, check=False).status == 0 for node in nodes)

        until(has_run, PATIENCE_S, line, 5)

    # Rounds

    def draw_faults(self) -> list[str]:
        """Return a round's faults. The first ones go through all kinds before any is repeated."""
        if not self._deck:
            self._deck = self._dice.sample(list(self.faults), len(self.faults))
        others = self._dice.choices(list(self.faults), k=self._dice.choice((0, 1, 1, 2)))
        return [self._deck.pop(), *others]

    def run_round(self, faults: list[str]) -> None:
        """Strike with *faults*, repair everything, and judge."""
        with self._repairs:
            for fault in faults:
                self._find_roles()
                log(f"{fault} (primary {self._primary}, standby {self._standby})")
                self.counts[fault] += 1
                self.faults[fault]()
                time.sleep(self._dice.choice((1, 4, 10, 25)))

        if not self.counts["lost"]:
            self.recover()
            self.counts["lost"] = self.shop.count_lost(self.writer)

    def recover(self) -> None:
        """Wait for two current copies. A cleanup that this needs is counted against pcsx."""
        try:
            self._wait_until_mirrored()
        except TimedOut:
            log("the service has not recovered without help; cleaning up")
            print(self.machines.run(self._primary, "pcsx status", check=False).out, flush=True)
            self.counts["cleanups"] += 1
            self._run_anywhere("pcsx resource cleanup")
            self._wait_until_mirrored()

    def _wait_until_mirrored(self) -> None:
        def is_mirrored() -> bool:
            self._power_on_all()
            if not self.shop.write(time.time_ns()):
                return False
            self._look_for_losses()
            return bool(self.counts["lost"] or self.shop.find_copies())

        until(is_mirrored, PATIENCE_S, "the volume has two current copies", 4)

    def _power_on_all(self) -> None:
        for node in self.machines.nodes:
            self.machines.power_on(node)

    def _find_roles(self) -> None:
        """Note the nodes' roles. While no node is the primary, the former ones remain."""
        for node in self.shop.machines.nodes:
            record = self.shop.record(node) if " Primary/" in self.shop.drbd(node) else None
            if record is not None:
                self._primary = node
                self._standby = record.peer_of(node) or self._standby
                return

    def _look_for_losses(self) -> None:
        acknowledged = set(self.writer.acknowledged)
        stored = self.shop.list_numbers()
        if stored is not None:
            self.counts["lost"] = max(self.counts["lost"], len(acknowledged - stored))


def log(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


def apply_sabotage(shop: Shop, sabotage: Sabotage) -> None:
    """Change the machines' code. Their daemons use it after a reboot."""
    path = f"{VOLUME_CODE}/{sabotage.file}"
    code = shop.cluster.run(f"cat {path}")
    assert sabotage.old in code, "the sabotage no longer fits the code"
    shop.machines.put(path, code.replace(sabotage.old, sabotage.new))


def run_storm(shop: Shop, arguments: argparse.Namespace) -> bool:
    """Return whether the volume has kept its promise."""
    sabotage = SABOTAGES.get(arguments.sabotage)
    writer = shop.writer()
    storm = VolumeStorm(shop, writer, arguments.seed)
    if sabotage is not None:
        apply_sabotage(shop, sabotage)
        storm.cut_all_power()
        storm.recover()

    end = time.monotonic() + 60 * arguments.minutes
    rounds = 0
    with writer:
        writer.wait_for_a_success()
        while time.monotonic() < end and not storm.counts["lost"]:
            rounds += 1
            storm.run_round([sabotage.fault] if sabotage else storm.draw_faults())
            log(
                f"round {rounds}: {len(writer.acknowledged)} acknowledged, "
                f"{storm.counts['lost']} lost; load average {os.getloadavg()[0]:.0f}"
            )

    split_brains = shop.list_split_brains()
    log(f"{len(split_brains)} split brains; {dict(storm.counts)}")
    return not (storm.counts["lost"] or storm.counts["cleanups"] or split_brains)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--witness", action="store_true", help="two nodes and a witness")
    parser.add_argument("--sabotage", choices=SABOTAGES)
    parser.add_argument("--name", default="volume-storm", help="the name of the machines")
    arguments = parser.parse_args()

    with shop_cluster(arguments.name, has_witness=arguments.witness) as shop:
        try:
            sys.exit(0 if run_storm(shop, arguments) else 1)
        finally:
            shop.cluster.keep_journals(Path("/tmp/pcsx-machines") / arguments.name)


if __name__ == "__main__":
    main()
