"""Read from the configuration which resources depend on a storage resource."""

from collections.abc import Iterable

from pcsx.cib.document import Cib, by_sections
from pcsx.cib.resources.required_stops import without_ticket
from pcsx.cib.resources.stop_order import reachable, stop_orders
from pcsx.cib.state.tickets import dependents_of


def users_of(cib: Cib, storage: Iterable[str]) -> set[str]:
    """Return the primitives that must start after one of *storage*, directly or in a chain."""
    return reachable(storage, _dependencies(cib))


def bound_to_tickets(cib: Cib) -> set[str]:
    """Return the primitives that must stop or be demoted when some ticket is lost."""
    ids: set[str] = set()
    for ticket in dependents_of(cib):
        required = without_ticket(cib, ticket, is_standby=True)
        ids.update(required.stopped, required.demoted)
    return ids


@by_sections("resources", "constraints", "tags")
def _dependencies(cib: Cib) -> tuple[tuple[str, str], ...]:
    """Return (a, b) for each b that starts after a, and cannot run without it."""
    orders = stop_orders(cib, group_ends_only=True)
    return tuple((order.dependency, order.dependent) for order in orders if order.is_mandatory)
