"""The methods of `Cluster` that add remote nodes, guests and bundles, and look at them."""

from typing import Any, Final

from lxml import etree

from pcsx.cib.changes.patch import diff
from pcsx.protocol import Commit, RemoteAdd, WitnessAdd
from tests.sim.machine import Machine
from tests.sim.witness import SimulatedWitness

KEY: Final = bytes(range(1, 33))
"""The bootstrap key that all machines have."""
CONNECTION: Final = """<primitive id="{0}" class="ocf" provider="pacemaker" type="remote">
<instance_attributes id="{0}-i"><nvpair id="{0}-s" name="server" value="{1}"/></instance_attributes>
<operations><op id="{0}-m" name="monitor" interval="30s" timeout="30s"/></operations></primitive>"""

GUEST: Final = """<primitive id="{0}" class="ocf" provider="pcsx" type="dummy">{1}
<operations><op id="{0}-m" name="monitor" interval="5s"/></operations></primitive>"""
GUEST_META: Final = """<meta_attributes id="{0}-meta">
<nvpair id="{0}-n" name="remote-node" value="{1}"/>
<nvpair id="{0}-a" name="remote-addr" value="{2}"/>
</meta_attributes>"""

BUNDLE: Final = """<bundle id="box"><podman image="local/db:1" replicas="{0}" promoted-max="1"/>
<network control-port="3121"/><primitive id="sql" class="ocf" provider="test" type="sql">
<operations><op id="m1" name="monitor" interval="10s" role="Promoted"/>
<op id="m2" name="monitor" interval="11s" role="Unpromoted"/></operations></primitive></bundle>"""


class Provisioning:
    """Does what an administrator would, through the daemons' requests."""

    def add_witness(self) -> None:
        """Start a witness, and give it a vote."""
        self.witness = SimulatedWitness(self)
        call = self.ask(1, WitnessAdd(self.witness.token.to_text()))
        self.until(lambda: call.done, 20_000)
        assert call.ok is not None, call.replies

    def add_remote(self) -> Machine:
        """Add a machine and have it be a remote node, as `cluster node add-remote` does."""
        machine = self._adopted()
        connection = CONNECTION.format(machine.name, f"10.0.0.{machine.id}")
        self.edit(lambda tree: append_to(tree, "configuration/resources", connection))
        return machine

    def add_guest(self, resource: str) -> Machine:
        """Add a machine that runs as *resource*, and have it be a guest node."""
        # The judge learns at the start which boot runs the machine.
        self.judge.exclusive.add(resource)
        self.edit(
            lambda tree: append_to(tree, "configuration/resources", GUEST.format(resource, ""))
        )
        self.until(lambda: bool(self.active(resource)), 20_000)
        machine = self._adopted()
        self.guests[resource] = machine
        meta = GUEST_META.format(resource, machine.name, f"10.0.0.{machine.id}")
        guest = GUEST.format(resource, meta)
        self.edit(lambda tree: append_to(tree, "configuration/resources", guest))
        return machine

    def add_bundle(self, replicas: int, on: tuple[str, ...] = ()) -> None:
        """Have the bundle `box` with a promotable service; it prefers the nodes *on*."""

        def change(tree: etree._Element) -> None:
            append_to(tree, "configuration/resources", BUNDLE.format(replicas))
            for node in on:
                location = f'<rsc_location id="box-on-{node}" rsc="box" node="{node}" score="100"/>'
                append_to(tree, "configuration/constraints", location)

        self.edit(change)

    def inside(self) -> dict[str, str]:
        """Return the state of each service in a container, by container and service."""
        return {
            inside: state
            for machine in self.machines.values()
            if machine.powered
            for inside, state in machine.services.items()
            if "/" in inside
        }

    def _adopted(self) -> Machine:
        """Return a new machine that has become a remote node of this cluster."""
        self.bootstrap_key = KEY
        machine = self.add()
        self.boot(machine.id)
        self.run(200)
        host = f"10.0.0.{machine.id}"

        def asked() -> bool:
            call = self.ask(self.members()[0].id, RemoteAdd(machine.name, host))
            self.until(lambda: call.done, 20_000)
            if call.ok is None:
                self.log_line(machine, "sim", f"not added: {call.replies[-1]}")
            return call.ok is not None and call.ok["ready"] is True

        self.until(asked, 20_000, 300)
        self.until(lambda: self.remote_id(machine.name) != 0, 5_000)
        # Its disk counts as one of the cluster's, and holds no entry of the log.
        machine.number = self.remote_id(machine.name)
        machine.disk.blank = False
        machine.disk.snapshot = self.members()[0].disk.snapshot
        return machine

    def remote_id(self, name: str) -> int:
        """Return the number of the remote node *name*, as the log has it, or 0."""
        for machine in self.members():
            member = machine.node.member if machine.node is not None else None
            if member is not None and (known := member.ledger.remotes.named(name)):
                return known.id
        return 0

    def edit(self, change: Any) -> None:
        """Commit a change of the configuration; it is accepted as the commands have it accepted."""

        def done() -> bool:
            if not (quorate := self.quorate()):
                return False

            machine = quorate[0]
            assert machine.node is not None and machine.node.member is not None
            member = machine.node.member
            old = member.ledger.replica.cib
            version = (old.version.admin_epoch, old.version.epoch, old.version.num_updates)

            self._clients += 1
            request = Commit(
                version,
                old.digest,
                diff(old, old.edited(change)).to_bytes().decode(),
                "edit",
                f"r{self._clients}",
                1,
                force=("*",),
            )

            call = self.ask(machine.id, request)
            boots = machine.boots
            self.until(lambda: call.done or machine.boots != boots, 20_000)
            return call.ok is not None

        self.until(done, 20_000, 300)

    def quorate(self) -> list[Machine]:
        """Return the cluster nodes that have quorum, by their own account."""
        return [
            machine
            for machine in self.members()
            if machine.node is not None
            and machine.node.member is not None
            and machine.node.member.cluster_state.quorum.quorate
        ]

    def online(self, name: str) -> bool:
        """Return whether the remote node *name* is connected to a member and obeys it."""
        return bool(self.hosts_of_remote(name))

    def hosts_of_remote(self, name: str) -> list[Machine]:
        """Return the machines that believe to be obeyed by the remote node *name*."""
        return [
            machine
            for machine in self.members()
            if machine.node is not None
            and machine.node.member is not None
            and machine.node.member.remotes.connections.is_up(name)
        ]

    def host_of(self, name: str) -> Machine:
        """Return the machine that the remote node *name* is connected to."""
        return self.hosts_of_remote(name)[0]

    def prefer(self, resource: str, node: str, score: str = "100") -> None:
        """Have *resource* prefer *node*."""
        text = (
            f'<rsc_location id="{resource}-on-{node}" rsc="{resource}" node="{node}" '
            f'score="{score}"/>'
        )
        self.edit(lambda tree: append_to(tree, "configuration/constraints", text))


def append_to(tree: etree._Element, path: str, text: str) -> None:
    place = tree.find(path)
    assert place is not None
    new = etree.fromstring(text)
    for old in place.findall(f"{new.tag}[@id='{new.get('id')}']"):
        place.remove(old)
    place.append(new)
