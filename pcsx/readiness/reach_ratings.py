"""What the verdicts of `reachability.py` mean for a standby's rating, and for the status."""

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from pcsx.common import problem_kinds as kinds
from pcsx.common.assessment import Assessment, Grade
from pcsx.common.problems import Problem, new_problem
from pcsx.common.readiness_model import AddressReach

_CHOICES: Final = (
    "Check the firewall. ARP moves no address on rented machines, so there choose via=none, "
    "via=/path/to/command, via=ocf:AGENT or via=hetzner in the recipe; see "
    "docs/start/rented-machines.md."
)


def describe_target(reach: AddressReach) -> str:
    """Return the address and the port that does not answer, such as `192.0.2.9:80`."""
    address = reach["address"]
    if not reach["port"]:
        return address
    return f"[{address}]:{reach['port']}" if ":" in address else f"{address}:{reach['port']}"


def is_silent(reach: AddressReach) -> bool:
    """Return whether the other nodes have tried for long enough, and got no answer."""
    return reach["state"] in ("missed", "lost")


def assess_reach(
    addresses: Mapping[str, AddressReach], service: str, members: Collection[str], node: str
) -> Iterator[Assessment]:
    """Yield what the virtual IPs of *service* mean for its standby *node*."""
    for id, reach in addresses.items():
        if reach["is_clients_only"] or not any(member in members for member in reach["resources"]):
            continue

        if not reach["was_reached"]:
            # A worse grade would stop the rolling updates of a cluster whose clients are served.
            why = f"no other node has ever reached {id} at {describe_target(reach)}"
            yield Assessment(Grade.UNCHECKABLE, why)
        elif node in reach["failed_on"]:
            why = f"{reach['address']} was unreachable when {id} last ran on {node}"
            yield Assessment(Grade.FAILS, why, f"pcsx drill {service}")


def never_reached_problem(id: str, reach: AddressReach) -> Problem:
    """Return the warning that no other node has reached the virtual IP *id*."""
    text = (
        f"No other node has ever reached {id} at {describe_target(reach)} on {reach['node']}, so "
        f"clients might not either. {_CHOICES} If clients do reach it, and only the nodes are "
        "locked out, declare that."
    )
    return new_problem(kinds.NEVER_REACHED, text, nodes=[reach["node"]], resources=[id])


def reach_problems(addresses: Mapping[str, AddressReach]) -> Iterator[Problem]:
    """Yield a warning for each virtual IP that has never answered.

    One that has stopped answering is reported by its holder, as the health of the resource.
    """
    for id, reach in addresses.items():
        if is_silent(reach) and not reach["was_reached"]:
            yield never_reached_problem(id, reach)
