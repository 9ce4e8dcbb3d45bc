"""Requests that add a machine as a remote node, and remove one.

A remote node runs resources without being a cluster member, as with Pacemaker Remote. The machine
must run a daemon that belongs to no cluster. *Adoption* is the dialogue in which it receives its
credentials.
`context.on_leader(serve, ...)` calls `serve` on the leader, forwarding the request if needed.
"""

from collections.abc import Mapping
from dataclasses import replace

from pcsx.cib.nodes.remote import NodeKind
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.member import Member
from pcsx.daemon.remote.cluster_side.adopting import Adopted
from pcsx.daemon.remote.credentials import RemoteCredentials
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.requests.reading import bytes_of
from pcsx.daemon.state.remote_registry import RemoteAdded, RemoteEntry, RemoteRemoved
from pcsx.errors import Failed, NoQuorum, PcsxError
from pcsx.protocol import RemoteAdd, RemoteRecord, RemoteRemove
from pcsx.ring.config import Address
from pcsx.ring.config_changes import require_settled_suite
from pcsx.ring.port import Proposed
from pcsx.values import Now, split_address


def add(context: RequestContext, request: RemoteAdd, now: Now) -> list[Effect]:
    """Connect to the machine, give it its credentials, and commit its public key."""
    member = context.member
    if not member.cluster_state.quorum.quorate:
        raise NoQuorum("adding a remote node requires quorum")
    require_settled_suite(member.cluster_state.config, "add a remote node")
    address = _validated_address(member, request)
    credentials = RemoteCredentials(request.name, member.cluster_state.config, member.config_index)

    def on_adopted(result: Adopted | Failed, later: Now) -> list[Effect]:
        if isinstance(result, Failed):
            return list(context.fail(result))
        # The machine's key is valid only for the cipher suite in its credentials, so it could not
        # authenticate after a change of the suite.
        if member.cluster_state.config.suites != credentials.config.suites:
            error = Failed("the cipher suite was changed in the meantime", "Try again.")
            return [*adoption.finish(start_remote=False), *context.fail(error)]
        remote_record = RemoteRecord(request.name, result.key.hex())

        def on_recorded(answer: Mapping[str, object] | PcsxError, last: bool) -> list[Effect]:
            is_added = not isinstance(answer, PcsxError)
            return [*adoption.finish(start_remote=is_added), *context.answer(answer, last)]

        try:
            return list(
                record(
                    replace(context, request=remote_record, answer=on_recorded),
                    remote_record,
                    later,
                )
            )
        except PcsxError as error:
            return list(on_recorded(error, True))

    adoption = member.remotes.adopt(credentials, address, on_adopted, now)
    return list(adoption.begin())


def _validated_address(member: Member, request: RemoteAdd) -> Address:
    """Return the machine's address; raise `Failed` if its name is taken or the address invalid."""
    if member.cluster_state.config.named(request.name) is not None:
        raise Failed(f"{request.name} is already a cluster node")
    split = split_address(request.address, member.cluster_state.config.nodes[0].addresses[0].port)
    if split is None:
        raise Failed(f"{request.address!r:.60} is not a valid address", "Use HOST or HOST:PORT.")
    return Address(*split)


def record(context: RequestContext, request: RemoteRecord, now: Now) -> list[Effect]:
    """Commit the key of a remote node, as the leader."""

    def serve(member: Member) -> list[Effect]:
        require_settled_suite(member.ring.log.voters.newest, "add a remote node")
        key = bytes_of(request.key, "its key", 32)
        replaced = member.ledger.remotes.named(request.name)
        if replaced is not None and key not in replaced.keys:
            _require_replaceable(member, replaced)
        fact = RemoteAdded(request.name, key, context.user)

        def on_proposed(proposed: Proposed, _: Now) -> list[Effect]:
            if not proposed.is_committed:
                return list(context.fail(NoQuorum(f"the node was not added: {proposed.refusal}")))
            return list(context.ok({"added": request.name, "ready": True}))

        return list(member.proposals.propose(fact, now, on_proposed))

    return context.on_leader(serve, now)


