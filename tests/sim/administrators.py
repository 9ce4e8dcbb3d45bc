"""Simulated administrators who change a cluster while faults occur.

Each deed is drawn by the seed: what, from which node, at which moment. Several may come at once. An
administrator is careless but honest: a machine is called off only while it has no power, and its
fencing is confirmed on the same condition.
"""

from collections.abc import Callable
from dataclasses import dataclass
from random import Random
from typing import Any, Final

from lxml import etree

from pcsx.cib.changes.patch import diff
from pcsx.daemon import events
from pcsx.protocol import (
    Cleanup,
    ClusterJoin,
    ClusterRename,
    ClusterToken,
    Commit,
    ConfirmFence,
    KeyRotate,
    LinkChange,
    NodeKeyRotate,
    NodeRemove,
    NodeRename,
    NodeStart,
    NodeStop,
    QuorumExpect,
    QuorumUpdate,
    Request,
)
from pcsx.ring.config import RingConfig
from pcsx.ring.port import Snapshot
from pcsx.ring.transport.first_trust import public_of
from tests.sim.cluster import Call, identity_of, set_property
from tests.sim.cluster_faults import Scene, set_standby
from tests.sim.machine import Disk, Machine

MACHINES_MAX: Final = 7
"""The most machines that a run may have."""
ANSWER_MS: Final = 150_000
"""The time within which a request must be answered, if its daemon keeps running."""
OFTEN: Final = 200
PUSHED: Final = ("resources", "constraints")
"""The sections that are taken from an old document when it is pushed."""


@dataclass
class _Asked:
    """A request, and the daemon that was asked."""

    call: Call
    machine: Machine
    boots: int
    at_ms: int


