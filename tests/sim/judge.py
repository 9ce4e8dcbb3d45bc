"""The safety invariants S1 to S17, checked after every step of every node."""

import json
from collections.abc import Iterator
from itertools import combinations
from typing import Any

from pcsx.daemon.member.member import Member
from pcsx.daemon.state.boots import Boots
from pcsx.daemon.state.compression import unpacked
from pcsx.daemon.state.ledger import FenceIntent, decode
from pcsx.ring.config import WITNESS, RingConfig
from pcsx.ring.log.entries import voters_of
from pcsx.ring.port import EntryKind, LogEntry, Persist
from pcsx.ring.quorum import Voters, weights
from pcsx.ring.transport import heart_port
from pcsx.ring.transport.frames import (
    FeatureOffer,
    PeerMessage,
    PeerState,
    Reach,
    UnknownCaller,
)
from pcsx.ring.transport.session import Attempt
from tests.sim.delivery_judge import DeliveryJudge
from tests.sim.service_judge import ServiceJudge
from tests.sim.switch import is_of_switch
lazy from pcsx.agents.types import Invocation
lazy from tests.sim.cluster import Call, Cluster
lazy from tests.sim.machine import Machine

STOOD_MS = 10_000
"""For this long after its clock was frozen, a machine may rely on an expired lease."""
SESSIONS_MAX = 8
"""How many session numbers a heart may hold for each peer."""
SYNCS_AT_REST = 8
"""Most syncs of a disk that may be under way in a cluster at rest."""
STARTS = ("start", "promote")


class Violation(AssertionError):
    """An invariant is broken."""


