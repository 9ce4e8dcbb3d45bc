"""Refuse a takeover after which the loss of a node would be handled worse than before."""

from collections.abc import Iterator
from typing import Final

from pcsx.cib.document import Cib
from pcsx.errors import Finding
from pcsx.readiness.pacemaker.comparison import (
    FailoverRegression,
    RegressionCause,
    find_regressions,
)
from pcsx.shell.pacemaker.cluster import PacemakerCluster
from pcsx.shell.pacemaker.evidence import Evidence
from pcsx.shell.takeover import instructions
from pcsx.shell.takeover.compare import with_maintenance
from pcsx.text.listing import listed

_HINTS: Final = {
    RegressionCause.FENCING: "Correct the fence devices. In pcsx, node names are case-sensitive.",
    RegressionCause.NO_STOP_WITHOUT_QUORUM: (
        "Enable fencing, or set no-quorum-policy=stop and let Pacemaker manage all resources."
    ),
}


def check_failover(old: Cib, probed: Cib, corosync_conf: str) -> Iterator[Finding]:
    """Yield what pcsx, with the CIB *probed*, would recover worse than Pacemaker with *old*."""
    # The takeover's own maintenance mode would make both forecasts equally bad.
    theirs = PacemakerCluster(Evidence(with_maintenance(old, ""), "", corosync_conf)).forecast
    by_cause: dict[tuple[RegressionCause, str], list[FailoverRegression]] = {}
    for regression in find_regressions(theirs, with_maintenance(probed, "")):
        by_cause.setdefault((regression.cause, regression.why), []).append(regression)

    for (cause, why), regressions in by_cause.items():
        nodes = sorted({regression.node for regression in regressions})
        services = sorted({id for regression in regressions for id in regression.services})
        opening = f"Pacemaker would fail over {listed(services)} from {listed(nodes, 'or')}"
        if cause is RegressionCause.WAIT:
            text = f"{opening} at once, but pcsx would wait first, because {why}"
            yield Finding.warning("takeover-failover", nodes[0], text)
            continue

        hint = _HINTS.get(cause, "")
        if cause is RegressionCause.UNFENCED_PAIR:
            hint = instructions.for_unfenced_pair(services)
        text = f"{opening}, but pcsx would not, because {why}"
        yield Finding.error(
            "takeover-failover", nodes[0], text, hint=hint, force="takeover-failover"
        )