def remove(context: RequestContext, request: RemoteRemove, now: Now) -> list[Effect]:
    """Remove a remote node, on the leader, and tell its machine to delete its credentials."""

    def serve(member: Member) -> list[Effect]:
        remote = member.ledger.remotes.named(request.name)
        if remote is None:
            return list(context.ok({"removed": request.name, "already": True}))
        # `implied` has the nodes that resources in the CIB define.
        if (cib_node := member.cluster_state.implied.get(request.name)) is not None:
            hint = (
                "To remove both the node and its connection, run: pcsx cluster node delete-remote "
                f"{request.name}"
            )
            if cib_node.kind is NodeKind.GUEST:
                hint = (
                    "To remove both the node and its connection, run: pcsx cluster node "
                    f"delete-guest {request.name}"
                )
            raise Failed(f"the connection to {request.name} is still configured", hint)
        _require_drained(member, remote)
        if not request.force:
            _require_no_claims(member, remote)
        released = _claimed_on(member, remote)
        split = split_address(
            request.address, member.cluster_state.config.nodes[0].addresses[0].port
        )
        effects: list[Effect] = []
        # Best effort, and only if the client knows the machine's address. The removal is committed
        # whether or not the machine responds.
        if split is not None:
            effects += member.remotes.absent.tell_to_leave(remote, Address(*split), now)

        def on_proposed(proposed: Proposed, _: Now) -> list[Effect]:
            if not proposed.is_committed:
                return list(context.fail(NoQuorum(f"the node was not removed: {proposed.refusal}")))
            return list(context.ok({"removed": request.name, "released": released}))

        fact = RemoteRemoved(remote.id, context.user)
        return [*effects, *member.proposals.propose(fact, now, on_proposed)]

    return context.on_leader(serve, now)


def _claimed_on(member: Member, remote: RemoteEntry) -> list[str]:
    """Return the resources that may be running on *remote*, sorted."""
    if (interlock := member.controller.runs.interlock) is not None:
        return interlock.resources_on(remote.id)
    return sorted({claim.resource for claim in member.ledger.claims if claim.node == remote.id})


def _require_replaceable(member: Member, remote: RemoteEntry) -> None:
    """Refuse to give the name of *remote* to another machine, if that would release claims."""
    if resources := _claimed_on(member, remote):
        raise Failed(
            f"another machine named {remote.name} might still be running {', '.join(resources)}",
            f"Make sure that it is off, and then run: pcsx stonith confirm {remote.name}",
        )


def _require_no_claims(member: Member, remote: RemoteEntry) -> None:
    """Refuse to forget a node that may be running resources, because that releases its claims."""
    if resources := _claimed_on(member, remote):
        kind = "guest" if remote.name in member.ledger.remotes.machines else "remote"
        raise Failed(
            f"{remote.name} is no longer configured, but was not removed because it might still be "
            f"running {', '.join(resources)}",
            f"Make sure that it is off, and then run: pcsx stonith confirm {remote.name}; pcsx "
            f"cluster node delete-{kind} {remote.name}",
        )


def _require_drained(member: Member, remote: RemoteEntry) -> None:
    """Refuse to forget a connected node whose resources would then start a second time."""
    node = member.cluster_state.node_table.nodes.get(remote.id)
    if node is None or not node.present or not node.history.active:
        return
    kind = "guest" if remote.name in member.ledger.remotes.machines else "remote"
    raise Failed(
        f"{remote.name} is no longer configured, but stays connected because it is still running "
        f"{', '.join(node.history.active)}",
        "Resources that are unmanaged, in maintenance or have failed to stop cannot move. Once "
        f"they have moved, run: pcsx cluster node delete-{kind} {remote.name}",
    )