class Judge:
    """Records what the nodes have committed and started, and checks the invariants."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.exclusive: set[str] = set()
        """Resources that may be active on one machine at most."""
        self.services = ServiceJudge(cluster)
        self._leaders: dict[tuple[int, int], int] = {}
        """By lineage and term, because `force-new` may reuse the terms of the lost nodes."""
        self._leader_boots: dict[tuple[int, int], Boots] = {}
        """The boots that each of those leaders knew: its last orders may arrive after its end."""

        self._votes: dict[int, tuple[int, int]] = {}
        self._digests: dict[int, str] = {}
        self._decided: dict[int, int] = {}
        """The term of each entry that any node has considered committed."""
        self._commits: dict[int, tuple[tuple[int, int], int]] = {}
        """In which boot each machine counted up to where."""
        self._entries: dict[int, tuple[int, bytes]] = {}
        self._epochs: dict[int, tuple[int, int]] = {}
        self._held: dict[str, tuple[int, int]] = {}
        """Where each exclusive resource was started last: machine and boot, until it is stopped."""
        self._watched: dict[int, str] = {}
        self._tickets: dict[int, tuple[tuple[int, int], int]] = {}
        self._delivery_judge = DeliveryJudge(self.fail)

        self.acknowledged: list[str] = []
        self.fencings: list[tuple[int, str, str]] = []
        self.one_survives = False
        """Whether S17 is promised: nothing but the link between two nodes fails."""
        self.removals: list[tuple[Call, int]] = []
        """The requests to remove a node, each with its machine."""
        self.recalled = 0
        """How many entries were applied at boot because the disk recorded them as committed."""
        self.tampered: set[int] = set()
        """Machines whose state a test has corrupted, so that it may differ for a while."""

    def fail(self, invariant: str, text: str) -> None:
        """Fail the run with the broken *invariant* and the last lines of the trace."""
        raise Violation(f"{invariant}: {text}\n{self.cluster.tail(80)}")

    def on_member_created(self, machine: Machine) -> None:
        """Record a new boot, which is not bound by writes that a failed disk has lost."""
        if machine.disk.failed:
            machine.disk.failed = False
            self._epochs.pop(machine.id, None)
        if machine.id in self.cluster.machines:  # a copy elsewhere has only views of its own
            self._delivery_judge.follow(machine)

    def _count_decided(self, machine: Machine, member: Member) -> None:
        """Record committed entries, and check that they are equal on all nodes and boots."""
        log = member.ring.log
        era, upto = self._commits.get(machine.id, ((0, 0), 0))
        if era == machine.era and upto == log.commit_index:
            return
        self._commits[machine.id] = (machine.era, log.commit_index)
        first = upto + 1
        if era != machine.era:
            first = log.snapshot.index + 1
            for index in range(first, log.committed_at_start + 1):
                if self._decided.get(index) != log.entries.term_at(index):
                    self.fail("S4 only what was decided is applied", f"{machine.name}: {index}")
                self.recalled += 1
        for index in range(first, log.commit_index + 1):
            term = log.entries.term_at(index)
            if term is not None and self._decided.setdefault(index, term) != term:
                self.fail("S4 no committed entry changes", f"{machine.name}: {index} of {term}")

    def left(self, machine: Machine, member: Member) -> None:
        """Count what *machine* decided in the same step in which it ceased to be *member*."""
        self._count_decided(machine, member)

    @property
    def decided_upto(self) -> int:
        """Return the highest index that any node has known to be committed."""
        return max(self._decided, default=0)

    # --- after each step --------------------------------------------------------------------------

    def after(self, machine: Machine) -> None:
        """Check the state of *machine* after a step."""
        if machine.id in self.cluster.machines:
            self._delivery_judge.follow_shortcut(machine)
        member = _member(machine)
        if member is None:
            return

        cluster_state = member.cluster_state
        if machine.copies and machine.host and (cluster_state.leading or cluster_state.members[1:]):
            self.fail("S15 a copy is never its original", f"{machine.name}: {cluster_state.view}")
        self._count_decided(machine, member)

        if cluster_state.leading:
            lineage = member.ring.log.voters.newest.lineage
            known = self._leaders.setdefault((lineage, cluster_state.term), machine.id)
            if known != machine.id:
                self.fail(
                    "S3 one leader a term", f"{known} and {machine.id} in {cluster_state.term}"
                )
            self._leader_boots[lineage, cluster_state.term] = member.ledger.boots
            if self._has_lease(machine, member):
                self._one_lease(machine)

        hard = machine.disk.hard
        term, vote = self._votes.get(machine.id, (0, 0))
        if hard.term < term or (hard.term == term and vote and hard.voted_for != vote):
            self.fail("S5 terms and votes", f"{machine.name}: {hard} after {(term, vote)}")
        self._votes[machine.id] = (hard.term, hard.voted_for)

        index = member.ledger.index
        digest = member.ledger.replica.cib.digest
        known_digest = digest
        if machine.id not in self.tampered:
            known_digest = self._digests.setdefault(index, digest)
        if known_digest != digest:
            self.fail("S4 equal index, equal digest", f"{machine.name} at {index}")

        if cluster_state.view is not None:
            epoch = (cluster_state.view.id.epoch, cluster_state.view.id.coordinator)
            if epoch < self._epochs.get(machine.id, (0, 0)):
                self.fail("E5 view ids rise", f"{machine.name}: {epoch}")
            if not member.ring.log.out.failed:  # a hung disk that was given up stores no view
                self._epochs[machine.id] = epoch

    def forgotten(self, machine: Machine) -> None:
        """Record that *machine* is no longer a cluster node."""
        self._delivery_judge.forget(machine)

    def restored(self, machine: Machine) -> None:
        """Forget the contents of the disk of *machine*, which was restored from a backup."""
        self._votes.pop(machine.id, None)
        self._epochs.pop(machine.id, None)

    def _has_lease(self, machine: Machine, member: Member) -> bool:
        """Return whether *machine* believes that it holds the lease. Paused ones do not count."""
        now_ms = self.cluster.now_ms
        if machine.held_ms("node") > now_ms or _stood(machine, now_ms):
            return False
        cluster_state = member.cluster_state
        return cluster_state.leading and member.ring.log.sees_lease(
            cluster_state.term, machine.clock.now(now_ms)
        )

    def _leased(self, *, but: Machine) -> Iterator[tuple[Machine, int]]:
        """Return the other machines that lead with a lease, and their terms."""
        for other in self.cluster.machines.values():
            member = _member(other)
            if other is not but and member is not None and self._has_lease(other, member):
                yield other, member.cluster_state.term

    def _one_lease(self, machine: Machine) -> None:
        for other, _ in self._leased(but=machine):
            self.fail("S3 one lease", f"{machine.name} and {other.name}")

    # --- the disk ---------------------------------------------------------------------------------

    def asked(self, machine: Machine, order: Persist) -> None:
        """Check that writes are requested in ticket order, since a ticket implies earlier ones."""
        era, last = self._tickets.get(machine.id, ((0, 0), 0))
        if machine.era == era and order.ticket <= last:
            self.fail("S2 written in order", f"{machine.name}: {order.ticket} after {last}")
        self._tickets[machine.id] = (machine.era, order.ticket)

    def written(self, machine: Machine, order: Persist) -> None:
        """Check a write before it happens: the logs must agree, and quorums must intersect."""
        first = order.entries[0].index if order.entries else 0
        kept = [each for each in machine.disk.entries if each.index < first]
        for number, entry in enumerate(order.entries):
            new = voters_of(entry)
            if new is not None:
                before = [*kept, *order.entries[:number]]
                self._quorums_meet(machine, _newest(machine.disk.snapshot.config, before), new)

    def _quorums_meet(self, machine: Machine, old: Voters, new: Voters) -> None:
        """Check that no two nodes commit independently. A two-node survivor needs proof."""
        if _weights(old) == _weights(new) or old.pair:
            return
        if new.newest.lineage != old.newest.lineage:
            return  # begun anew: a person answers for all others
        ids = sorted(set(old.ids) | set(new.ids))
        for size in range(len(ids) + 1):
            for some in combinations(ids, size):
                if old.have_quorum(some) and new.have_quorum(set(ids) - set(some)):
                    self.fail("S10 quorums meet", f"{machine.name}: {some}, {old} then {new}")

    # --- what is done outside ---------------------------------------------------------------------

    def spawned(self, machine: Machine, invocation: Invocation) -> None:
        """Check a start, a promotion or a fencing at the moment that it is spawned."""
        member = _member(machine)
        if member is None:
            return
        if is_of_switch(invocation):
            if self.cluster.switch.is_switching(invocation):
                self._fence_begins(machine, member, invocation)
        elif invocation.argv[-1] in STARTS:
            resource = dict(invocation.env).get("OCF_RESOURCE_INSTANCE", "")
            running = member.local.executor._resources[resource].running
            assert running is not None
            self._is_of_its_term(machine, running.order.term, f"{resource} {running.order.task}")
            if resource in self.exclusive:
                lineage = member.ring.log.voters.newest.lineage
                leader_boots = self._leader_boots.get((lineage, running.order.term), Boots())
                self._is_recovered_in_time(machine, resource, leader_boots)

    def stop_by_hand(self, machine: Machine, resource: str) -> None:
        """Stop *resource* as an administrator who then confirms that, so that it may move."""
        del machine.services[resource]
        self._held.pop(resource, None)

    def _is_of_its_term(self, machine: Machine, term: int, what: str) -> None:
        """Check that an order is not older than its node's state, and that a lease was seen."""
        member = _member(machine)
        assert member is not None
        if term < member.ring.log.term and member.cluster_state.quorum.quorate:
            self.fail(
                "S9 orders of an old term are refused",
                f"{machine.name}: {what} of term {term}, in term {member.ring.log.term}",
            )

    def _is_recovered_in_time(self, machine: Machine, resource: str, leader_boots: Boots) -> None:
        """Judge that the boot which ran *resource* last is known to be over, or has stopped it.

        *leader_boots* is what the leader knew that ordered the start, even if it is gone by now.
        """
        where, boot = self._held.get(resource, (machine.node_id, 0))
        if where == machine.node_id or leader_boots.is_over(where, boot):
            return
        for other in self.cluster.machines.values():
            member = _member(other)
            if member is None:
                continue
            if member.ledger.boots.is_over(where, boot):
                return
            held = [node.over for node in member.cluster_state.config.nodes if node.id == where]
            if not held or held[0] >= boot:
                return  # it was taken out on an operator's word, or is over
            view = member.cluster_state.view
            lives = {each.node: each.boot.counter for each in view.members} if view else {}
            if lives.get(where, 0) > boot:
                return  # it is back, and has said what it found
        self.fail("S7 recovered only once it is over", f"{resource} of n{where}, boot {boot}")

    def _fence_begins(self, machine: Machine, member: Member, invocation: Invocation) -> None:
        target = self.cluster.switch.target_of(invocation)
        if not any(intent.target == target.node_id for intent in machine.disk.intents):
            self._is_of_its_term(machine, member.cluster_state.term, f"fencing of {target.name}")
        for other in self.cluster.machines.values():
            there = _member(other)
            if (
                other is machine
                or there is None
                or there.cluster_state.view != member.cluster_state.view
            ):
                continue
            for child in other.children.values():
                switches = is_of_switch(child) and self.cluster.switch.is_switching(child)
                if not switches or self.cluster.switch.target_of(child) is not target:
                    continue
                self.fail("S6 one fencer", f"{machine.name}, {other.name}: {target.name}")

    def acted(self, machine: Machine) -> None:
        """Check the services after an agent has run on *machine*."""
        self.services.check_copies()
        for resource in self.exclusive:
            held = self._held.get(resource)
            if resource in machine.services:
                member = _member(machine)
                known = member is not None and member.cluster_state.quorum.quorate
                if held is None or held[0] != machine.node_id or known:
                    # Of a later era that is cut off nobody can know; what ends it ends both.
                    self._held[resource] = (machine.node_id, machine.disk.hard.boot_counter)
            elif held is not None and held[0] == machine.node_id and machine.powered:
                del self._held[resource]

    def moved(self, source: Machine, target: Machine, resource: str) -> None:
        """Take notice that *resource* has migrated to *target*, whose daemon may not know it.

        Nobody can know of a later boot there that is in no view with the source.
        """
        member = _member(source)
        known = member.cluster_state.newest_boot(target.node_id) if member is not None else 0
        if resource in self.exclusive:
            self._held[resource] = (target.node_id, known or target.disk.hard.boot_counter)

    def fenced(self, by: Machine, target: Machine, action: str) -> None:
        """Check a fencing when it takes effect: a quorum must have recorded the intent.

        To switch a machine on harms nobody, and its node may have joined anew since the fencing.
        """
        self.fencings.append((self.cluster.now_ms, target.name, action))
        if action == "on":
            return
        if self.one_survives and target.powered and not by.powered:
            self.fail("S17 one of two nodes survives", f"{by.name} and {target.name} are both off")
        member = _member(by)
        named = member.cluster_state.config.named(target.name) if member is not None else None
        # A machine that was lost before it came has a number in the cluster, and does not know it.
        number = named.id if named is not None and target.disk.blank else target.node_id
        if member is not None and named is None and target.disk.blank:
            # A machine that was removed while it was being fenced has forgotten its number.
            former = member.cluster_state.former.items()
            number = max((id for id, name in former if name == target.name), default=number)
        if any(each.target == number for each in by.disk.intents):
            return
        having = [m for m in self.cluster.machines.values() if _has_intent(m, number)]
        holders = {each.node_id for each in having} | {WITNESS}  # it votes, and has no log
        holders |= {self.cluster.machines[id].node_id for id in self.cluster.lost_disks}
        # The fencer's own disk may be behind or have failed, and not know who counts now.
        knowing = (by, *having)
        if not any(voters.have_quorum(holders) for each in knowing for voters in voters_on(each)):
            self.fail("S6 a durable intent", f"{by.name} fences {target.name}, held by {holders}")

    # --- what comes in ----------------------------------------------------------------------------

    def forged(self, machine: Machine, effects: list[heart_port.HeartEffect]) -> None:
        """Check the effects of a corrupted packet: at most a reply to a caller.

        In a caller's packet only the proof of its address may be another's: then it says what the
        caller has sealed, of its features too, and that the caller has the key.
        """
        for effect in effects:
            if isinstance(effect, heart_port.ReportToBrain) and isinstance(
                effect.frame, FeatureOffer | UnknownCaller
            ):
                continue
            if not isinstance(effect, heart_port.SendDatagram | heart_port.StoreDeathNotices):
                self.fail("S13 no forged packet changes anything", f"{machine.name}: {effect}")

    def reported(self, machine: Machine, frame: object) -> None:
        """Check that a heart reports nothing from a removed node to its brain."""
        if not isinstance(frame, PeerMessage | PeerState):
            return
        if isinstance(frame, PeerState) and frame.reach is not Reach.UP:
            return
        member = _member(machine)
        if member is None:
            return
        known = (*member.cluster_state.config.nodes, *member.ring.log.voters.nodes)
        is_removed = frame.node not in {node.id for node in known}
        if is_removed and not self.cluster.awaits_configuration(machine):
            self.fail("S11 a removed node's keys open nothing", f"{machine.name}: {frame}")

    # --- clients ----------------------------------------------------------------------------------

    def replied(self, machine: Machine, call: Call) -> None:
        """Record an acknowledged change, and check the notifications that watchers get."""
        answer: Any = call.ok
        match call.request["do"]:
            case "commit" if call.done and answer and answer.get("changed"):
                self.acknowledged.append(call.request["patch"])
            case "store-watch" | "quorum-watch":
                self._watch(machine, call)

    def _watch(self, machine: Machine, call: Call) -> None:
        progress = call.replies[-1].get("progress")
        if progress is None:
            return
        boot, _, number = progress["revision"].rpartition(":")
        seen_boot, _, seen = self._watched.get(id(call), "").rpartition(":")
        self._watched[id(call)] = progress["revision"]
        if seen and (boot != seen_boot or int(number) != int(seen) + 1):
            self.fail("S12 without gap, once", f"{machine.name}: {seen} then {progress}")

    # --- at rest ----------------------------------------------------------------------------------

    def final(self, contains: Any) -> None:
        """Check on an idle cluster that acknowledged changes are everywhere, and nothing leaks."""
        self._delivery_judge.at_rest()
        for machine in self.cluster.members():
            member = _member(machine)
            assert member is not None
            cib = member.ledger.replica.cib
            for patch in self.acknowledged:
                if not contains(cib, patch):
                    self.fail("S2 no acknowledged write is lost", f"{machine.name}: {patch[:200]}")
            self._is_bounded(machine, member)

    def _is_bounded(self, machine: Machine, member: Member) -> None:
        heart = machine.heart
        assert heart is not None and heart.ring is not None
        peers = max(1, len(self.cluster.machines))
        kept = {
            "sessions": (len(heart.ring.directory), SESSIONS_MAX * peers),
            "attempts": (
                sum(isinstance(each, Attempt) for each in heart.ring.directory.values()),
                4 * peers,
            ),
            "bytes to send": (heart.ring.messages.size, 0),
            "syncs": (len(machine.pending), SYNCS_AT_REST),
            "proposals": (member.proposals.waiting, 8),
            "requests passed on": (member.forwards.waiting, 8),
            "fence results": (len(member.fences.results), peers),
            "messages to send": (len(member.ring.views._waiting), 8),
        }
        for name, (count, most) in kept.items():
            if count > most:
                self.fail("S14 memory is bounded", f"{machine.name} keeps {count} {name}")


