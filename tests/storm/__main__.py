"""A black-box test of real pcsx daemons: rounds of faults, healing and judgement. See README.md."""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import shutil
import sys
import tempfile
import threading
import time
import traceback
from collections import Counter
from pathlib import Path

from tests.storm import cluster, judge
from tests.storm.admin import Administrator
from tests.storm.clients import Clients, read
from tests.storm.faults import Faults
from tests.storm.lab import NOT_ANSWERED, Lab, isolate, now, sh, spawn, until

LEFT_OFF_S = 40
"""After so long, somebody switches on a node that the cluster has left off or down."""


def options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.storm", description=__doc__)
    add = parser.add_argument
    add("--nodes", type=int, choices=(2, 3, 5), default=3)
    add("--witness", action="store_true", help="with a witness on a machine of its own")
    add("--seed", type=int, required=True)
    add("--minutes", type=float, default=5, help="no round begins after this time")
    add("--profile", choices=("fast", "standard", "vm"), default="standard")
    add("--bound", type=float, default=180, help="seconds from healing until all must run again")
    add("--fillers", type=int, default=0, help="more services; from 100 on, plans are prepared")
    add("--ext4", action="store_true", help="disks that lose unsynced writes (needs loop devices)")
    add("--sabotage", choices=("fence", "disk", "order", "lock"), help="must be caught")
    add("--keep", type=Path, default=Path(tempfile.gettempdir()), help="where logs go")
    return parser.parse_args()


