"""Carries a node's transient attributes from one run of its daemon to the next.

The attributes describe the machine and its resources, and both outlive the daemon. Without them, a
restart would move the services that need `pingd`, demote a primary, end a standby, and lift the
bans that fail counts have earned. The next run restores them before its first status, so that no DC
of any release schedules without them. It discards them if it then learns that it has been fenced.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.agents.outcome import DEGRADED_PROMOTED, RUNNING_PROMOTED
from pcsx.cib.changes.running_state import TransientKind, kind_of
from pcsx.cib.state.saved_attributes import (
    REFRESH_MS,
    ContainerAttributes,
    SavedAttributes,
    carried,
    is_carried,
)
from pcsx.cib.state.status import placed
from pcsx.cib.state.transient import PRIVATE
from pcsx.cib.state.uncommitted_tickets import UNCOMMITTED_TICKETS
from pcsx.daemon.effects import SaveAttributes
from pcsx.daemon.state.messages import Pairs
from pcsx.daemon.state.node_states import DONE, PENDING
from pcsx.daemon.state.records import OpRecord
from pcsx.values import Now

FRESH_MS: Final = 120_000
"""After a longer absence, what agents have observed about their data no longer counts."""
_SCORE_PREFIX: Final = "master-"


class Carryover:
    """The attributes that this run has inherited, and whether its own need to be saved."""

    def __init__(self) -> None:
        self.is_changed = False
        """Whether an attribute has changed since the last `save`."""
        self._saved_ms = 0
        self.origin = 0
        """The run that the inherited attributes come from; 0 once they are known to be valid."""
        self._cluster = ""
        self._run = 0
        self._is_origin_drained = False
        self._inherited: set[str] = set()
        """The names of the inherited attributes that this run has not set itself."""
        self._stale_scores: dict[str, str] = {}
        self.containers: dict[str, Mapping[str, str]] = {}
        """The current attributes of the bundle nodes on this machine, which are saved too."""
        self.inherited_containers: dict[str, ContainerAttributes] = {}
        """Those of an earlier run, until their node is connected or its container is stopped."""

    def restore(self, text: str, cluster: str, run: int, now: Now) -> Pairs:
        """Begin the daemon's *run* in *cluster*; return the valid attributes of the file *text*."""
        self._cluster = cluster
        self._run = run
        saved = SavedAttributes.from_text(text)
        if saved is None or saved.cluster != cluster:
            return ()
        age_ms = now.ms - saved.at_ms
        # Use only what the directly preceding run has saved. A run in between, such as one of an
        # older release, may have changed any attribute.
        if saved.run != run - 1:
            return ()
        self.origin = saved.origin or run - 1
        self._is_origin_drained = saved.is_drained
        self._stale_scores = dict(saved.stale_scores)
        self.inherited_containers = {container.node: container for container in saved.containers}
        return self.inherit(saved.attributes, age_ms)

    def inherit(self, saved: Pairs, age_ms: int) -> Pairs:
        """Return those of the *saved* attributes that are still valid after *age_ms*."""
        attributes = dict(saved)
        for name in list(attributes):
            # Drop the record of unfencing. A drained node can be cut off from its storage without
            # its daemon ever hearing of it.
            if self._is_origin_drained and kind_of(name) is TransientKind.UNFENCING:
                del attributes[name]
            # Set an old promotion score aside. A replica may have fallen behind meanwhile, and
            # that score could get it promoted.
            elif age_ms > FRESH_MS and placed(name)[1].startswith(_SCORE_PREFIX):
                self._stale_scores[name] = attributes.pop(name)
            # Drop old private attributes. Agents compare them, such as positions in a log, to
            # elect a primary.
            elif age_ms > FRESH_MS and name.startswith(PRIVATE) and name != UNCOMMITTED_TICKETS:
                del attributes[name]
        self._inherited = set(attributes)
        return tuple(attributes.items())

    def note_changes(self, pairs: Pairs) -> None:
        """Record that this run has set or deleted the attributes *pairs*."""
        for name, _ in pairs:
            self._inherited.discard(name)
            self._stale_scores.pop(name, None)
            self.is_changed = self.is_changed or is_carried(name)

    def scores_confirmed_by(self, record: OpRecord) -> Pairs:
        """Return the stale score of an instance that *record* shows to be promoted still.

        Many agents set a score only when they start or promote, and a primary without one would be
        demoted. Any other result of the instance discards its stale score.
        """
        if not self._stale_scores or record.status == PENDING:
            return ()
        names = {_SCORE_PREFIX + id for id in (record.resource, record.resource.partition(":")[0])}
        scores = tuple(pair for pair in self._stale_scores.items() if placed(pair[0])[1] in names)
        self.note_changes(scores)
        is_promoted = record.status == DONE and record.rc in (RUNNING_PROMOTED, DEGRADED_PROMOTED)
        return scores if is_promoted else ()

    def is_recovered(self, last_ended_run: int) -> bool:
        """Return whether the cluster has recovered the resources of `origin` on other nodes.

        *last_ended_run* is the newest run that the cluster knows to be over. A run that was not
        drained is over only after its fencing, or after a takeover without fencing.
        """
        return 0 < self.origin <= last_ended_run and not self._is_origin_drained

    def settle(self, *, is_fenced: bool) -> Pairs:
        """Keep the inherited attributes for good; if *is_fenced*, return their deletions.

        The score of a former primary would compete with that of its successor, and a node that was
        cut off from its storage would not be unfenced.
        """
        deletions = tuple((name, "") for name in sorted(self._inherited)) if is_fenced else ()
        if is_fenced:
            self._stale_scores.clear()
            self.inherited_containers.clear()
        self.origin = 0
        self._is_origin_drained = False
        self.is_changed = True
        self._inherited.clear()
        return deletions

    def is_due(self, now: Now) -> bool:
        """Return whether to `save`, after a change or to record that this run is still alive."""
        return self.is_changed or now.ms >= self._saved_ms + REFRESH_MS

    def save(
        self, attributes: Mapping[str, str], now: Now, *, is_drained: bool = False
    ) -> SaveAttributes:
        """Return the effect that saves *attributes*. *is_drained* is set by a clean, empty exit."""
        self.is_changed = False
        self._saved_ms = now.ms
        containers = self.inherited_containers | {
            node: ContainerAttributes(node, now.ms, carried(values.items()))
            for node, values in self.containers.items()
        }
        saved = SavedAttributes(
            self._cluster,
            self._run,
            now.ms,
            carried(attributes.items()),
            is_drained=self._is_origin_drained if self.origin else is_drained,
            origin=self.origin,
            stale_scores=tuple(sorted(self._stale_scores.items())),
            containers=tuple(containers.values()),
        )
        return SaveAttributes(saved.to_text())