def _member(machine: Machine) -> Member | None:
    return machine.node.member if machine.node is not None else None


def _stood(machine: Machine, now_ms: int) -> bool:
    """Return whether the clock of *machine* stood still not long ago."""
    return machine.stood_until_ms > 0 and now_ms < machine.stood_until_ms + STOOD_MS


def _weights(voters: Voters) -> tuple[dict[int, int], ...]:
    configs: tuple[RingConfig, ...] = (voters.config,)
    if voters.joint is not None:
        configs += (voters.joint,)
    return tuple(dict(weights(config)) for config in configs)


def _newest(config: RingConfig, entries: list[LogEntry]) -> Voters:
    """Return the voters after *entries*, which follow *config*."""
    found = (voters_of(each) for each in reversed(entries))
    return next((voters for voters in found if voters is not None), Voters(config))


def voters_on(machine: Machine) -> list[Voters]:
    """Return the voters of each configuration on the disk of *machine*."""
    found = [Voters(machine.disk.snapshot.config)]
    return found + [v for each in machine.disk.entries if (v := voters_of(each)) is not None]


def _has_intent(machine: Machine, target: int) -> bool:
    """Return whether an intent to fence *target* is on the disk of *machine*."""
    for entry in machine.disk.entries:
        if entry.kind is EntryKind.APP and entry.payload[1:2] == b"\x02":
            fact = decode(entry.payload)
            if isinstance(fact, FenceIntent) and fact.target == target:
                return True
    if machine.disk.blank:
        return False
    state = json.loads(unpacked(machine.disk.snapshot.state))
    return any(case["target"] == target for case in state["fencings"])
