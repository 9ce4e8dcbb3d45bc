"""The course of a run, whatever the cluster serves: rounds, the wait after each, and the logs."""

import argparse
import contextlib
import random
import time
from collections import Counter

from tests.storm.faults import Faults
from tests.storm.lab import Lab, now, until

LEFT_OFF_S = 40
"""After so long, somebody switches on a node that the cluster has left off or down."""


class Rounds:
    """One run. A subclass sets the cluster up, plays a round, and judges."""

    poll_s = 1.5
    """The pause between two looks at a cluster that is recovering."""

    def __init__(self, given: argparse.Namespace, lab: Lab, faults: Faults) -> None:
        self.given = given
        self.lab = lab
        self.faults = faults
        self.failures: list[str] = []
        self.counts: Counter[str] = Counter()
        self.slowest = 0.0

    def found(self) -> None:
        raise NotImplementedError

    def round(self, chance: random.Random) -> None:
        raise NotImplementedError

    def unsettled(self, waited_s: float) -> str:
        """Return what is not yet as it should be after the healing, or nothing."""
        raise NotImplementedError

    def judge(self) -> None:
        raise NotImplementedError

    def figures(self) -> dict[str, object]:
        """Return the counts of the clients' work, for the last line."""
        raise NotImplementedError

    def run(self) -> None:
        self.found()
        end = now() + 60 * self.given.minutes
        is_well = self.settle()
        self.judge()
        is_well = is_well and not self.failures
        while is_well and now() < end and not (self.failures and self.given.sabotage):
            self.counts["rounds"] += 1
            self.lab.history.note("lab", f"round {self.counts['rounds']}")
            self.lab.switch_s = self.draw_fence_seconds()
            struck = self.faults.counts.copy()
            failures = len(self.failures)
            self.round(random.Random(f"{self.given.seed} {self.counts['rounds']}"))
            healed = now()
            is_well = self.recover()
            recovery_s = now() - healed
            self.judge()
            self.say(
                f"{'FAILED' if self.failures[failures:] else 'ok'}, {recovery_s:.0f} s to recover "
                f"from {', '.join(self.faults.counts - struck) or 'no fault'}"
            )

    def say(self, text: str) -> None:
        """Print a line of progress."""
        print(f"{time.strftime('%H:%M:%S')} round {self.counts['rounds']}: {text}", flush=True)

    def draw_fence_seconds(self) -> float:
        """Return how long the fence device takes to cut the power in this round."""
        if self.given.fence_seconds is not None:
            return self.given.fence_seconds
        chance = random.Random(f"{self.given.seed} {self.counts['rounds']} device")
        return chance.choice((0, 3, 8)) if self.given.nodes == 2 else 0

    def rage(self, chance: random.Random, seconds: float) -> None:
        """Strike for *seconds*, and heal."""
        self.faults.rage(chance, seconds)
        self.faults.heal()
        self.lab.history.note("lab", "all-healed")

    def recover(self) -> bool:
        """End a round; return whether the next one may begin."""
        return self.settle()

    def settle(self) -> bool:
        """Wait until all runs again; return whether it does."""
        began = now()
        why = ""

        def is_settled() -> bool:
            nonlocal why
            if now() > began + LEFT_OFF_S:
                self.help_by_hand()
            before = why
            why = self.unsettled(now() - began)
            if why and why != before:
                self.lab.history.note("lab", f"waits {why}")
            return not why

        if until(is_settled, self.given.bound, self.poll_s):
            self.slowest = max(self.slowest, now() - began)
            self.lab.history.note("lab", "settled")
            return True
        self.fail(f"not recovered after {self.given.bound:g} s: {why}")
        for node in self.lab.nodes:
            texts = [
                node.pcsx(command, 20)[1]
                for command in ("status --full", "ring status", "cluster cib")
            ]
            (node.place / "status").write_text("\n".join(texts))
        return False

    def help_by_hand(self) -> None:
        """Do what ring.md leaves to people: 2.5, and a reboot whose *on* failed."""
        for node in self.lab.machines:
            if not node.switch:
                self.lab.history.note(node.name, "by-hand switched-on")
                self.counts["by hand"] += 1
                node.power("hand", switch=True)
            with contextlib.suppress(OSError):
                node.path("/run/stays-down").unlink()
                self.lab.history.note(node.name, "by-hand started")
                self.counts["by hand"] += 1

    def fail(self, text: str) -> None:
        if text not in self.failures:
            self.failures.append(text)
            if sum(each.split(":")[0] == text.split(":")[0] for each in self.failures) <= 8:
                self.say(text)

    def summary(self, minutes: float) -> str:
        counts = {
            "seed": self.given.seed,
            "nodes": self.given.nodes,
            "minutes": f"{minutes:.1f}",
            "rounds": self.counts["rounds"],
            "faults": self.faults.counts.total(),
            "fenced": sum(line.words == ("off", "fenced") for line in self.lab.history.lines()),
            **self.figures(),
            "by_hand": self.counts["by hand"],
            "slowest_s": f"{self.slowest:.0f}",
            "failures": len(self.failures),
        }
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
        (self.lab.place / "story").write_text("\n".join([*rows, *self.failures, ""]))
