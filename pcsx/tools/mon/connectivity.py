"""Compares the node attributes of ping resources with their full score, as `crm_mon` does."""

from pcsx.cib.evaluate import integer_of
from pcsx.pe.model import Node, WorkingSet
from pcsx.pe.read.parameters import params_of


def expected_scores(work: WorkingSet, node: Node) -> dict[str, int]:
    """Return the value of each ping attribute if *node* reaches all hosts, by attribute name."""
    scores: dict[str, int] = {}
    for resource in node.running:
        if resource.agent[-1].lower() in ("ping", "pingd"):
            params = params_of(work, resource, node)
            multiplier = integer_of(params.get("multiplier"))
            score = len(params.get("host_list", "").split()) * (
                1 if multiplier is None else multiplier
            )
            scores.setdefault(params.get("name") or "pingd", score)
    return scores


def connectivity_remark(value: str, expected: int | None) -> str:
    """Return what `crm_mon` prints after a ping attribute that is below its *expected* score."""
    score = integer_of(value) or 0
    if expected is None or 0 < score >= expected:
        return ""
    if score <= 0:
        return "\t: Connectivity is lost"
    return f"\t: Connectivity is degraded (Expected={expected})"
