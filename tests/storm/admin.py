"""An administrator who works during the faults, forces nothing, and finishes each task."""

import json
import random
import re
import time
from collections import Counter
from collections.abc import Callable

from tests.storm import hand_moves
from tests.storm.lab import NOT_ANSWERED, Lab, Node, now

type Finish = Callable[[], bool]
"""Tries once to finish a task; returns whether it is finished."""
TEMP = "resource create temp ocf:storm:Service op monitor interval=4s timeout=15s --no-default-ops"


class Administrator:
    """Has at most two tasks open at a time."""

    def __init__(self, lab: Lab) -> None:
        self.counts: Counter[str] = Counter()
        self.open: dict[str, Finish] = {}
        self._lab = lab
        self._chance = random.Random()
        self._tasks: dict[Callable[[Node], Finish | None], int] = {
            self.move: 6,
            self.standby: 3,
            self.maintenance: 2,
            self.unmanage: 1,
            self.stop: 2,
            self.remove: 1,
            self.rotate: 1,
            self.undo: 2,
            self.recreate: 1,
            self.cleanup: 2,
            self.attribute: 1,
            self.move_by_hand: 3,
        }

    def work(self, chance: random.Random, seconds: float) -> None:
        """Begin and finish tasks for *seconds*."""
        end = now() + seconds
        self._chance = chance
        while now() < end:
            (task,) = chance.choices(list(self._tasks), list(self._tasks.values()))
            name = task.__name__
            if name in self.open or len(self.open) > 1 or (self.open and chance.random() < 0.4):
                self._finish(chance.choice(list(self.open)))
            elif finish := task(chance.choice(self._lab.nodes)):
                self.open[name] = finish
            time.sleep(chance.uniform(0, 2))

    def finish(self) -> bool:
        """Try to finish all tasks; return whether none is left."""
        for name in list(self.open):
            self._finish(name)
        return not self.open

    def _finish(self, name: str) -> None:
        if self.open[name]():
            del self.open[name]

    def _type(
        self, command: str, *, on: Node | None = None, seconds: float = 40
    ) -> tuple[int, str]:
        node = on or self._chance.choice([n for n in self._lab.nodes if n.init] or self._lab.nodes)
        status, text = node.pcsx(command, seconds)
        self.counts["done" if status == 0 else "not done"] += 1
        return status, text

    def _config(self) -> str:
        """Return the newest configuration, or nothing."""
        for node in self._lab.nodes:
            try:
                return str(node.ask("cib", 5, bare=True, fresh=True)["cib"])
            except NOT_ANSWERED:
                continue
        return ""

    def move(self, node: Node) -> None:
        what = self._chance.choice(("vm", "vm", "vm", "plain", "grp", "first", "db-clone"))
        role = " --promoted" if what == "db-clone" else ""
        self._type(f"resource move {what} {node.name}{role} --wait=6")

    def standby(self, node: Node) -> Finish:
        self._type(f"node standby {node.name}")
        return self._end_standby

    def _end_standby(self) -> bool:
        return self._undone('name="standby" value="(on|true)"', "node unstandby --all")

    def maintenance(self, node: Node) -> Finish:
        if self._chance.random() < 0.5:
            self._type("maintenance on")
            return lambda: self._undone('name="maintenance-mode" value="true"', "maintenance off")
        self._lab.history.note(node.name, "maintenance begins")
        self._type(f"node maintenance {node.name}")

        def finish() -> bool:
            pattern = 'name="maintenance" value="(on|true)"'
            if has_ended := self._undone(pattern, "node unmaintenance --all"):
                self._lab.history.note(node.name, "maintenance ends")
            return has_ended

        return finish

    def unmanage(self, _: Node) -> Finish:
        what = self._chance.choice(("plain", "vm", "grp"))
        self._type(f"resource unmanage {what}")
        return lambda: self._undone('name="is-managed" value="false"', f"resource manage {what}")

    def move_by_hand(self, node: Node) -> Finish | None:
        if self.open.keys() & {"maintenance", "unmanage", "stop", "remove"}:
            return None  # they would end this maintenance, or take the node out of the cluster
        begin, pattern, end = self._chance.choice(hand_moves.WAYS)
        if self._type(begin)[0] == 0 and self._type("status wait 10")[0] == 0:
            hand_moves.move_by_hand(self._lab, node)
        # No other task begins before the maintenance has ended: it might stop the node's daemon.
        until = now() + 60
        while not self._undone(pattern, end) and now() < until:
            time.sleep(1)
        return lambda: self._undone(pattern, end)

    def _undone(self, pattern: str, command: str) -> bool:
        """Type *command* if the newest configuration has *pattern*; return whether it is gone."""
        if re.search(pattern, self._config()):
            self._type(command)
        config = self._config()
        return bool(config) and not re.search(pattern, config)

    def stop(self, node: Node) -> Finish:
        every = self._chance.random() < 0.2
        self._type("cluster stop --all" if every else f"cluster stop {node.name}")
        nodes = self._lab.nodes if every else [node]
        return lambda: {self._type("cluster start", on=each)[0] for each in nodes} == {0}

    def remove(self, node: Node) -> Finish | None:
        if self._lab.witness:
            return None
        others = [each for each in self._lab.nodes if each is not node]
        removal = f"cluster node remove {node.name}"
        has_failed = self._type(removal, on=self._chance.choice(others))[0] != 0
        joining = False

        def join() -> bool:
            nonlocal joining
            config = self._config()
            member = self._chance.choice(others)
            try:
                is_waiting_to_join = not node.ask("info")["cluster"]
            except NOT_ANSWERED:
                return False
            if not is_waiting_to_join:
                if joining:
                    return f'uname="{node.name}"' in config
                if f'uname="{node.name}"' in config:
                    self._type(removal, on=member)
                return False
            status, text = self._type("cluster token --json", on=member)
            if status:
                return False
            joining = True
            token = json.loads(text)["data"]["token"]
            return self._type(f"cluster join {token}", on=node, seconds=80)[0] == 0

        # A removal that loses its daemon warns that it could not end the node's standby.
        return lambda: join() and (not has_failed or self._end_standby())

    def rotate(self, node: Node) -> None:
        self._type(
            self._chance.choice(("cluster authkey rotate", "cluster nodekey rotate")), on=node
        )

    def undo(self, node: Node) -> None:
        what = self._chance.choice(("plain", "g1", "g2", "first", "vm", "db"))
        edition = f"edition=e{self._chance.randrange(10**9)}"
        if self._type(f"resource update {what} {edition}", on=node)[0] == 0:
            status, text = self._type("history --json", on=node)
            if status == 0:
                for change in json.loads(text)["data"]:
                    if change.get("command", "").endswith(edition):
                        self._type(f"undo {change['id']}")

    def recreate(self, _: Node) -> Finish:
        self._type("resource delete temp")

        def create() -> bool:
            if 'id="temp"' not in self._config():
                self._type(TEMP)
            return 'id="temp"' in self._config()

        return create

    def cleanup(self, _: Node) -> None:
        what = self._chance.choice(("", "vm", "grp", "db-clone", "plain"))
        self._type(f"resource {self._chance.choice(('cleanup', 'refresh'))} {what}")

    def attribute(self, node: Node) -> None:
        self._type(f"node attribute {node.name} rack=r{self._chance.randrange(10**6)}")
