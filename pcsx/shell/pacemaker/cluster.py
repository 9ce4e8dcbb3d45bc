"""The Pacemaker cluster that a command is about: its status and its failover readiness."""

from __future__ import annotations

import os
from datetime import UTC, datetime
from functools import cached_property

from pcsx.cib.document import Cib
from pcsx.cib.nodes.members import members_of
from pcsx.cib.pacemaker.of_pacemaker import (
    for_predictions,
    has_status,
    is_from_pcsx,
    pacemaker_version,
    without_unknown_options,
)
from pcsx.cib.state.triggers import exempt_triggers
from pcsx.pe.model import WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.readiness.forecast import NEEDS_FAILOVER
from pcsx.readiness.pacemaker.facts import PacemakerForecast, StackFacts, predict_failovers
from pcsx.shell.base.called import is_called
from pcsx.shell.context import CommandContext
from pcsx.shell.pacemaker.access import mark_output
from pcsx.shell.pacemaker.evidence import Evidence
from pcsx.shell.pacemaker.settings import parse_sbd, parse_votes
from pcsx.shell.pacemaker.source import PacemakerSource
from pcsx.status.build import PacemakerFacts, status_object
from pcsx.status.model import Status
from pcsx.values import count_of


def find_pacemaker(run: CommandContext, *, is_assumed: bool = False) -> PacemakerCluster | None:
    """Return the Pacemaker cluster that *run* reads, or None if it reads something else.

    With *is_assumed*, a file that names no manager counts as Pacemaker's.
    """
    if run.is_live or (is_called("pcs", "crm") and not run.is_read_only):
        return None
    cib = run.cib()
    if isinstance(run.source, PacemakerSource):
        return PacemakerCluster(run.source.evidence)
    if is_from_pcsx(cib) or not (is_assumed or pacemaker_version(cib)):
        return None
    mark_output(run, evidence := Evidence(cib, run.file or ""))
    return PacemakerCluster(evidence)


def time_of_cib(cib: Cib) -> datetime:
    """Return when the scheduler was run on *cib*, or else the present time."""
    time_s = count_of(cib.tree.get("execution-date", ""))
    return datetime.fromtimestamp(time_s, UTC) if 0 < time_s < 1 << 34 else datetime.now(UTC)


class PacemakerCluster:
    """The cluster as its *evidence* shows it at the time `wall`."""

    def __init__(self, evidence: Evidence) -> None:
        self.evidence = evidence
        self.cib = for_predictions(evidence.cib)
        if evidence.node:  # a file may have been converted for a later release
            self.cib = without_unknown_options(self.cib)
        self.wall = datetime.now(UTC) if evidence.node else time_of_cib(self.cib)

    def read_status(self) -> tuple[Status, WorkingSet]:
        """Return the status, and the working set that it comes from."""
        forecast = self.forecast if has_status(self.cib) else None
        facts = PacemakerFacts(bool(self.evidence.node), forecast)
        return status_object(self.cib, None, self.wall, facts)

    @cached_property
    def forecast(self) -> PacemakerForecast:
        """What the loss of each node would do."""
        votes = parse_votes(self.evidence.corosync_conf, dict(members_of(self.cib)))
        stack = StackFacts(votes, parse_sbd(self.evidence.sbd_config))
        if self.evidence.node:
            stack = self._with_local_facts(stack)
        return predict_failovers(exempt_triggers(self.cib, NEEDS_FAILOVER), self.wall, stack)

    def _with_local_facts(self, stack: StackFacts) -> StackFacts:
        from pcsx.shell.pacemaker.local import current_votes
        from pcsx.shell.pacemaker.machine import check_this_node, find_missing_fence_agents

        work = working_set(self.cib, self.wall)
        votes = stack.votes
        name = self.evidence.node
        # The file may have been edited but not loaded, and does not show if the device is voting.
        if votes is not None and len(current := current_votes()) == 3:
            online = [node.name for node in work.nodes if node.online and not node.is_pcmk_remote]
            # A node on which only Corosync is running votes too.
            of_others = current["Total votes"] - (votes.count(online) - votes.device_votes)
            votes = votes._replace(
                expected=current["Expected votes"],
                is_two_node=(current["Quorum"], current["Expected votes"]) == (1, 2),
                device_votes=max(0, of_others),
            )
        # To other users, a file that they may not read would seem to be missing.
        reports = {} if os.geteuid() else {name: check_this_node(work, name)}
        missing = [(agent, name) for agent in find_missing_fence_agents(work)]
        return StackFacts(votes, stack.sbd, reports, missing)
