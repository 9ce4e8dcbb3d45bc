"""What a DC's decisions cost by the number of resources: `python -m tests.bench.takeover [N...]`.

One of three nodes is lost and nothing can fence. Printed is CPU time: of one event while the wait
for the lost node lasts, and of all events by which the others start every resource. Nothing is
sent or run, and the scheduler's own work is not in it: `tests.bench.replan` measures that.
"""

import sys
import time

from tabulate import tabulate

from pcsx.cib.changes.replica import Replica
from pcsx.cib.new_cluster import first_document
from pcsx.cib.resources.stop_time import stop_rules_of
from pcsx.daemon.controller.controller import Controller
from pcsx.daemon.controller.past_decisions import Decisions
from pcsx.daemon.effects import PlanTransition
from pcsx.daemon.events import Planned
from pcsx.daemon.ports.controller import (
    ClaimsCommitted,
    CommitFact,
    ControllerEffect,
    ControllerEvent,
    MembershipChanged,
    MulticastOrder,
    OperationReported,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import Admitted, Ledger
from pcsx.daemon.state.messages import NodeStatus, Orders
from pcsx.daemon.state.ownership import ClaimsChanged
from pcsx.daemon.state.records import OpRecord
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.pe.transition import ActionKind, GraphAction, Transition
from pcsx.ring.port import Quorum, View, ViewId, ViewMember
from pcsx.ring.transport.frames import Boot, ReachReason
from pcsx.values import Now, Tick
from tests.pe.small import NOON
from tests.sim.cluster import configuration

SIZES = (200, 2000, 6000)
LOST = 3
DUMMY = ("ocf", "pcsx", "dummy")


class Dc:
    """The DC of three nodes with *size* resources. One of the nodes is lost.

    With *is_stopped*, no resource is running, so no node's claim holds a start back.
    """

    def __init__(self, size: int, *, is_stopped: bool = False) -> None:
        config = configuration(3)
        names = [(str(node.id), str(node.name)) for node in config.nodes]
        cib = first_document("bench", "c" * 32, names, properties=(("stonith-enabled", "false"),))
        each = '<primitive id="r{}" class="ocf" provider="pcsx" type="dummy"/>'
        text = cib.to_bytes().decode()
        resources = "".join(map(each.format, range(size)))
        text = text.replace("<resources/>", f"<resources>{resources}</resources>")
        ledger = Ledger(Replica(type(cib).from_bytes(text.encode())))
        for node in config.nodes:
            ledger.apply(node.id, Admitted(node.id, 1))
        self.size = size
        self.ms = 1000
        self.cluster_state = cluster_state = ClusterState(
            1, config, ledger, fencing=False, term=1, leader=1, leading=True
        )
        cluster_state.view = View(
            ViewId(1, 1), (ViewMember(1, Boot(1, 1)), ViewMember(2, Boot(1, 2)))
        )
        cluster_state.quorum = Quorum(True, 2, 2, 3, "")
        self.takeover = Takeover()
        self.takeover.set_stop_rules(stop_rules_of(ledger.replica.cib))
        self.takeover.set_timers(configuration(3))
        task = "stop" if is_stopped else "start"
        for node in (1, 2, 3):
            records = tuple(self.record(n, task) for n in range(size) if n % 3 == node % 3)
            status = NodeStatus(Boot(1, node), 0, (), records, (), (), (), (), 3, 1, 0)
            cluster_state.node_table.take(node, status)
            self.takeover.record_status(node, up_to_date=True)
        cluster_state.node_table.gone(LOST, Boot(1, LOST), ReachReason.SILENCE, 0)
        self.controller = Controller(cluster_state, Decisions(), lambda _, __: [], self.takeover)
        effects = self.controller.step(MembershipChanged("a node is lost", view=True), self.now)
        while not (
            plans := [effect.job for effect in effects if isinstance(effect, PlanTransition)]
        ):
            effects = self.controller.step(Tick(), self.now)
        self.job = plans[0]

    @property
    def now(self) -> Now:
        """Return a moment that is a little later than the last."""
        self.ms += 1
        return Now(self.ms, NOON)

    def record(self, number: int, task: str, action: int = 0) -> OpRecord:
        """Return what a node says of an operation of resource *number*."""
        return OpRecord(
            resource=f"r{number}",
            agent=DUMMY,
            key=f"r{number}_{task}_0",
            task=task,
            interval_ms=0,
            call=number + 1,
            rc=0,
            status=0,
            reason="",
            term=1,
            transition=1,
            action=action,
            target_rc=0,
            changed_s=0,
            exec_ms=5,
            queue_ms=0,
            digest="",
        )

    def step(self, event: ControllerEvent) -> list[ControllerEffect]:
        """Pass *event* to the controller, and commit the claims that it proposes at once."""
        ledger = self.cluster_state.ledger
        effects = self.controller.step(event, self.now)

        # The loop also visits the effects that it appends.
        for effect in effects:
            if isinstance(effect, CommitFact) and isinstance(effect.fact, ClaimsChanged):
                ledger.apply(ledger.index + 1, effect.fact)
                effects += self.controller.step(ClaimsCommitted(), self.now)
        return effects

    def event(self) -> None:
        """Take an event that changes nothing, as most do."""
        self.controller.step(Tick(), self.now)
        assert self.controller.deadline_ms is not None

    def start_all(self) -> int:
        """Have the nodes that are left start every resource; return how many were ordered."""
        actions = tuple(
            GraphAction(
                id=n,
                kind=ActionKind.RSC,
                task="start",
                key=f"r{n}_start_0",
                node=f"n{n % 2 + 1}",
                resource=f"r{n}",
                agent=DUMMY,
            )
            for n in range(1, self.size + 1)
        )
        effects = self.step(Planned(self.job, Transition(actions)))
        orders = [
            e.message
            for e in effects
            if isinstance(e, MulticastOrder) and isinstance(e.message, Orders)
        ]
        for each in orders:
            for order in each.orders:
                record = self.record(order.action, "start", order.action)
                self.step(OperationReported(each.node, record))
        return sum(len(each.orders) for each in orders)


def main(sizes: list[int]) -> None:
    """Print the figures for each of *sizes*."""
    rows = []
    for size in sizes or SIZES:
        dc = Dc(size)
        dc.event()
        began = time.process_time()
        for _ in range(100):
            dc.event()
        event_ms = (time.process_time() - began) * 10

        dc = Dc(size, is_stopped=True)
        began = time.process_time()
        assert dc.start_all() == size
        rows.append([size, f"{event_ms:.2f} ms", f"{time.process_time() - began:.2f} s"])
    print(tabulate(rows, ["resources", "one event", "all starts"], disable_numparse=True))


if __name__ == "__main__":
    main([int(word) for word in sys.argv[1:]])
