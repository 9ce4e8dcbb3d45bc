"""Turn the requirements that nodes do not meet into the findings of a command."""

from collections.abc import Iterator, Mapping

from pcsx.errors import Finding
from pcsx.readiness.machine.needs import Unmet
from pcsx.text.listing import listed


def findings_of_unmet(id: str, unmet_by_node: Mapping[str, list[Unmet]]) -> Iterator[Finding]:
    """Yield one finding for all nodes that lack the same prerequisite of the service *id*."""
    nodes_by_unmet: dict[Unmet, list[str]] = {}
    for node, unmet_needs in unmet_by_node.items():
        for unmet in dict.fromkeys(unmet_needs):
            nodes_by_unmet.setdefault(unmet, []).append(node)

    for unmet, nodes in nodes_by_unmet.items():
        text = f"on {listed(nodes)}, {unmet.text}"
        commands = "".join(f"\n    {line}" for line in unmet.fix.splitlines())
        hint = f"Run on {', '.join(nodes)}:{commands}" if commands else ""
        if unmet.is_risk:
            yield Finding.warning("start-risk", id, f"{text}. {hint}" if hint else text)
        else:
            yield Finding.error("cannot-start", id, text, hint=hint, force="cannot-start")
