"""The state directory of a simulated machine, as its node joins and leaves clusters."""

from dataclasses import replace
from typing import Final

from pcsx.daemon import effects as out
from pcsx.daemon import events
from pcsx.ring.port import HardState, Snapshot
lazy from tests.sim.cluster import Cluster
lazy from tests.sim.machine import Machine

STORED_MS: Final = 2
type Order = (
    out.StoreNewCluster
    | out.DiscardClusterState
    | out.DistrustLog
    | out.StartNewBoot
    | out.RememberStopped
)


class Storage:
    """Does what daemons ask of the state directories of their machines."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster

    def act(self, machine: Machine, order: Order) -> None:
        """Do what the daemon of *machine* asks for, and answer it."""
        disk = machine.disk
        boot_record = None
        failure = machine.disk.failing

        if isinstance(order, out.RememberStopped):
            machine.out = ("ever" if order.lasting else "boots") if order.on else ""
            return
        # Pending writes to the log complete first.
        if not isinstance(order, out.DistrustLog):
            while machine.pending and not failure:
                disk.write(machine.pending.popleft())

        match order:
            case out.DistrustLog(_, _, boot):
                disk.disown(boot)
                failure = ""
            case _ if failure:
                pass
            case out.StoreNewCluster(_, _, me, secrets, snapshot, boot):
                keys = tuple(key for _, key in sorted(secrets))
                self._begin(machine, snapshot, me, boot, keys)
            case out.DiscardClusterState():
                self._cluster.judge.forgotten(machine)
                self._begin(machine, replace(disk.snapshot, state=b""), 0, 0, ())
                machine.disk.blank = True
                machine.out = ""
            case out.StartNewBoot() if disk.blank:
                failure = "no state of this cluster is stored here"
            case out.StartNewBoot():
                machine.out = ""
                chance = self._cluster.random.getrandbits(56)
                boot_record = disk.open(machine.node_id, self._cluster.psk, chance)

        stored = events.Stored(order.ticket, boot_record, failure)
        self._cluster._schedule_event(machine, STORED_MS, self._cluster._step_node, stored)

    def _begin(
        self, machine: Machine, snapshot: Snapshot, me: int, boot: int, keys: tuple[bytes, ...]
    ) -> None:
        """Replace the state on the disk, and keep only the node's own keys."""
        old = machine.disk
        machine.disk = type(old)(
            snapshot,
            HardState(boot_counter=boot),
            keys=keys,
            identity=old.identity,
            former=old.former,
            coming=old.coming,
            slow_ms=old.slow_ms,
        )
        machine.number = me
        self._cluster.disturbances += 1
        self._cluster.judge.restored(machine)
