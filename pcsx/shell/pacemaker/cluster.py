"""The Pacemaker cluster that a command is about: its status and its failover readiness."""

import gc
import os
import time
from datetime import UTC, datetime
from functools import cached_property
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.nodes.members import members_of
from pcsx.cib.pacemaker.of_pacemaker import (
    for_predictions,
    has_status,
    without_unknown_options,
)
from pcsx.cib.state.triggers import exempt_triggers
from pcsx.common.status_model import Status
from pcsx.pe.model import WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.readiness.pacemaker.assumed_status import assume_status
from pcsx.readiness.pacemaker.facts import PacemakerForecast, predict_failovers
from pcsx.readiness.pacemaker.losses import Progress
from pcsx.readiness.pacemaker.stack import StackFacts
from pcsx.readiness.parts import NEEDS_FAILOVER
from pcsx.shell.context import CommandContext
from pcsx.shell.pacemaker.evidence import Evidence
from pcsx.shell.pacemaker.fence_history import find_failures, parse_status_failures
from pcsx.shell.pacemaker.settings import parse_sbd, parse_votes
from pcsx.status.build import PacemakerFacts, status_object
from pcsx.values import count_of
lazy from pcsx.shell.pacemaker.local import current_votes, fence_history
lazy from pcsx.shell.pacemaker.machine import check_this_node, find_missing_fence_agents

_QUIET_S: Final = 2.0
"""A forecast shows its progress only after this time."""


def progress_of(run: CommandContext) -> Progress:
    """Return a callback that shows the progress of a forecast once it takes long."""
    began = time.monotonic()

    def show(node: str, number: int, count: int) -> None:
        if time.monotonic() - began < _QUIET_S:
            return
        # Plans are cyclic and large, and the automatic collection would let dozens pile up.
        gc.collect()
        # An action, unlike a text, is shown only on a terminal.
        run.progress({"action": f"Simulating the loss of {node}", "done": number, "of": count})

    return show


def time_of_cib(cib: Cib) -> datetime:
    """Return when the scheduler was run on *cib*, or else the present time."""
    time_s = count_of(cib.tree.get("execution-date", ""))
    return datetime.fromtimestamp(time_s, UTC) if 0 < time_s < 1 << 34 else datetime.now(UTC)


class PacemakerCluster:
    """The cluster as its *evidence* shows it at the time `wall`."""

    def __init__(self, evidence: Evidence, progress: Progress | None = None) -> None:
        self.evidence = evidence
        self._progress = progress
        self.wall = datetime.now(UTC) if evidence.node else time_of_cib(evidence.cib)

    @cached_property
    def cib(self) -> Cib:
        """The CIB of the evidence, prepared for predictions."""
        cib = for_predictions(self.evidence.cib)
        # A file may have been converted for a later release.
        return without_unknown_options(cib) if self.evidence.node else cib

    def with_evidence(self, evidence: Evidence) -> PacemakerCluster:
        """Return the cluster that *evidence* shows, with the same reporting of progress."""
        return PacemakerCluster(evidence, self._progress)

    def with_assumed_status(self) -> tuple[PacemakerCluster, list[str]]:
        """Return this configuration as a healthy cluster, and what that assumes."""
        cib, assumptions = assume_status(self.cib, self.wall)
        return self.with_evidence(self.evidence._replace(cib=cib)), assumptions

    def read_status(self) -> tuple[Status, WorkingSet]:
        """Return the status, and the working set that it comes from."""
        forecast = self.forecast if has_status(self.cib) else None
        facts = PacemakerFacts(bool(self.evidence.node), forecast)
        status, work = status_object(self.cib, None, self.wall, facts)

        # The state is unknown, but the faults of the configuration are not.
        if forecast is None:
            status["problems"] += self.with_assumed_status()[0].forecast.readiness["problems"]
        return status, work

    @cached_property
    def forecast(self) -> PacemakerForecast:
        """What the loss of each node would do."""
        stack = StackFacts(
            parse_votes(self.evidence.corosync_conf, dict(members_of(self.cib))),
            parse_sbd(self.evidence.sbd_config),
            parse_status_failures(self.evidence.status_text),
        )
        if self.evidence.node:
            stack = self._with_local_facts(stack)
        cib = exempt_triggers(self.cib, NEEDS_FAILOVER)
        return predict_failovers(cib, self.wall, stack, self._progress)

    def _with_local_facts(self, stack: StackFacts) -> StackFacts:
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

        history = fence_history()
        stack = stack._replace(
            votes=votes,
            failed_fencings=None if history is None else find_failures(history),
            missing_fence_agents=[(agent, name) for agent in find_missing_fence_agents(work)],
        )

        # To other users, a file that they may not read would seem to be missing.
        if os.geteuid():
            return stack
        report, without_agent = check_this_node(work, name)
        missing_agents = [(resource, name) for resource in without_agent]
        return stack._replace(reports={name: report}, missing_agents=missing_agents)
