"""The running cluster as a source of the configuration, through the local daemon."""

import os
import select
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

from pcsx.cib.changes import patch
from pcsx.cib.changes.authors import AGENT, HOLDER, VERIFIED, is_agent, is_holder
from pcsx.cib.document import Cib, Version
from pcsx.cib.state.status import bare
from pcsx.client import Client
from pcsx.errors import Failed, NoCluster, NoQuorum, TimedOut
from pcsx.protocol import (
    Changes,
    Commit,
    GetCib,
    GetStatus,
    QuorumInfo,
    RenewLease,
    Request,
    WaitIdle,
)
from pcsx.shell.sources.source import Source
from pcsx.values import score_of
lazy from pcsx.change.impact.verification import Scope
lazy from pcsx.cib.changes.replica import Change
lazy from pcsx.common.health import Condition
lazy from pcsx.common.status_model import IdleReply, StatusReply
lazy from pcsx.replies import ProgressMessage
lazy from pcsx.status.agent_health import agent_health_of

POLL_S: Final = 5.0
"""How often a long wait checks for resources that fail repeatedly, in seconds."""
SILENT_WAIT_S: Final = 15.0
"""How long a command waits before it says what for."""
RENEWAL_S: Final = 1.0
"""The shortest interval between two renewals of the lease of temporary changes, in seconds."""
FAILURES_MAX: Final = 3
ELECTION_S: Final = 10.0
"""How long a change waits for a leader when there are enough votes to elect one, in seconds."""


def missing_quorum(call: Callable[[GetStatus], StatusReply]) -> str:
    """Return why the node that *call* reaches has no quorum; empty if it has quorum."""
    cluster = call(GetStatus())["cluster"]
    return "" if cluster["quorate"] else cluster["quorum_reason"] or "too few nodes are online"


def fail_counts(cib: Cib) -> dict[str, int]:
    """Return the fail count of each resource, summed over all nodes."""
    counts: dict[str, int] = {}
    for pair in cib.tree.iterfind("status/node_state/transient_attributes//nvpair"):
        name = pair.get("name") or ""
        value = pair.get("value") or ""
        if name.startswith("fail-count-") and value.isdigit():
            resource = name.removeprefix("fail-count-").partition("#")[0]
            counts[resource] = counts.get(resource, 0) + score_of(value)
    return counts


class NewFailures:
    """Counts the failures since the status *before*; for *tracked* resources, expired ones too."""

    def __init__(self, before: Cib, tracked: frozenset[str]) -> None:
        self._counts = fail_counts(before)
        self._tracked = tracked
        self._old = self._seen = self._last_failures(before)

    def count(self, cib: Cib) -> Counter[str]:
        """Return how often each resource has failed, up to the status *cib*."""
        counts = Counter(fail_counts(cib)) - Counter(self._counts)
        self._seen |= self._last_failures(cib)
        # Count each node separately. Trying one node after another is progress.
        repeats = Counter((id, node) for id, node, _ in self._seen - self._old)
        for (id, _), times in repeats.items():
            counts[id] = max(counts[id], times)
        return counts

    def _last_failures(self, cib: Cib) -> frozenset[tuple[str, str, str]]:
        """Return the resource, the node and the time of each operation's last failure."""
        return frozenset(
            (id, node.get("id", ""), pair.get("value", ""))
            for node in cib.tree.iterfind("status/node_state")
            for pair in node.iterfind("transient_attributes//nvpair")
            if (name := pair.get("name", "")).startswith("last-failure-")
            if (id := name.removeprefix("last-failure-").partition("#")[0]) in self._tracked
        )


def limit_waits(source: object, find_scope: Callable[[], Scope | None]) -> None:
    """Have *source*, if it is a cluster, wait only for the result of *find_scope*."""
    if isinstance(source, LiveSource):
        source.find_scope = find_scope


def _is_disconnected(client: Client) -> bool:
    poll = select.poll()
    poll.register(client, select.POLLHUP)
    return bool(poll.poll(0))


