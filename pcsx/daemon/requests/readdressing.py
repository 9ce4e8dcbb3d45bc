"""Changes a link's addresses without quorum, after the cluster has moved to another network.

At first the addresses are only used, and passed on to the other nodes. They change no vote, so they
cannot create a second quorum. Once the nodes have found each other, a leader commits them.
"""

from collections.abc import Callable

from pcsx.daemon.effects import Effect
from pcsx.daemon.requests.context import RequestContext
from pcsx.errors import Failed, NoCluster, PcsxError
from pcsx.ring.config import Address
from pcsx.ring.config_changes import with_addresses, with_link_moved
from pcsx.values import Now


def update_without_quorum(
    context: RequestContext,
    link: int,
    addresses: dict[str, Address],
    via_leader: Callable[[Now], list[Effect]],
) -> list[Effect]:
    """Use *addresses* for *link* at once if this node has lost its address on that link.

    Otherwise call *via_leader*, which makes the change in the usual way.
    """
    member = context.member
    contacts = context.node.contacts
    with_link_moved(member.ring.log.voters.newest, link, addresses)  # raises for invalid input
    stored = member.ring.log.voters.newest.node(member.me).addresses

    def apply_addresses(missing: dict[int, Address], now: Now) -> list[Effect]:
        if member.gone:
            raise NoCluster("this node left the cluster before it could respond")
        # A node that lacks quorum for another reason must not queue a change: it would be
        # committed unexpectedly, whenever quorum returns.
        if link not in missing or member.cluster_state.quorum.quorate:
            return via_leader(now)
        name = member.cluster_state.name
        if name not in addresses and member.me not in member.ring.new_addresses:
            text = f"the address {missing[link].host} is not assigned to any interface of {name}"
            raise Failed(text, f"Add {name}=ADDRESS to the command.")
        config = with_addresses(member.ring.log.voters.newest, member.ring.new_addresses)
        config = with_link_moved(config, link, addresses)
        effects = contacts.readdress(
            member, {node.id: node.addresses for node in config.nodes}, now
        )
        return [*effects, *context.ok({"links": "update", "pending": True})]

    def on_checked(missing: dict[int, Address], now: Now) -> list[Effect]:
        try:
            return apply_addresses(missing, now)
        except PcsxError as error:
            return context.fail(error)

    return contacts.find_missing(stored, on_checked)
