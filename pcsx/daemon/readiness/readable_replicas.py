"""Sets the node attribute that says whether this node's database may serve reads.

The reader's address follows that attribute, and so does `/replica/ID` for load balancers.
"""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.resources import readers
from pcsx.cib.resources.readers import ReaderSettings
from pcsx.cib.state.transient import PRIVATE
from pcsx.common.health import OFFSET_PREFIX, parse_offset
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import CibApplied, MemberPart, NewsHandler, StatusStored
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.node_states import PENDING, NodeStatusTable
from pcsx.daemon.state.replicas import steady_role
from pcsx.readiness.replica_lag import LagJudge, PrimaryOffset
from pcsx.values import Now

INTERVAL_MS: Final = 500


class ReadableReplicas(MemberPart):
    """Judges this node's instance of each database that has `readers.NAME`."""

    def __init__(
        self, cluster_state: ClusterState, local: LocalNode, own_report: OwnReport
    ) -> None:
        self._cluster_state = cluster_state
        self._local = local
        self._own_report = own_report
        self._settings: dict[str, ReaderSettings] = {}
        self._judges: dict[str, LagJudge] = {}
        self._due_ms: int | None = None

    @property
    def deadline_ms(self) -> int | None:
        """Return when the offsets are compared next."""
        return self._due_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new configuration, and of this node's first view."""
        return dict.fromkeys((CibApplied, StatusStored), self._read_settings)

    def _read_settings(self, _news: object, now: Now) -> list[Effect]:
        section = self._cluster_state.ledger.replica.cib.section("resources")
        path = f"clone/primitive/meta_attributes/nvpair[@name='{readers.NAME}']/../.."
        primitives = [] if section is None else section.findall(path)

        self._settings = {}
        for primitive in primitives:
            if settings := readers.read_settings(primitive):
                self._settings[primitive.get("id", "")] = settings

        if self._due_ms is None and (self._settings or self._list_attributes()):
            self._due_ms = now.ms
        return []

    def _list_attributes(self) -> list[str]:
        attributes = self._local.attributes
        return [name for name in attributes if name.startswith(readers.ATTRIBUTE_PREFIX)]

    def tick(self, now: Now) -> list[Effect]:
        """Publish the verdicts that have changed."""
        self._due_ms = now.ms + INTERVAL_MS if self._settings else None
        self._judges = {id: judge for id, judge in self._judges.items() if id in self._settings}

        attributes = dict.fromkeys(self._list_attributes(), "")
        for id, settings in self._settings.items():
            attributes[readers.attribute_of(settings.name)] = self._judge(id, settings, now)
        return self._own_report.send(attributes, now)

    def _judge(self, id: str, settings: ReaderSettings, now: Now) -> str:
        """Return the value of the attribute for this node's instance of *id*."""
        state = self._cluster_state
        current = self._local.attributes.get(readers.attribute_of(settings.name), "")
        judge = self._judges.setdefault(id, LagJudge(is_readable=current == readers.REPLICA))

        # A change during a promotion would make the DC plan again, while clients are waiting.
        own = state.node_table.nodes.get(state.me)
        last = None if own is None else own.history.slots(id).get(f"{id}_last_0")
        if own is None or last is None:
            return current
        # After a stop, the daemon may exit at once, and its next run would inherit the verdict.
        if last.status == PENDING and last.task != "stop":
            return current

        role = steady_role(own.history, id)
        if role is None:
            judge.forget_replica()
            return ""

        primary = self._find_primary(id)
        if role == "Promoted":
            judge.forget_replica()
            return current if primary is None else readers.PRIMARY

        applied = _read_offset(own, id, is_primary=False)
        judge.update(primary, applied, settings.max_lag_ms, now.ms)
        if primary is None:
            return current
        return readers.REPLICA if judge.is_readable else ""

    def _find_primary(self, id: str) -> PrimaryOffset | None:
        for number, node in self._cluster_state.node_table.nodes.items():
            is_promoted = node.present and steady_role(node.history, id) == "Promoted"
            if is_promoted and (offset := _read_offset(node, id, is_primary=True)) is not None:
                return PrimaryOffset(number, offset)
        return None


def _read_offset(node: NodeStatusTable, id: str, *, is_primary: bool) -> int | None:
    text = node.attributes.get(PRIVATE + OFFSET_PREFIX + id, "")
    return parse_offset(text, is_primary=is_primary)