class Administrators:
    """Administrators who change the cluster of *scene*, with their own random numbers."""

    def __init__(self, scene: Scene, chance: Random) -> None:
        self.scene = scene
        self.chance = chance
        self.cluster = scene.cluster
        self._asked: list[_Asked] = []
        self._olds: list[Any] = []
        """CIBs that were fetched and have not been pushed back yet."""
        self._subnets = 20
        self._names = 0

    # --- what they see ----------------------------------------------------------------------------

    @property
    def _members(self) -> list[Machine]:
        return [self.cluster.machines[id] for id in self.scene.within()]

    @property
    def config(self) -> RingConfig | None:
        """Return the newest configuration that any daemon shows."""
        found = [m.node.member for m in self._members if m.node is not None]
        known = [member for member in found if member is not None]
        newest = max(known, key=lambda member: member.config_index, default=None)
        return newest.cluster_state.config if newest is not None else None

    @property
    def _waiting_machines(self) -> list[Machine]:
        """Return the machines that are in no cluster."""
        return [machine for machine in self.cluster.ring_machines() if machine.disk.blank]

    def _node(self) -> Machine | None:
        """Return the machine of some node of the cluster, up or not."""
        inside = [m for m in self.cluster.ring_machines() if not m.disk.blank]
        return self.chance.choice(inside) if inside else None

    def rename_machines(self) -> None:
        """Give each machine the name that the cluster has for its node, as in `pcsx.toml`."""
        config = self.config
        for machine in self.cluster.ring_machines():
            if config is not None and not machine.disk.blank:
                names = [str(node.name) for node in config.nodes if node.id == machine.node_id]
                machine.name = names[0] if names else machine.name

    # --- what they ask ----------------------------------------------------------------------------

    def ask(self, request: Request, machine: Machine | None = None) -> Call | None:
        """Ask the daemon of *machine*, or of any that is up, in its cluster or not."""
        up = self.cluster.members()
        if machine is None and up:
            machine = self.chance.choice(self._members or up)
        if machine is None or not machine.is_up:
            return None
        call = self.cluster.ask(machine.id, request)
        self._remember(call, machine)
        return call

    def _remember(self, call: Call, machine: Machine) -> None:
        self._asked.append(_Asked(call, machine, machine.boots, self.cluster.now_ms))

    def then(self, call: Call | None, act: Callable[[Call], None], within_ms: int = 60_000) -> None:
        """Call *act* once *call* has its final reply, unless that takes too long."""
        if call is None or within_ms <= 0 or self.scene.over:
            return
        if call.done:
            act(call)
        else:
            self.cluster.at(OFTEN, lambda: self.then(call, act, within_ms - OFTEN))

    def unanswered(self) -> list[str]:
        """Return the requests that should have been answered by now."""
        late_ms = self.cluster.now_ms - ANSWER_MS
        return [
            f"{each.call.request['do']} asked at {each.at_ms} of {each.machine.name}"
            for each in self._waiting()
            if each.at_ms <= late_ms
        ]

    def _waiting(self) -> list[_Asked]:
        """Return the requests without a last answer whose daemons still run."""
        return [e for e in self._asked if not e.call.done and e.machine.boots == e.boots]

    @property
    def all_answered(self) -> bool:
        """Return whether no request is waiting for a reply."""
        return not self._waiting()

    # --- what they do -----------------------------------------------------------------------------

    def act(self) -> None:
        """Take one random action."""
        deed = self.chance.choice(DEEDS)
        self.scene.note(f"administrator: {deed.__name__.strip('_')}")
        deed(self)

    def join(self, machine: Machine | None = None) -> None:
        """Have a machine join by a new token: one that was removed, or a new one."""
        chance = self.chance
        waiting = [m for m in self._waiting_machines if m.node is None or m.is_up]
        if machine is None and waiting and chance.random() < 0.7:
            machine = chance.choice(waiting)
        if machine is None:
            if len(self.cluster.ring_machines()) >= MACHINES_MAX:
                return
            machine = self._new()
        newcomer = machine
        if not newcomer.is_up:
            self.cluster.boot(newcomer.id)
        spoiled = not self.scene.over and chance.random() < 0.1

        def enter(call: Call) -> None:
            if call.ok is None or not newcomer.is_up or not newcomer.disk.blank:
                return
            token = call.ok["token"]
            if spoiled:
                token = token[:-3] + ("AAA" if token[-3:] != "AAA" else "BBB")
            more = (f"10.{200 + link}.0.{newcomer.id}" for link in range(1, self._links()))
            self.ask(ClusterJoin(token, (f"10.0.0.{newcomer.id}", *more), 20_000), newcomer)

        self._when_done(self.ask(ClusterToken()), enter)

    def _when_done(self, call: Call | None, act: Callable[[Call], None]) -> None:
        """Call *act* once *call* has its final reply, even after the faults have ended."""
        if call is not None and call.done:
            act(call)
        elif call is not None and call.machine in self.scene.within():
            self.cluster.at(OFTEN, lambda: self._when_done(call, act))

    def _links(self) -> int:
        config = self.config
        return len(config.nodes[0].addresses) if config is not None else 1

    def _new(self, identity: bytes = b"") -> Machine:
        machine = self.cluster.add(identity)
        self.scene.ids.append(machine.id)
        return machine

    def _join_copies(self) -> None:
        """Have two machines join that were copied from one, with its key."""
        if len(self.cluster.ring_machines()) + 2 > MACHINES_MAX:
            return
        first = self._new()
        second = self._new(identity_of(first.id))
        for machine in (first, second):
            self.join(machine)

    def _is_copy(self, machine: Machine) -> bool:
        """Return whether another machine has the own key of *machine*."""
        others = [m for m in self.cluster.ring_machines() if m is not machine]
        own = machine.disk.identity or identity_of(machine.id)
        return own in {other.disk.identity or identity_of(other.id) for other in others}

    def _remove(self) -> None:
        """Remove a node, cleanly or by force, possibly while it is rejoining."""
        machine = self._node()
        config = self.config
        if machine is None or config is None or len(config.nodes) < 3:
            return
        name = machine.name
        way = self.chance.randrange(4)
        if way == 0:  # as `pcsx cluster node remove` does
            call = self.ask(NodeStop(name))
            self.then(call, lambda _: self._ask_later(NodeRemove(name), 1500))
        elif way == 1:  # whatever it does just now
            self.ask(NodeRemove(name))
        else:
            if machine.powered:
                self.cluster.power_off(machine.id)
            down_ms = config.timers.down_ms
            ask_ms = down_ms + self.chance.randint(0, 2000)
            near_ms = self.chance.choice((-400, -100, -20, 0, 20, 3000))

            def remove() -> None:
                if not machine.powered or near_ms < 0:
                    self.ask(NodeRemove(name, force=True))

            self.cluster.at(ask_ms, remove)
            self.cluster.at(ask_ms + near_ms, lambda: self._boot(machine))

    def _boot(self, machine: Machine) -> None:
        if not machine.is_up and machine.id not in self.scene.removed:
            self.cluster.boot(machine.id)

    def _ask_later(self, request: Request, delay_ms: int) -> None:
        self.cluster.at(delay_ms, lambda: self.ask(request) and None)

    def _rename(self) -> None:
        """Give a node that is stopped another name, or the cluster."""
        self._names += 1
        machine = self._node()
        if machine is None or self.chance.random() < 0.3:
            self.ask(ClusterRename(f"sim{self._names}"))
            return
        old = machine.name
        new = f"m{self._names}"

        def named(_: Call) -> None:
            self.rename_machines()
            if machine.is_up:
                self.cluster.kill(machine.id)
            machine.out = ""
            self._boot(machine)

        def rename() -> None:
            self.then(self.ask(NodeRename(old, new)), named)

        self.then(self.ask(NodeStop(old)), lambda _: self.cluster.at(1500, rename))

    def _link(self) -> None:
        """Add a link, move one of a node, take one away, or prefer another."""
        config = self.config
        chance = self.chance
        if config is None:
            return
        self._subnets += 1
        names = [str(node.name) for node in config.nodes]
        addresses = tuple((name, f"10.{self._subnets}.0.{n + 1}") for n, name in enumerate(names))
        links = len(config.nodes[0].addresses)
        match chance.choice(("add", "add", "update", "remove", "prefer")):
            case "add" if links < 3:
                self.ask(LinkChange("add", addresses=addresses))
            case "update":
                one = (chance.choice(addresses),)
                self.ask(LinkChange("update", chance.randrange(links), one))
            case "remove":
                self.ask(LinkChange("remove", chance.randrange(links)))
            case _:
                priority = chance.randrange(4)
                self.ask(LinkChange("update", chance.randrange(links), priority=priority))

    def _key(self) -> None:
        """Change the cluster's key, or that of a node."""
        if self.chance.random() < 0.5:
            self.ask(KeyRotate())
        elif (machine := self._node()) is not None:
            self.ask(NodeKeyRotate(machine.name))

    def _vote(self) -> None:
        """Change quorum options or votes, possibly to invalid values."""
        machine = self._node()
        chance = self.chance
        if machine is None:
            return
        options: tuple[tuple[str, str], ...] = (
            (f"votes.{machine.name}", chance.choice(("0", "1", "2", "300"))),
            ("auto_tie_breaker", chance.choice(("0", "1"))),
            ("wait_for_all", chance.choice(("0", "1", ""))),
            ("last_man_standing", chance.choice(("0", "1"))),
            ("allow_downscale", chance.choice(("0", "1"))),
            ("no_such_option", "1"),
        )
        if chance.random() < 0.1:
            self.ask(QuorumExpect(chance.randint(1, 5)))
        else:
            self.ask(QuorumUpdate(tuple(chance.sample(options[:5], chance.randint(1, 2)))))

    def _commit(self, machine: Machine, old: Any, new: Any) -> None:
        """Have a client on *machine* commit what leads from *old* to *new*."""
        base = (old.version.admin_epoch, old.version.epoch, old.version.num_updates)
        patch = diff(old, new).to_bytes().decode()
        client = f"administrator-{len(self._asked)}"
        self.ask(Commit(base, old.digest, patch, "edit", client, 1), machine)

    def _change(self) -> None:
        """Change the document, as it is or as it was when somebody fetched it."""
        if not (members := self._members):
            return
        machine = self.chance.choice(members)
        chance = self.chance
        assert machine.node is not None and machine.node.member is not None
        now = machine.node.member.ledger.replica.cib
        old = chance.choice(self._olds) if self._olds and chance.random() < 0.5 else now
        self._olds.append(now)
        name = f"x-{chance.randrange(3)}"
        value = str(chance.randrange(100))

        def change(tree: etree._Element) -> None:
            extra = tree.find("configuration/resources/primitive[@id='extra']")
            if value < "7":
                set_property(tree, name, value)
            elif extra is not None:
                extra.getparent().remove(extra)
            else:
                resources = tree.find("configuration/resources")
                attributes = {"class": "ocf", "provider": "pcsx", "type": "dummy"}
                etree.SubElement(resources, "primitive", attributes, id="extra")

        self._commit(machine, old, old.edited(change))

    def _push(self) -> None:
        """Push a document that was fetched earlier: resources and constraints as they were then."""
        members = self._members
        if not self._olds or not members:
            self._change()
            return
        machine = self.chance.choice(members)
        old = self.chance.choice(self._olds)
        assert machine.node is not None and machine.node.member is not None
        now = machine.node.member.ledger.replica.cib

        def put_back(tree: etree._Element) -> None:
            for name in PUSHED:
                here, there = (t.find(f"configuration/{name}") for t in (tree, old.tree))
                if here is not None and there is not None:
                    here[:] = [etree.fromstring(etree.tostring(each)) for each in there]

        self._commit(machine, now, now.edited(put_back))

    def _idle(self) -> None:
        """Turn a node's standby or the cluster's maintenance mode on or off."""
        chance = self.chance
        if chance.random() < 0.5:
            name = chance.choice([machine.name for machine in self.cluster.ring_machines()])
            value = chance.choice(("on", "off"))
            call = self.scene.edit(lambda tree: set_standby(tree, name, value))
        else:
            value = chance.choice(("true", "false"))
            call = self.scene.edit(lambda tree: set_property(tree, "maintenance-mode", value))
        if call is not None:
            self._remember(call, self.cluster.machines[call.machine])

    def _clean(self) -> None:
        self.ask(Cleanup())

    def _confirm(self) -> None:
        """Confirm that a machine is off, and power it on later."""
        machine = self._node()
        if machine is None:
            return
        if machine.powered:
            self.cluster.power_off(machine.id)

        def confirm() -> None:
            if not machine.powered:
                self.ask(ConfirmFence(machine.name))

        self.cluster.at(self.chance.randint(100, 6000), confirm)
        self.cluster.at(self.chance.randint(6000, 15_000), lambda: self._boot(machine))

    def _stop(self) -> None:
        """Stop a node or all of them by command, and start them again."""
        machine = self._node()
        if machine is None:
            return
        inside = [m for m in self.cluster.ring_machines() if not m.disk.blank]
        some = inside if self.chance.random() < 0.3 else [machine]
        for each in some:
            self.ask(NodeStop(each.name))
        names = tuple(each.name for each in some)

        def start() -> None:
            self.ask(NodeStart(names), self.chance.choice(some))

        self.cluster.at(self.chance.randint(500, 8000), start)

    def _maintain(self) -> None:
        """Stop a daemon in maintenance, end the maintenance, and start the daemon later."""
        machine = self._node()
        after_ms = self.chance.randint(200, 5000)
        if machine is None or not machine.is_up:
            return

        def mode(value: str) -> Call | None:
            return self.scene.edit(lambda tree: set_property(tree, "maintenance-mode", value))

        def stop(_: Call) -> None:
            if machine.is_up:
                self.cluster.deliver(machine, events.Terminate())
            self.cluster.at(after_ms, lambda: mode("false") and None)
            self.cluster.at(after_ms + 6000, lambda: self._boot(machine))

        self.then(mode("true"), stop)

    # --- in the end -------------------------------------------------------------------------------

    def tidy(self) -> None:
        """Make every machine a running cluster node again, including the removed ones."""
        self._separate_copies()
        self.rename_machines()

        for machine in self.cluster.ring_machines():
            node = machine.node
            if machine.disk.blank:
                continue
            if not machine.is_up:
                machine.out = ""
                self.cluster.boot(machine.id)
            elif (
                node is not None
                and node.member is None
                and node.life_cycle.stopped_config is not None
            ):
                self.ask(NodeStart(), machine)

        for machine in self._waiting_machines:
            others = {each.name for each in self._members if each is not machine}
            if machine.name in others:  # it was in the cluster once, and another has its name now
                self._names += 1
                machine.name = f"m{self._names}"
                if machine.is_up:
                    self.cluster.kill(machine.id)
            if self._is_copy(machine):  # `identity.key` is removed, and pcsx started again
                machine.disk.identity = identity_of(100 + machine.id)
                if machine.is_up:
                    self.cluster.kill(machine.id)
            if not machine.is_up:
                self.cluster.boot(machine.id)

        waiting = [
            m
            for m in self._waiting_machines
            if m.node is not None and m.node.formation.running is None
        ]
        if waiting and self._members:
            self._join_anew(waiting[0])

    def _separate_copies(self) -> None:
        """Where several machines are the same node, wipe the disks of all but one."""
        nodes: set[int] = set()
        for machine in self.cluster.ring_machines():
            if not machine.disk.blank and machine.node_id in nodes:
                if machine.powered:
                    self.cluster.power_off(machine.id)
                own = identity_of(100 + machine.id)
                snapshot = Snapshot(0, 0, self.cluster.config, b"")
                machine.disk = Disk(snapshot, blank=True, identity=own)
                machine.number = 0
                self.cluster.boot(machine.id)
            elif not machine.disk.blank:
                nodes.add(machine.node_id)

    def _join_anew(self, machine: Machine) -> None:
        """Have *machine* join, also after an interrupted join; another node of its name goes."""
        config = self.config
        known = config.named(machine.name) if config is not None else None
        own = public_of(machine.disk.identity or identity_of(machine.id))
        if known is None or (known.key == own and not known.votes):
            self.join(machine)
        else:
            looked = not machine.services  # who has looked at the machine may say so
            remove = NodeRemove(machine.name, force=looked)
            self._when_done(self.ask(remove), lambda _: self.join(machine))


def administrators_of(scene: Scene) -> Administrators:
    """Return the administrators of *scene*, who also put the membership in order at the end."""
    if scene.administrators is None:
        scene.administrators = Administrators(scene, Random(f"administrators {scene.seed}"))
    return scene.administrators


DEEDS: Final[tuple[Callable[[Administrators], None], ...]] = (
    Administrators.join,
    Administrators.join,
    Administrators._join_copies,
    Administrators._remove,
    Administrators._remove,
    Administrators._rename,
    Administrators._link,
    Administrators._key,
    Administrators._vote,
    Administrators._change,
    Administrators._push,
    Administrators._idle,
    Administrators._clean,
    Administrators._confirm,
    Administrators._stop,
    Administrators._maintain,
)
