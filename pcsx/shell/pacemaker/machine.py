"""The start checks of this node that only read: no agent or server is run, and no disk opened."""

import os
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from pcsx.agents.find import InstalledAgents
from pcsx.agents.invoke import Host
from pcsx.agents.names import AgentName
from pcsx.common.readiness_model import StartReport
from pcsx.common.unit_names import unit_of
from pcsx.errors import PcsxError
from pcsx.pe.model import WorkingSet
from pcsx.readiness.check_results import classify_unmet, compared_files
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.excuses import ExcuseFinder
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.units import UnitNeeds
from pcsx.readiness.reports import EXCUSED, FAILED, FAULTS, UNCHECKED, empty_report
from pcsx.readiness.round_model import CheckRemark
from pcsx.readiness.rounds import add_remarks
from pcsx.readiness.start_checks import StartCheck, start_checks
from pcsx.services import checks as agents
from pcsx.text.redact import redacted
from pcsx.tools.local.local_facts import facts_of_host
from pcsx.values import is_secret

_QUERIES: Final = ("addresses", "module", "mount-unit", "routes", "unit", "unit-start", "user")


def check_this_node(work: WorkingSet, name: str) -> tuple[StartReport, list[str]]:
    """Return whether this machine, the node *name*, has what the resources in *work* need.

    Also return the resources whose agent it lacks.
    """
    host = Host(node=name)
    report = empty_report()
    node = facts_of_host(host, _QUERIES)
    installed = InstalledAgents(host)
    running = {
        rsc.base_id for member in work.nodes if member.name == name for rsc in member.running
    }

    without_agent = []
    for check in start_checks(work.cib.cib, work.wall, name):
        agent = AgentName(*check.agent)
        remarks: list[CheckRemark] = []
        try:
            if _is_missing(agent, installed):
                without_agent.append(check.resource)
                remarks.append(CheckRemark(FAULTS, f"its agent {agent} is not installed", FAILED))
            else:
                remarks += _check_resource(check, node)
            if check.resource not in running:
                remarks += _check_files(check, node)
        except PcsxError as error:
            remarks.append(CheckRemark(UNCHECKED, str(error)))
        add_remarks(report, check.resource, [r._replace(text=redacted(r.text)) for r in remarks])
    return report, without_agent


def find_missing_fence_agents(work: WorkingSet) -> set[str]:
    """Return the agents of the fence devices in *work* that this machine does not have."""
    devices = (rsc for top in work.resources for rsc in top.primitives() if rsc.is_fence_device)
    names = {rsc.agent[2] for rsc in devices if rsc.agent[2].startswith("fence_")}
    return {name for name in names if not os.path.exists(f"{Host().fence_dir}/{name}")}


def _is_missing(agent: AgentName, installed: InstalledAgents) -> bool:
    return agent.standard in ("ocf", "lsb") and "/" not in agent.type and not installed.has(agent)


def _check_resource(check: StartCheck, node: MachineFacts) -> Iterator[CheckRemark]:
    agent = AgentName(*check.agent)
    excuses = ExcuseFinder(check, node)
    if agent.standard == "systemd" and "unit" not in check.skipped:
        unit = UnitNeeds(node, unit_of(agent.type))
        with_mounts = replace(check, mounts=(*check.mounts, *unit.pending_mounts))
        excuses = ExcuseFinder(with_mounts, node, unit.own_directories)
        yield from (classify_unmet(need, excuses) for need in unit.unmet(is_clone=check.is_clone))

    if agents.is_portable(check) and "machine" not in check.skipped:
        yield from (classify_unmet(need, excuses) for need in agents.unmet_by(check, node))


def _check_files(check: StartCheck, node: MachineFacts) -> Iterator[CheckRemark]:
    """Report missing files as doubts, because the active node might not have them either."""
    excuses = ExcuseFinder(check, node)
    for parameter, path, _ in compared_files(check):
        if "files" in check.skipped or is_secret(parameter) or os.path.exists(path):
            continue
        if not excuses.for_missing(needs.PATH, path):
            yield CheckRemark(UNCHECKED, f"the file {path} does not exist", EXCUSED)