class LiveSource(Source):
    """The cluster of the local daemon; the connection is opened on the first request.

    `doubt` is empty, or says why the last configuration that was read may be stale.
    """

    live = True
    is_daemon = True

    def __init__(
        self,
        timeout_s: float,
        progress: Callable[[ProgressMessage], None] | None = None,
        *,
        only_asks: bool = False,
    ) -> None:
        """Wait *timeout_s* for each response; *progress* gets the progress of long requests.

        With *only_asks*, as in a dry run, requests that would change something are not sent.
        """
        self._timeout_s = timeout_s
        self._only_asks = only_asks
        self._progress = progress
        self._client: Client | None = None
        self.begin_command()

    def begin_command(self) -> None:
        """Start a new command: the cluster records each under its own client name."""
        self._name = (AGENT if is_agent(os.environ) else "") + os.urandom(16).hex()
        self._seq = 0
        self._renewed_s = 0.0
        self.find_scope: Callable[[], Scope | None] = lambda: None
        """Returns what `settle` waits for; None stands for the whole cluster."""

    def mark_verified(self) -> None:
        """Have the cluster also clear the failures if it must undo one of the next changes."""
        if VERIFIED not in self._name and not is_holder(self._name):
            self._name += VERIFIED

    def hold_changes(self) -> None:
        """Make this command's unconfirmed changes temporary: they end soon after the command does.

        Every later request renews their lease, so a command that hangs also loses it.
        """
        if not is_holder(self._name):
            self.call(RenewLease(self._name + HOLDER))
            self._name += HOLDER

    @property
    def client_name(self) -> str:
        """Return the name under which the cluster records the changes of this command."""
        return self._name

    @property
    def client(self) -> Client:
        """Return the connection, which is made if necessary."""
        if self._client is None:
            self._client = Client(timeout_s=self._timeout_s, only_asks=self._only_asks)
        return self._client

    def cib(self) -> Cib:
        """Return the cluster's newest configuration, with its status section.

        If no leader can confirm which that is, return this node's copy and set `doubt`.
        """
        try:
            return self._read(fresh=True)
        except NoQuorum as error:
            self.doubt = str(error)
        return self._read(fresh=False)

    def newest(self) -> Cib:
        """Return the newest configuration, or raise `NoQuorum`. Wait for an election to end."""
        deadline = time.monotonic() + ELECTION_S
        while True:
            try:
                return self._read(fresh=True)
            except NoQuorum as error:
                quorum = self.call(QuorumInfo())
                has_votes = quorum["votes"] >= quorum["needed_votes"] and not quorum["blocked"]
                if not has_votes or time.monotonic() > deadline:
                    why = error if quorum["quorate"] else quorum["reason"]
                    raise NoQuorum(f"nothing can be changed on this node: {why}") from None
            time.sleep(0.1)

    def _read(self, *, fresh: bool) -> Cib:
        text = self.call(GetCib(fresh=fresh))["cib"]
        if fresh:
            self.doubt = ""
        return Cib.from_bytes(text.encode())

    def commit(
        self,
        base: Cib,
        new: Cib,
        command: str,
        *,
        force: tuple[str, ...] = (),
        confirm_s: float | None = None,
        exact: bool = False,
    ) -> Version:
        """Commit the difference between the two configurations."""
        before = bare(base)
        after = bare(new)
        change = patch.diff(before, after)
        self._seq += 1
        version = before.version
        response = self.call(
            Commit(
                base=(version.admin_epoch, version.epoch, version.num_updates),
                base_digest=before.digest,
                patch=change.to_bytes().decode(),
                command=command,
                client=self._name,
                seq=self._seq,
                force=force,
                confirm_ms=int((confirm_s or 0) * 1000),
                exact=exact,
            )
        )
        return Version(*map(int, str(response["version"]).split(".")))

    def changes(self) -> list[Change]:
        """Return the changes that the cluster has recorded, newest last."""
        return [Change.from_bytes(text.encode()) for text in self.call(Changes())["changes"]]

    def settle(self, wait_s: float) -> None:
        """Wait until the cluster has finished all actions, or those in the command's scope.

        Raises `TimedOut` after *wait_s*, with what the cluster waits for, and `Failed` if a
        resource fails repeatedly. The wait continues if another node becomes the DC.
        """
        deadline = time.monotonic() + wait_s
        waits_for = ""
        report_s = time.monotonic() + SILENT_WAIT_S
        failures: NewFailures | None = None

        while (remaining_s := deadline - time.monotonic()) > 0:
            slice_s = min(remaining_s, POLL_S)
            response = self._wait_idle(slice_s, deadline)
            if response["rested"]:  # the cluster is idle
                return

            waits_for = response["waits_for"]
            if waits_for:
                self._report_migrations()
            cib = self.cib()
            if self.is_scope_idle(response, cib):
                return

            scope = self.find_scope()
            failures = failures or NewFailures(cib, scope.resources if scope else frozenset())
            for name, times in failures.count(cib).items():
                is_affected = scope is None or name.partition(":")[0] in scope.resources
                if times >= FAILURES_MAX and is_affected:
                    text = f"{name} failed {times} times while this command was waiting"
                    raise Failed(text, f"pcsx why --failed {name}")

            if self._progress is not None and time.monotonic() >= report_s:
                report_s = time.monotonic() + SILENT_WAIT_S
                self._progress({"text": f"The cluster is {waits_for or 'still busy'} ..."})
            if not response["in_charge"]:  # the responding node is no longer the DC
                time.sleep(0.1)

        if not waits_for and (reason := missing_quorum(self.call)):
            hint = "To see which nodes are missing, run pcsx status."
            raise TimedOut(f"this node has no quorum ({reason})", wait_s, hint)
        what = f"the cluster is {waits_for}" if waits_for else "the cluster is still busy"
        raise TimedOut(
            what,
            wait_s,
            "The cluster is still applying the changes. To see the progress, run pcsx status.",
        )

    def is_scope_idle(self, response: IdleReply, cib: Cib) -> bool:
        """Return whether the cluster is busy only with resources that the command leaves alone."""
        scope = self.find_scope()
        is_current = response["in_charge"] and not self.doubt
        return bool(scope and is_current and scope.is_idle(cib, datetime.now(UTC)))

    def _report_migrations(self) -> None:
        """Pass on the progress that the agents of migrating resources show in the status."""
        if self._progress is None:
            return
        for node in self.call(GetStatus())["nodes"]:
            for id, health in agent_health_of(node).items():
                if Condition.MIGRATING in health.conditions:
                    self._progress({"text": f"{id}: {health.line}"})

    def _wait_idle(self, wait_s: float, deadline: float) -> IdleReply:
        """Ask the DC to wait until it is idle. Retry, as a node that just started knows no DC."""
        deadline = min(deadline, time.monotonic() + ELECTION_S)
        while True:
            try:
                return self.call(WaitIdle(int(wait_s * 1000)), timeout_s=wait_s + ELECTION_S + 5)
            except NoQuorum:
                if time.monotonic() >= deadline:
                    raise
            time.sleep(0.1)

    def call[ReplyT](self, request: Request[ReplyT], timeout_s: float | None = None) -> ReplyT:
        """Return the daemon's response to *request*, and report progress meanwhile."""
        if self._client is not None and _is_disconnected(self._client):  # the daemon was restarted
            self._client.close()
            self._client = None
        if is_holder(self._name):
            silence_s = 0.0 if isinstance(request, WaitIdle) else timeout_s or 0.0
            self._renew_lease(silence_s)
        return self.client.call(request, self._progress, timeout_s)

    def _renew_lease(self, silence_s: float) -> None:
        """Renew the lease before a request that may take *silence_s* longer than others."""
        if silence_s or time.monotonic() >= self._renewed_s + RENEWAL_S:
            with suppress(NoCluster):  # the node has stopped, and the request may not need it
                self.client.call(RenewLease(self._name, int(silence_s * 1000)))
            # After a renewal for a long silence, the next request renews the lease again at once.
            self._renewed_s = 0 if silence_s else time.monotonic()
