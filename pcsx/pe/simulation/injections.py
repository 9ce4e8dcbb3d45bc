"""Hypothetical events for a simulation, as plain data. `whatif.py` applies them to a CIB.

They are in a separate module so that the many simulations without events need not import
`whatif.py`, and start faster.
"""

from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class InjectedEvents:
    """The changes to apply before a simulation."""

    quorum: str | None = None
    watchdog: str | None = None
    nodes_up: tuple[str, ...] = ()
    nodes_down: tuple[str, ...] = ()
    nodes_failed: tuple[str, ...] = ()
    tickets_granted: tuple[str, ...] = ()
    tickets_revoked: tuple[str, ...] = ()
    tickets_standby: tuple[str, ...] = ()
    tickets_activated: tuple[str, ...] = ()
    operations: tuple[str, ...] = ()
    """Each `RESOURCE_TASK_INTERVAL@NODE=RC`."""
    attributes: tuple[str, ...] = ()
    """Each `NAME=VALUE@NODE`: a transient node attribute, deleted when the node restarts."""
    cleaned: tuple[str, ...] = ()
    """Each `RESOURCE@NODE`, or `RESOURCE` for all nodes: its failures are cleared."""

    def __bool__(self) -> bool:
        """Return whether there are any changes."""
        return bool(
            self.quorum is not None
            or self.watchdog is not None
            or self.nodes_up
            or self.nodes_down
            or self.nodes_failed
            or self.tickets_granted
            or self.tickets_revoked
            or self.tickets_standby
            or self.tickets_activated
            or self.operations
            or self.attributes
            or self.cleaned
        )
