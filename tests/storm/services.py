"""A run with services that only record where they run, many clients, and an administrator."""

import argparse
import contextlib
import random
import shutil
import time
from collections import Counter
from pathlib import Path

from tests.storm import cluster, judge
from tests.storm.admin import Administrator
from tests.storm.clients import Clients, read
from tests.storm.faults import Faults
from tests.storm.lab import NOT_ANSWERED, Lab, sh, spawn
from tests.storm.rounds import Rounds


class ServicesStorm(Rounds):
    """See the module's line."""

    def __init__(self, given: argparse.Namespace, place: Path) -> None:
        lab = Lab(place, given.nodes, witness=given.witness, ext4=given.ext4)
        super().__init__(given, lab, Faults(lab, only_partitions=given.sabotage == "fence"))
        self.admin = Administrator(lab)
        self.clients = Clients(lab, given.seed, one_lock=given.sabotage != "lock")

    def found(self) -> None:
        given = self.given
        lab = self.lab
        text = cluster.configuration(
            lab, given.fillers, notify=given.seed % 2 == 1, ordered=given.sabotage != "order"
        )
        cluster.found(lab, given.profile, text)
        if given.sabotage == "fence":
            lab.switch_mode = ("lie", 0.0)

    def round(self, chance: random.Random) -> None:
        self.lab.boot_s = chance.choice((0, 0, 2, 6))
        seconds = chance.uniform(15, 35)
        is_quiet = chance.random() < 0.2
        kinds = {kind for kind in Clients.KINDS if chance.random() < 0.75}
        self.clients.active = kinds - {"registers", "values"} if is_quiet else kinds
        if self.given.sabotage:
            self.clients.active = set(Clients.KINDS)
        time.sleep(11 if is_quiet else 0)  # plans for lost nodes are made in an idle cluster
        work = spawn(self.admin.work, random.Random(chance.random()), 0 if is_quiet else seconds)
        self.rage(chance, seconds)
        work.join()

    def recover(self) -> bool:
        return self.settle() and (self.given.sabotage != "disk" or self.restore_old_disks())

    def unsettled(self, waited_s: float) -> str:
        if waited_s > 10:
            self.clients.active = set()
        if not self.admin.finish():
            return f"the administrator cannot finish: {', '.join(self.admin.open)}"
        self.clients.pause()
        return cluster.unsettled(self.lab, self.given.fillers)

    def help_by_hand(self) -> None:
        """Also clean up what is kept off (ring.md 7.45)."""
        super().help_by_hand()
        if not self.admin.open:
            for node in self.lab.nodes:
                try:
                    node.ask("status")
                except NOT_ANSWERED as error:
                    if "is not running on this node" in str(error):
                        self.fail(f"stopped: {node.name}, after `cluster start` had ended with 0")
                        node.pcsx("cluster start")
        node = self.lab.nodes[0]
        if not self.admin.open and "is suspended" in node.pcsx("status", 20)[1]:
            self.counts["by hand"] += 1
            node.pcsx("resource cleanup")

    def restore_old_disks(self) -> bool:
        """Sabotage: every disk forgets the last round."""
        for node in self.lab.nodes:
            node.power("sabotage", mains=False)
        for node in self.lab.nodes:
            state = node.disk.path / "pcsx"
            copy = node.place / "copy"
            if copy.exists():
                shutil.rmtree(state)
            sh("cp", "-a", *((copy, state) if copy.exists() else (state, copy)))
            node.power("sabotage", mains=True)
        return self.settle()

    def judge(self) -> None:
        self.clients.pause()
        records = self.clients.records
        for node in self.lab.nodes:
            with contextlib.suppress(*NOT_ANSWERED):
                records.accesses += read(node, fresh=True)
        for text in judge.verdicts(self.lab, records):
            self.fail(text)

    def figures(self) -> dict[str, object]:
        records = self.clients.records
        outcomes = Counter(each.outcome for each in records.accesses)
        heard = [each for member in records.members for each in member.heard.values()]
        return {
            "starts": sum(line.words[0] == "up" for line in self.lab.history.lines()),
            "commands": self.admin.counts.total(),
            "changes": outcomes["done"],
            "refused": outcomes["refused"],
            "unknown": outcomes["unknown"],
            "reads": outcomes["fresh"] + outcomes["local"],
            "locks": len(records.holds),
            "messages": sum(map(len, heard)),
            "values": records.counts["values"],
        }

    def write_story(self) -> None:
        super().write_story()
        records = vars(self.clients.records).values()
        (self.lab.place / "records").write_text("".join(f"{e}\n" for r in records for e in r))
