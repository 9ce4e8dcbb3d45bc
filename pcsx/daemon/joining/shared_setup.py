"""Lets the same `pcsx cluster setup` run on several nodes at once.

Each node begins as a *founder*, which *adopts* the other nodes by sending them the new cluster. But
the first node by name accepts only one founder. The other founders then wait until the winner has
adopted their own nodes, and report its cluster as their result. The *acceptor* is the component
that accepts the winner's connection and records the adoption.
"""

from collections.abc import Callable
from typing import Any, Final

from pcsx.daemon.effects import Effect
from pcsx.daemon.joining.acceptor import ClusterAdoption, ConnectionAcceptor
from pcsx.daemon.joining.founder import Founder
from pcsx.daemon.joining.outcomes import Outcome, ProgressLine, SetupFailed, SetupSucceeded
from pcsx.daemon.joining.ring_wait import RingWait
from pcsx.daemon.joining.survey import GUEST_PROFILE, adopted_by_another, is_numeric
from pcsx.errors import Failed
from pcsx.protocol import ClusterSetup
from pcsx.ring.config import RingConfig
from pcsx.values import Now, Tick, split_address

POLL_MS: Final = 500
"""Interval in ms at which a waiting setup checks this node's acceptor, or retries."""
SAME_SETUP_WINDOW_MS: Final = 600_000
"""A setup that starts within this many ms of the node's adoption counts as the same setup."""


class SharedSetup:
    """Runs a `Founder`, or waits for the founder on another node.

    *new_founder* creates the founder for each attempt.
    """

    def __init__(
        self,
        request: ClusterSetup,
        name: str,
        acceptor: ConnectionAcceptor,
        new_founder: Callable[[], Founder],
    ) -> None:
        self._request = request
        self._name = name
        self._acceptor = acceptor
        self._new_founder = new_founder
        self._founder: Founder | None = None
        self._followed: ClusterAdoption | None = None
        """This node's adoption by another founder, whose completion this setup is waiting for."""
        self._ring_wait: RingWait | None = None
        self._poll_ms = 0
        self._timeout_at_ms = 0

    @property
    def stage(self) -> str:
        """Return the founder's stage, or `await` while waiting for another founder."""
        return self._founder.stage if self._founder is not None else "await"

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next `Tick` is needed."""
        return self._founder.deadline_ms if self._founder is not None else self._poll_ms

    @property
    def cluster(self) -> str:
        """Return the UUID of the cluster that this node's founder has created."""
        assert self._founder is not None
        return self._founder.cluster

    def begin(self, now: Now) -> list[Effect | Outcome]:
        """Begin to found the cluster, unless another node is already doing that."""
        self._timeout_at_ms = now.ms + self._request.timeout_ms
        adoption = self._current_adoption()
        # A finished adoption is this setup's result only if it is recent and matches the request.
        if adoption is not None and not self._acceptor.adopted:
            is_late = now.ms > adoption.at_ms + SAME_SETUP_WINDOW_MS
            if is_late or not matches_request(self._request, adoption.config):
                self._acceptor.adoption = None
        return self._follow_or_found(now)

    def step(self, event: Any, now: Now) -> list[Effect | Outcome]:
        """Handle an event; return effects, progress, and finally the success or failure."""
        founder = self._founder
        if founder is None:
            return self._follow_or_found(now) if isinstance(event, Tick) else []
        if founder.is_before_adoption and self._current_adoption() is not None:
            self._founder = None
            return [*founder.disconnect(), *self._follow_or_found(now)]

        outcomes = founder.step(event, now)
        has_lost = founder.stage == "over" and founder.lost_to_other_founder
        if not has_lost or now.ms >= self._timeout_at_ms:
            return outcomes

        # Another founder has won. Hide the failure, and at the next tick follow it or try again.
        self._founder = None
        self._poll_ms = now.ms + POLL_MS
        return [outcome for outcome in outcomes if not isinstance(outcome, SetupFailed)]

    def on_code_compared(self, node: str, same: bool, now: Now) -> list[Effect | Outcome]:
        """Handle the user's answer to whether *node* shows the same code."""
        return self._founder.on_code_compared(node, same, now) if self._founder is not None else []

    def abandon(self, now: Now) -> list[Effect | Outcome]:
        """Abort this setup, because its client has disconnected. Another node's setup continues."""
        self._timeout_at_ms = now.ms
        if self._founder is not None:
            return self._founder.abandon()
        return [SetupFailed(Failed("the setup was interrupted"))]

    def on_cluster_state(
        self, members: tuple[str, ...], *, quorate: bool, at_rest: bool
    ) -> list[Effect | Outcome]:
        """Handle a change of the cluster's state; finish once its founder has confirmed it."""
        if self._founder is not None:
            return self._founder.on_cluster_state(members, quorate=quorate, at_rest=at_rest)
        if self._followed is None or self._ring_wait is None:
            return []
        is_ready = self._ring_wait.is_ready(members, quorate=quorate, at_rest=at_rest)
        if not is_ready or self._acceptor.adopted or self._current_adoption() is not self._followed:
            return []
        self._acceptor.adoption = None
        return [SetupSucceeded(self._followed.config, (), by_another=True)]

    def _current_adoption(self) -> ClusterAdoption | None:
        """Return this node's adoption by another founder, unless it has left that cluster."""
        return self._acceptor.adoption if self._acceptor.adopted or self._acceptor.cluster else None

    def _follow_or_found(self, now: Now) -> list[Effect | Outcome]:
        """Follow the founder that has adopted this node; without one, try to be the founder."""
        self._poll_ms = now.ms + POLL_MS
        adoption = self._current_adoption()
        if self._followed is not None and self._followed.is_undone and self._followed.is_started:
            text = (
                "an identical setup on another node failed or was interrupted, and was rolled back"
            )
            return [SetupFailed(Failed(text, "The reason is shown on that node."))]

        if adoption is None:
            self._founder = self._new_founder()
            self._followed = None
            return self._founder.begin(now)

        if not matches_request(self._request, adoption.config):
            return [SetupFailed(adopted_by_another(self._name))]

        if adoption is not self._followed or self._ring_wait is None:
            self._ring_wait = RingWait(adoption.config, now)
            self._followed = adoption
            self._timeout_at_ms = now.ms + self._request.timeout_ms
            nodes = (f"{node.name} at {node.addresses[0].host}" for node in adoption.config.nodes)
            text = (
                "another node is already setting up this cluster; waiting for it to finish "
                f"(nodes: {', '.join(nodes)})"
            )
            return [ProgressLine("await", text)]

        if now.ms >= self._timeout_at_ms:
            return [SetupFailed(self._ring_wait.timed_out(self._request.timeout_ms))]
        return [*self._ring_wait.reminder(now)]


def matches_request(request: ClusterSetup, config: RingConfig) -> bool:
    """Return whether *config* has the name, profile, nodes and numeric addresses of *request*."""
    hosts = {str(node.name): [address.host for address in node.addresses] for node in config.nodes}
    names = sorted(node.name for node in request.nodes)
    if (config.name, sorted(hosts)) != (request.name, names):
        return False

    has_found_guests = request.detects_guests and config.profile == GUEST_PROFILE
    if config.profile != request.profile and not has_found_guests:
        return False
    if request.cipher not in ("", config.suite):
        return False

    # Each address that was given as an IP address must be in use. Host names cannot be compared.
    for node in request.nodes:
        for text in node.addresses:
            host_and_port = split_address(text, 1)  # the port does not matter
            if host_and_port is None:
                return False
            host, _ = host_and_port
            if host not in hosts[node.name] and is_numeric(host):
                return False
    return True
