"""Helpers that `test_impact.py` shares with other tests."""

from datetime import UTC, datetime

from pcsx.change.impact.findings import FindingRules, impact_findings
from pcsx.change.impact.planner import ImpactPlanner, NodeFaults, PlannedOperation
from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes
from pcsx.errors import Severity
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.whatif import inject_events
from pcsx.shell.preview.placement import settled

WALL = datetime(2026, 1, 1, tzinfo=UTC)
NODES = ("n1", "n2", "n3")
ON_N1 = '<rsc_location id="home" rsc="web" node="n1" score="1"/>'


def primitive(id: str, inner: str = "") -> str:
    return f'<primitive id="{id}" class="ocf" provider="pcsx" type="dummy">{inner}</primitive>'


DATABASE = (
    '<clone id="db-clone"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/>'
    f"</meta_attributes>{primitive('db')}</clone>"
)


def after(cib: Cib, **events) -> Cib:
    cib = inject_events(cib, InjectedEvents(**events), WALL, start_is_fatal=True).cib
    return settled(settled(cib, WALL), WALL)


def cluster(definitions: str = primitive("web"), constraints: str = ON_N1, **events) -> Cib:
    text = (
        '<cib have-quorum="1" validate-with="pacemaker-3.9"><configuration><crm_config>'
        '<cluster_property_set id="o"><nvpair id="f" name="stonith-enabled" value="false"/>'
        f"</cluster_property_set></crm_config><nodes/><resources>{definitions}</resources>"
        f"<constraints>{constraints}</constraints></configuration><status/></cib>"
    )
    return after(Cib.from_bytes(text.encode()), nodes_up=NODES, **events)


def edited(cib: Cib, old: str, new: str) -> Cib:
    return Cib.from_bytes(cib.to_bytes().replace(old.encode(), new.encode(), 1))


def verdict(base: Cib, operation: PlannedOperation, starts=(), unusable=()) -> list[str]:
    faults = NodeFaults(dict(starts), dict(unusable))
    impact = ImpactPlanner(base, operation, WALL).plan(faults)
    return [
        f"{'refused' if finding.severity is Severity.ERROR else 'warning'}: {finding.text}"
        for finding in impact_findings(impact, faults, FindingRules(moves=None))
    ]


def standby(base: Cib, *names: str, **faults) -> list[str]:
    new = nodes.set_on_all(base, list(names), {"standby": "on"})
    return verdict(base, PlannedOperation(new), **faults)


def database_with_reader_on_primary() -> Cib:
    """Return a cluster whose primary is on n1, and whose replicas are not readable."""
    meta = (
        '<meta_attributes id="r"><nvpair id="rn" name="pcsx-reads" value="db"/></meta_attributes>'
    )
    definitions = DATABASE.replace(primitive("db"), primitive("db", meta)) + primitive("reader")
    rule = (
        '<rsc_location id="l" rsc="reader"><rule id="lr" score="-INFINITY">'
        '<expression id="le" attribute="pcsx-reads-db" operation="not_defined"/>'
        "</rule></rsc_location>"
    )
    attributes = ("master-db=10@n1", "master-db=5@n2", "pcsx-reads-db=primary@n1")
    return cluster(definitions, rule, attributes=attributes)