class Storm:
    """One run."""

    def __init__(self, given: argparse.Namespace, place: Path) -> None:
        self.given = given
        self.lab = Lab(place, given.nodes, witness=given.witness, ext4=given.ext4)
        self.faults = Faults(self.lab, only_partitions=given.sabotage == "fence")
        self.admin = Administrator(self.lab)
        self.clients = Clients(self.lab, given.seed, one_lock=given.sabotage != "lock")
        self.failures: list[str] = []
        self.counts: Counter[str] = Counter()
        self.slowest = 0.0

    def run(self) -> None:
        given, lab = self.given, self.lab
        text = cluster.configuration(
            lab, given.fillers, notify=given.seed % 2 == 1, ordered=given.sabotage != "order"
        )
        cluster.found(lab, given.profile, text)
        if given.sabotage == "fence":
            lab.switch_mode = ("lie", 0.0)
        end = now() + 60 * given.minutes
        is_well = self.settle() and self.judge()
        while is_well and now() < end:
            self.counts["rounds"] += 1
            self.round(random.Random(f"{given.seed} {self.counts['rounds']}"))
            is_well = self.settle()
            if given.sabotage == "disk" and is_well:
                is_well = self.restore_old_disks()
            if not self.judge() and given.sabotage:
                return

    def round(self, chance: random.Random) -> None:
        self.lab.history.note("lab", f"round {self.counts['rounds']}")
        self.lab.boot_s = chance.choice((0, 0, 2, 6))
        seconds, is_quiet = chance.uniform(15, 35), chance.random() < 0.2
        kinds = {kind for kind in Clients.KINDS if chance.random() < 0.75}
        self.clients.active = kinds - {"registers", "values"} if is_quiet else kinds
        if self.given.sabotage:
            self.clients.active = set(Clients.KINDS)
        time.sleep(11 if is_quiet else 0)  # plans for lost nodes are made in an idle cluster
        work = spawn(self.admin.work, random.Random(chance.random()), 0 if is_quiet else seconds)
        self.faults.rage(chance, seconds)
        self.faults.heal()
        self.lab.history.note("lab", "all-healed")
        work.join()

    def settle(self) -> bool:
        """Wait until all runs again; return whether it does."""
        began, why = now(), ""

        def is_settled() -> bool:
            nonlocal why
            if now() > began + 10:
                self.clients.active = set()
            if now() > began + LEFT_OFF_S:
                self.help_by_hand()
            if not self.admin.finish():
                why = f"the administrator cannot finish: {', '.join(self.admin.open)}"
                return False
            self.clients.pause()
            before, why = why, cluster.unsettled(self.lab, self.given.fillers)
            if why and why != before:
                self.lab.history.note("lab", f"waits {why}")
            return not why

        if until(is_settled, self.given.bound, 1.5):
            self.slowest = max(self.slowest, now() - began)
            self.lab.history.note("lab", "settled")
            return True
        self.clients.pause()
        self.fail(f"not recovered after {self.given.bound:g} s: {why}")
        for node in self.lab.nodes:
            texts = [
                node.pcsx(command, 20)[1]
                for command in ("status --full", "ring status", "cluster cib")
            ]
            (node.place / "status").write_text("\n".join(texts))
        return False

    def help_by_hand(self) -> None:
        """Do what RING.md leaves to people: 2.5, 7.45, and a reboot whose *on* failed."""
        for node in self.lab.machines:
            if not node.switch:
                self.lab.history.note(node.name, "by-hand switched-on")
                self.counts["by hand"] += 1
                node.power("hand", switch=True)
            with contextlib.suppress(OSError):
                node.path("/run/stays-down").unlink()
                self.lab.history.note(node.name, "by-hand started")
                self.counts["by hand"] += 1
        for node in self.lab.nodes if not self.admin.open else ():
            try:
                node.ask("status")
            except NOT_ANSWERED as error:
                if "is not running on this node" in str(error):
                    self.fail(f"stopped: {node.name}, after `cluster start` had ended with 0")
                    node.pcsx("cluster start")
        node = self.lab.nodes[0]
        if not self.admin.open and "is kept off" in node.pcsx("status", 20)[1]:
            self.counts["by hand"] += 1
            node.pcsx("resource cleanup")

    def restore_old_disks(self) -> bool:
        """Sabotage: every disk forgets the last round."""
        for node in self.lab.nodes:
            node.power("sabotage", mains=False)
        for node in self.lab.nodes:
            state, copy = node.disk.path / "pcsx", node.place / "copy"
            if copy.exists():
                shutil.rmtree(state)
            sh("cp", "-a", *((copy, state) if copy.exists() else (state, copy)))
            node.power("sabotage", mains=True)
        return self.settle()

    def judge(self) -> bool:
        records = self.clients.records
        for node in self.lab.nodes:
            with contextlib.suppress(*NOT_ANSWERED):
                records.accesses += read(node, fresh=True)
        for text in judge.verdicts(self.lab, records):
            self.fail(text)
        return not self.failures

    def fail(self, text: str) -> None:
        if text not in self.failures:
            self.failures.append(text)
            if sum(each.split(":")[0] == text.split(":")[0] for each in self.failures) <= 8:
                print(f"round {self.counts['rounds']}: {text}", flush=True)

    def summary(self, minutes: float) -> str:
        records, lines = self.clients.records, self.lab.history.lines()
        outcomes = Counter(each.outcome for each in records.accesses)
        words = Counter(line.words[0] for line in lines)
        heard = [each for member in records.members for each in member.heard.values()]
        counts = {
            "seed": self.given.seed, "nodes": self.given.nodes, "minutes": f"{minutes:.1f}",
            "rounds": self.counts["rounds"], "faults": self.faults.counts.total(),
            "fenced": sum(line.words == ("off", "fenced") for line in lines),
            "starts": words["up"], "commands": self.admin.counts.total(),
            "changes": outcomes["done"], "refused": outcomes["refused"],
            "unknown": outcomes["unknown"], "reads": outcomes["fresh"] + outcomes["local"],
            "locks": len(records.holds), "messages": sum(map(len, heard)),
            "values": records.counts["values"], "by_hand": self.counts["by hand"],
            "slowest_s": f"{self.slowest:.0f}", "failures": len(self.failures),
        }  # fmt: skip
        return " ".join(f"{name}={count}" for name, count in counts.items())

    def write_story(self) -> None:
        """Put the history and the daemons' logs into one file, by time."""
        rows = [f"{str(line)[:12]} == {str(line)[13:]}" for line in self.lab.history.lines()]
        for node in self.lab.machines:
            clock = ""
            for row in (node.place / "log").read_text(errors="replace").splitlines():
                clock, row = (row[:12], row[13:]) if row[2:9:3] == "::." else (clock, row)
                rows.append(f"{clock} {node.name} {row}")
        rows.sort(key=lambda row: row[:12])
        records = vars(self.clients.records).values()
        (self.lab.place / "records").write_text("".join(f"{e}\n" for r in records for e in r))
        (self.lab.place / "story").write_text("\n".join([*rows, *self.failures, ""]))


def main() -> int:
    given = options()
    isolate()
    place = Path(tempfile.mkdtemp(prefix=f"storm-{given.seed}-", dir=given.keep)).resolve()
    storm, began = Storm(given, place), now()
    threading.excepthook = lambda caught: storm.fail(
        f"the test itself: {''.join(traceback.format_exception(caught.exc_value))}"
    )
    spawn(storm.run).join()
    for node in storm.lab.machines:
        node.power("end", mains=False)
    storm.write_story()
    for mount in (*place.glob("*/disk"), *place.glob("*/medium")):
        sh("umount", "-l", mount)
    if storm.failures or os.environ.get("STORM_KEEP"):
        print(f"logs are kept in {place}; begin with the file story")
    else:
        shutil.rmtree(place)
    print(dict(storm.faults.counts))
    print("FAILED" if storm.failures else "ok", storm.summary((now() - began) / 60), flush=True)
    return 1 if storm.failures else 0


if __name__ == "__main__":
    sys.exit(main())
