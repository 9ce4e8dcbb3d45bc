"""The checks of a takeover, which the dry run and the real run share, also when it is resumed.

They all come before Pacemaker is stopped. From then on a refusal would leave the services without
any manager, so problems are only reported.
"""

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.nodes.members import members_of
from pcsx.cib.pacemaker import takeover
from pcsx.cib.resources.virtual_ips import address_conflict, owners_by_address, virtual_ips
from pcsx.cib.validation.change_check import check_change
from pcsx.cib.validation.clone_checks import check_promotable_agents
from pcsx.cib.validation.unsupported_agents import sbd_devices
from pcsx.errors import Finding, Severity
from pcsx.protocol import NodeInfo
from pcsx.shell.agents.runs import run_without_daemon
from pcsx.shell.preview.change import PlanStep
from pcsx.shell.takeover import compare, fencing, pacemaker, units
from pcsx.shell.takeover.context import ACCEPT_ACTIONS, Context, service_error
from pcsx.shell.takeover.failover import check_failover
from pcsx.shell.takeover.prediction import as_probed
from pcsx.values import parse_bool

_EMPTY: Final = b"<cib><configuration/></cib>"


def check_cluster(
    context: Context,
    old: Cib,
    ring: Sequence[takeover.TakeoverRow],
    installed: Collection[str],
    *,
    asks_daemons: bool,
) -> None:
    """Raise `Refused` with everything that prevents the takeover of the Pacemaker with CIB *old*.

    *ring* is the report on corosync.conf, and *installed* are the agents of this node. Only a
    dry run may do without *asks_daemons*.
    """
    converted, rows = takeover.take_over(old)
    runs_sbd = pacemaker.runs_sbd()
    context.progress.has_sbd = runs_sbd and bool(sbd_devices(converted))

    lost = [
        *fencing.lost_devices(converted, installed),
        *fencing.running_sbd(converted, runs_here=runs_sbd),
        *fencing.lost_quorum_device(ring, is_running=True),
    ]
    lost = [*{finding.subject: finding for finding in lost}.values()]  # the last for each subject

    context.run.judge(
        [
            *compare.check_pacemaker_ready(old),
            *_check_members(context, old),
            *(_check_existing_cluster(context) if asks_daemons else ()),
            *lost,
            *_check_rows(rows, lost),
            *_check_import(context, converted),
        ]
    )

    # Only an import without errors can be simulated.
    predicted = as_probed(converted, old, unusable=takeover.unsupported_resources(converted))
    before = compare.resource_locations(old)
    after = compare.resource_locations(predicted)
    context.run.judge(
        [
            *compare.compare_locations(before, after),
            *check_actions(context, compare.disruptive_actions(predicted)),
            *check_failover(old, predicted, context.corosync_conf),
            *(check_services(context, old) if asks_daemons else _check_own_units(old)),
        ]
    )


def _check_members(context: Context, old: Cib) -> Iterator[Finding]:
    """Yield an error for each node that only one of Corosync and Pacemaker knows."""
    for name in sorted({name for _, name in members_of(old)} ^ set(context.names)):
        text = f"{name} is a node in only one of corosync.conf and Pacemaker's configuration"
        hint = "Start it in Pacemaker first, or remove it from that cluster."
        yield Finding.error("takeover-node", name, text, hint=hint)


def _check_existing_cluster(context: Context) -> Iterator[Finding]:
    """Yield an error if pcsx already has resources that this takeover has not imported.

    A Pacemaker that was started by mistake has the configuration of the day of its takeover, and
    importing that would overwrite the current one.
    """
    if context.progress.done or not context.has_cluster():
        return
    if context.cib().tree.find("configuration/resources/*") is not None:
        name = context.progress.cluster
        text = f"the pcsx cluster {name} already has resources, and no takeover was started here"
        hint = (
            "Run this command on the node where you started the takeover. If Pacemaker was started "
            "by mistake, run: systemctl disable --now pacemaker corosync"
        )
        yield Finding.error("in-a-cluster", name, text, hint=hint)


def _check_rows(rows: Sequence[takeover.TakeoverRow], lost: Sequence[Finding]) -> Iterator[Finding]:
    """Yield an error for each part that is not supported, unless *lost* has a more detailed one."""
    reported = {f"{tag} {finding.subject}" for finding in lost for tag in ("primitive", "template")}
    for row in rows:
        if row.verdict in (takeover.UNSUPPORTED, takeover.FAULT) and row.what not in reported:
            text = f"{row.what}: {row.why}"
            yield Finding.error("takeover-lost", row.what, text, force="takeover-lost")


def _check_import(context: Context, converted: Cib) -> Iterator[Finding]:
    """Yield the errors with which the new cluster would refuse the configuration *converted*."""
    if context.run.force:  # without it, the report already has these errors
        findings = check_change(Cib.from_bytes(_EMPTY), converted, schema=False)
        yield from (f for f in findings if f.severity is Severity.ERROR and not f.force)
    yield from check_promotable_agents(converted)
    owners = owners_by_address((f"node {node.name}", node.addresses) for node in context.nodes)
    for vip in virtual_ips(converted):
        if vip.address in owners:
            yield address_conflict(vip, owners[vip.address])


def _check_own_units(old: Cib) -> Iterator[Finding]:
    if pacemaker.has_systemd():
        yield from units.check_this_node(old, units.PACEMAKER)


def check_services(context: Context, old: Cib) -> Iterator[Finding]:
    """Yield an error for each node on which pcsx could not stop Pacemaker and Corosync alone.

    Until the new cluster exists, only this node can be asked.
    """
    if not context.has_cluster():
        result = run_without_daemon(context.request("check-stop", "pacemaker"))
        if result["rc"] or result["status"]:
            me = context.client.call(NodeInfo())["name"]
            yield service_error(me, "stop", result["reason"] or result["stderr"])
        yield from _check_own_units(old)
        return

    reachable = context.reachable()
    for name in (name for name in context.names if name not in reachable):
        hint = f"On {name}, run: systemctl start pcsx; pcsx cluster start --force"
        yield Finding.error("takeover-node", name, f"{name} is offline in pcsx", hint=hint)
    yield from context.check_nodes(reachable, "stop")
    yield from units.check_nodes(context, reachable, old, units.PACEMAKER)


def check_actions(context: Context, actions: Sequence[PlanStep]) -> Iterator[Finding]:
    """Yield a finding for each of the *actions* that pcsx would take as soon as it manages."""
    run = context.run
    # A cluster that stays in maintenance does nothing until its administrator ends that.
    is_accepted = context.accepts_actions() or parse_bool(context.progress.maintenance)
    hint = f"Remove the cause in Pacemaker, or allow these actions with --{ACCEPT_ACTIONS}."
    for action in actions:
        text = f"pcsx would {action.sentence}"
        if not is_accepted:
            yield Finding.error("takeover-action", action.resource, text, hint=hint)
        else:
            warning = Finding.warning("takeover-action", action.resource, text)
            if warning not in run.findings:
                yield warning


def warn_of_unreachable_nodes(context: Context) -> None:
    """Report the nodes on which a takeover that has begun to stop Pacemaker cannot be completed."""
    reachable = context.reachable()
    for name in (name for name in context.names if name not in reachable):
        text = (
            f"{name} cannot be reached, so Pacemaker might still be enabled there. On {name}, run: "
            "systemctl disable --now pacemaker corosync; pcsx --force compat install"
        )
        context.run.warn(text, code="takeover-unreachable", subject=name)
