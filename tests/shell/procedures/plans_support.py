"""Helpers that `test_plans.py` shares with other tests."""

from datetime import UTC, datetime

from pcsx.cib.document import Cib
from pcsx.shell.preview.placement import settled

NOON = datetime(2030, 1, 1, 12, tzinfo=UTC)


def primitive(id: str, inner: str = "", agent: str = "Dummy") -> str:
    return (
        f'<primitive id="{id}" class="ocf" provider="heartbeat" type="{agent}">{inner}</primitive>'
    )


def pairs(id: str, tag: str, name: str, value: str) -> str:
    return f'<{tag} id="{id}"><nvpair id="{id}-1" name="{name}" value="{value}"/></{tag}>'


def location(id: str, node: str, score: str) -> str:
    return f'<rsc_location id="{id}-{node}" rsc="{id}" node="{node}" score="{score}"/>'


def running(resources: str, constraints: str = "", scores: tuple[str, ...] = ("",) * 3) -> Cib:
    names = "".join(
        f'<node id="{n}" uname="n{n}">'
        f"{score and pairs(f'p{n}', 'instance_attributes', 'master-db', score)}</node>"
        for n, score in enumerate(scores, 1)
    )
    states = "".join(
        f'<node_state id="{n}" uname="n{n}" in_ccm="true" crmd="online" join="member" '
        'expected="member"/>'
        for n in (1, 2, 3)
    )
    text = f"""<cib validate-with="pacemaker-3.9" have-quorum="1"><configuration><crm_config>
 {pairs("c", "cluster_property_set", "stonith-enabled", "false")}</crm_config><nodes>{names}</nodes>
 <resources>{resources}</resources><constraints>{constraints}</constraints></configuration>
 <status>{states}</status></cib>"""
    return settled(Cib.from_bytes(text.encode()), NOON)
