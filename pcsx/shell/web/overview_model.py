"""The definition of the overview, which `overview.py` computes and the web UI's scripts draw."""

from typing import Literal, NotRequired, TypedDict

from pcsx.common.problems import Problem
from pcsx.common.readiness_model import Readiness
from pcsx.common.status_model import ServiceDetails

RowLevel = Literal["good", "warning", "critical", "idle"]
ServiceAction = Literal["move", "start", "stop", "restart", "cleanup", "run-job", "clear-job"]
NodeAction = Literal["standby", "unstandby", "confirm-off"]


class ClusterRow(TypedDict):
    """The cluster, as seen from the node `me`."""

    name: str
    me: str
    quorate: bool
    maintenance: bool
    version: str


class PageHeadline(TypedDict):
    """The summary of the cluster's state, and the short `facts` beside it."""

    level: RowLevel
    text: str
    facts: list[str]


class NodeRow(TypedDict):
    """A node. It `leads` if it is the DC, and its absence is `planned` if it has left cleanly."""

    name: str
    phase: str
    text: str
    level: RowLevel
    leads: bool
    kind: str
    running: int
    since_s: int
    standby: bool
    maintenance: bool
    planned: bool
    actions: list[NodeAction]


class ResourceRow(TypedDict):
    """A top-level resource. `parts` names its primitives, and `power` marks a fence device."""

    id: str
    kind: str
    power: bool
    parts: list[str]
    on: dict[str, list[list[str]]]
    """The name and the state of each primitive, by node."""
    level: RowLevel
    note: str
    managed: bool
    disabled: bool
    disabled_parts: list[str]
    actions: list[ServiceAction]
    health: NotRequired[list[list[str]]]
    """The primitive, node, text and severity of each agent's report."""
    service: NotRequired[ServiceDetails]
    copies: NotRequired[list[str]]
    """The nodes with an up-to-date copy of its volume."""


class Overview(TypedDict):
    """What the web UI shows for one moment. `order` has the ids of the `rows`, from the top."""

    cluster: ClusterRow
    headline: PageHeadline
    nodes: list[NodeRow]
    order: list[str]
    rows: dict[str, ResourceRow]
    problems: list[Problem]
    reserve: Readiness


class OverviewDelta(TypedDict, total=False):
    """The parts of an overview that have changed. A row that no longer exists is None."""

    cluster: ClusterRow
    headline: PageHeadline
    nodes: list[NodeRow]
    order: list[str]
    rows: dict[str, ResourceRow | None]
    problems: list[Problem]
    reserve: Readiness
