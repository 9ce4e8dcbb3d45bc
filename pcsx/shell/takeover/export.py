"""Find the parts of a pcsx cluster that Pacemaker cannot run."""

from collections.abc import Collection, Iterator
from typing import Final

from pcsx.agents.bundled import FENCE_AGENTS
from pcsx.catalog.tables import LOCK_MANAGERS
from pcsx.cib.alerting import bundled_alerts
from pcsx.cib.document import Cib
from pcsx.cib.edit import procedures
from pcsx.cib.nodes.members import members_of
from pcsx.cib.nodes.remote import NodeKind, implied_nodes
from pcsx.cib.pacemaker.handover import FACTS_OF_PCSX
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.properties.options import CLUSTER, META
from pcsx.cib.resources import health_checks as checks
from pcsx.cib.validation.unsupported_agents import sbd_devices
from pcsx.errors import Finding
from pcsx.pe.model import Bundle
from pcsx.shell.output.running import read_now

CODE: Final = "pacemaker-lacks"


def check_portable(cib: Cib, corosync_nodes: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each part of the running cluster *cib* that Pacemaker cannot take."""
    for name in sorted({name for _, name in members_of(cib)} ^ set(corosync_nodes)):
        text = f"{name} is a node in only one of corosync.conf and the pcsx cluster"
        hint = "Make the nodelist in corosync.conf match the cluster, on all nodes."
        yield Finding.error("takeover-node", name, text, hint=hint)
    yield from _check_agents(cib)
    yield from _check_health_checks(cib)
    yield from _check_own_daemons(cib)
    yield from _check_options(cib)
    if procedures.is_drilling(cib) or procedures.turns(cib):
        text = "a drill or a rolling update is in progress, which Pacemaker would never finish"
        yield _refusal("upkeep", text, "Wait for it to finish. For details, run: pcsx status")


def _check_agents(cib: Cib) -> Iterator[Finding]:
    for element in cib.tree.iterfind("configuration/resources//*[@class]"):
        id = element.get("id", "")
        type_ = element.get("type", "")
        if element.get("provider") == "pcsx" and id != checks.CHECKER:
            agent = f"ocf:pcsx:{type_}"
        elif element.get("class") == "stonith" and type_ in FENCE_AGENTS:
            agent = type_
        else:
            continue
        text = f"{id} uses the agent {agent}, which only pcsx can run"
        yield _refusal(id, text, f"Replace {id} with a resource whose agent Pacemaker has.")

    for alert in cib.tree.iterfind("configuration/alerts/alert"):
        id = alert.get("id", "")
        path = alert.get("path", "")
        if path.startswith(bundled_alerts.PREFIX):
            text = f"the alert {id} uses {path}, which only pcsx can run"
            yield _refusal(id, text, f"To delete it, run: pcsx alert delete {id}")


def _check_health_checks(cib: Cib) -> Iterator[Finding]:
    for id in sorted({check.resource for check in checks.configured(cib)}):
        text = f"{id} has health checks, which only pcsx can run"
        yield _refusal(id, text, f"To remove them, run: pcsx resource check remove {id} --all")


def _check_own_daemons(cib: Cib) -> Iterator[Finding]:
    """Yield an error for each resource that is connected to the pcsx daemon while it runs."""
    for name, node in implied_nodes(cib).items():
        if node.kind is not NodeKind.BUNDLE:
            kind = "guest" if node.kind is NodeKind.GUEST else "remote"
            text = f"the {kind} node {name} runs the pcsx daemon instead of pacemaker_remote"
            yield _refusal(name, text, f"To remove it, run: pcsx cluster node delete-{kind} {name}")

    for top in read_now(cib).resources:
        active = [primitive for primitive in top.primitives() if primitive.active]
        if active and isinstance(top, Bundle):
            text = f"the containers of the bundle {top.id} were started for pcsx"
        elif any(primitive.agent[2] in LOCK_MANAGERS for primitive in active):
            text = f"{top.id} runs the distributed lock manager (DLM), which is connected to pcsx"
        else:
            continue
        hint = f"Stop it until Pacemaker manages the cluster: pcsx resource disable {top.id}"
        yield _refusal(top.id, text, hint)


def _check_options(cib: Cib) -> Iterator[Finding]:
    if cluster_options(cib).watchdog_timeout_ms and not sbd_devices(cib):
        text = "the cluster relies on watchdog fencing, for which Pacemaker would need sbd"
        hint = "Add a fence device, and run: pcsx stonith watchdog disable"
        yield _refusal("stonith-watchdog-timeout", text, hint)
    names = {pair.get("name", "") for pair in cib.tree.iterfind("configuration//nvpair")}
    for name in sorted(names - FACTS_OF_PCSX):
        if any(name in table and table[name].own for table in (CLUSTER, META)):
            yield Finding.warning(CODE, name, f"the option {name} has no effect in Pacemaker")


def _refusal(subject: str, text: str, hint: str) -> Finding:
    return Finding.error("pacemaker-lacks", subject, text, hint=hint)
