"""Refuse more private addresses than a server at Hetzner Cloud could take over."""

from collections import Counter
from collections.abc import Iterator
from datetime import datetime

from pcsx.catalog.hetzner import ADDRESS_AGENT
from pcsx.change.facts import PendingChange
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import parameters_of_agent
from pcsx.errors import Finding
from pcsx.services.hetzner.config import ALIASES_MAX
from pcsx.text.listing import listed
lazy from pcsx.readiness.candidates import Candidates
lazy from pcsx.services.hetzner.agent.addresses import is_alias


def check_alias_limit(change: PendingChange) -> Iterator[Finding]:
    """The addresses would work while they are spread out, until a failover brings them together."""
    after = _count_aliases(change.new, change.facts.wall)
    if not after:
        return

    before = _count_aliases(change.base, change.facts.wall)
    if nodes := [node for node, count in after.items() if count > max(ALIASES_MAX, before[node])]:
        text = (
            f"{listed(nodes)} may have to take over more than {ALIASES_MAX} private addresses, "
            "which is Hetzner's limit for a server"
        )
        hint = "Use a floating IP, or keep some services off those nodes with nodes=."
        yield Finding.error("address-limit", nodes[0], text, hint=hint, force="address-limit")


def _count_aliases(cib: Cib, wall: datetime) -> Counter[str]:
    """Return how many alias IPs each node may get; nothing if there are too few to matter."""
    movers = parameters_of_agent(cib, ADDRESS_AGENT.key)
    if len(movers) <= ALIASES_MAX:
        return Counter()

    candidates = Candidates(cib, wall)
    return Counter(
        node.name
        for id, params in movers
        if is_alias(params.get("ip", ""))
        for node in candidates.allowed_nodes(candidates.primitives[id])
    )
