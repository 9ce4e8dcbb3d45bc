"""`cluster takeover`: replace a running Pacemaker with pcsx, or go back, with no downtime.

The steps are in `shell/takeover/`. For importing a saved configuration, see `takeover.py` here.
"""

import sys
from dataclasses import replace

from pcsx.change.intent import Intent
from pcsx.errors import Failed
from pcsx.shell.base.asking import yes
from pcsx.shell.base.files import read_text
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.values import parse_bool
lazy from pcsx.cib.document import Cib
lazy from pcsx.cib.nodes.members import members_of
lazy from pcsx.cib.pacemaker import takeover
lazy from pcsx.cib.validation.unsupported_agents import sbd_devices
lazy from pcsx.protocol import NodeInfo
lazy from pcsx.shell.commands.cluster.takeover import (
    installed_agents,
    missing_agents,
    ring_rows,
    show_rows,
)
lazy from pcsx.shell.foreign.corosync_nodes import read_corosync_conf
lazy from pcsx.shell.foreign.corosync_token import file_timeout_ms
lazy from pcsx.shell.pacemaker.tools import COROSYNC_CONF
lazy from pcsx.shell.procedures.setup import check_setup
lazy from pcsx.shell.takeover import compare, pacemaker, preflight, steps, way_back
lazy from pcsx.shell.takeover.context import ROLLBACK_HINT, Context
lazy from pcsx.shell.takeover.progress import TakeoverProgress


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb(
        "takeover",
        usage="[back]",
        intent=Intent.WAITS_ITSELF,
        options={
            "corosync_conf": "Read the nodes from this corosync.conf.",
            "yes": "Do not ask for confirmation.",
            "accept-actions": "Continue even if services would be stopped, moved or started.",
        },
    )(take_over)


def take_over(run: Run, words: list[str]) -> None:
    """Take over a running Pacemaker cluster without stopping any service.

    First install pcsx and start its daemon on all nodes. This command checks for unsupported
    settings, creates a pcsx cluster on the same nodes, puts Pacemaker into maintenance mode,
    imports the configuration and the running state, and verifies that pcsx would leave all
    services where they are. After you confirm, it stops Pacemaker and Corosync on all nodes, links
    their tools in /usr/sbin to pcsx, and starts managing the resources.

    `takeover back` hands the services back to Pacemaker with the current configuration, during a
    takeover or at any time after it. In both directions, --dry-run only runs the checks, and --yes
    skips the confirmation. --force accepts the loss of unsupported settings and a worse
    failover, but only --accept-actions allows a service to be disturbed.

    \b
    Example: check first, then take over
        pcsx --dry-run cluster takeover
    """
    run.live_only("it takes over a running cluster")
    if words:
        _go_back(run, TakeoverProgress.read())
    else:
        _go_forward(run, TakeoverProgress.read())


def _go_forward(run: Run, progress: TakeoverProgress) -> None:
    if progress.done:
        run.note("Resuming the takeover that was started earlier")
    is_pacemaker_stopped = "stop" in progress.done and pacemaker.configuration_if_whole() is None
    if is_pacemaker_stopped:
        context = _context(run, progress, progress.configuration())
        preflight.warn_of_unreachable_nodes(context)
        steps.report_actions(context)
    else:
        context = _check(run, progress, shows_report=True)
    if run.flag("dry-run"):
        return

    run.mark_changed()
    steps.run_steps(context, () if is_pacemaker_stopped else steps.BESIDE_PACEMAKER)
    if not run.flag("yes"):
        question = "Stop Pacemaker on all nodes and let pcsx manage the cluster? [y/N] "
        if not (sys.stdin.isatty() and yes(question)):
            run.print(
                "Pacemaker and pcsx are both in maintenance mode. To continue, run: pcsx cluster "
                "takeover --yes"
            )
            run.print(ROLLBACK_HINT)
            return
        # The question may have been open for hours.
        if not is_pacemaker_stopped:
            steps.run_steps(_check(run, progress, shows_report=False), steps.BESIDE_PACEMAKER)

    steps.run_steps(context, steps.REPLACING_PACEMAKER)
    is_managing = steps.hand_over(context)
    outcome = "is now managing" if is_managing else "has replaced Pacemaker in"
    run.print(
        f"pcsx {outcome} the cluster {progress.cluster}. Pacemaker will no longer start at boot."
    )
    if not is_managing:
        run.warn(
            "the cluster is still in maintenance mode. To turn it off, run: pcsx maintenance off"
        )


def _check(run: Run, progress: TakeoverProgress, *, shows_report: bool) -> Context:
    """Check the running Pacemaker, and record what the way back needs; return the context."""
    cib = pacemaker.configuration()
    timeout_ms = file_timeout_ms(read_corosync_conf(_corosync_conf(run)))
    context = replace(
        _context(run, progress, cib),
        failure_timeout_ms=timeout_ms,
        corosync_conf=read_text(_corosync_conf(run)),
    )

    ring, _ = ring_rows(_corosync_conf(run), dict(members_of(cib)))
    installed = installed_agents(run)
    if shows_report:
        converted, rows = takeover.take_over(cib)
        carried = "node attributes, fail counts and tickets are kept; resources are probed again"
        rows = [replace(row, why=carried) if row.what == "status" else row for row in rows]
        show_rows(run, [*rows, *ring, *missing_agents(converted, installed)])
    maintenance = compare.maintenance_of(cib)

    # The maintenance mode that this takeover has turned on is not the administrator's setting.
    is_own_maintenance = "freeze" in progress.done and parse_bool(maintenance)
    if not is_own_maintenance:
        progress.maintenance = maintenance

    # A dry run also serves to assess a cluster before pcsx is started on it.
    asks_daemons = not run.flag("dry-run") or context.has_daemon()
    preflight.check_cluster(context, cib, ring, installed, asks_daemons=asks_daemons)
    if run.flag("dry-run"):
        if not asks_daemons:
            text = "the nodes were not contacted, because the pcsx daemon is not running here"
            run.warn(f"{text}. Start it on all nodes, and repeat the dry run", code="not-checked")
        elif not context.has_cluster():
            check_setup(run, progress.cluster, context.nodes)
        return context

    # Pacemaker is running on all nodes, so nothing is left of an earlier attempt to stop it.
    progress.done = [name for name in progress.done if name not in ("stop", "tools")]
    if not is_own_maintenance:
        path = progress.keep_configuration(cib.to_bytes())
        run.note(f"Pacemaker's configuration is saved in {path}")
    return context


def _go_back(run: Run, progress: TakeoverProgress) -> None:
    is_finished = not progress.done
    if is_finished:
        context = _finished_takeover(run, progress)
    else:
        context = _context(run, progress, progress.configuration())
    way_back.check(context, is_finished=is_finished)

    if run.flag("dry-run"):
        run.mark_changed()
        way_back.preview(context)
        return

    if is_finished and not run.flag("yes") and sys.stdin.isatty():
        question = "Delete this cluster, and let Pacemaker manage its services? [y/N] "
        if not yes(question):
            raise Failed("nothing was changed")
        way_back.check(context, is_finished=True)  # the question may have been open for hours

    run.mark_changed()
    way_back.give_back(context)
    if parse_bool(progress.maintenance):
        run.print("Pacemaker is running the cluster again.")
        run.warn(
            "Pacemaker is still in maintenance mode. To turn it off, run: crm_attribute --name "
            "maintenance-mode --delete"
        )
    else:
        run.print("Pacemaker is managing the cluster again.")


def _finished_takeover(run: Run, progress: TakeoverProgress) -> Context:
    """Fill in *progress* for a cluster that pcsx manages, as if all steps had just been done."""
    progress.cluster = run.source.call(NodeInfo())["cluster"]
    not_here = Failed(
        "no takeover was started on this node",
        "Run this command on the node where you started the takeover.",
    )
    if not progress.cluster or not pacemaker.STORED_CIB.exists():
        raise not_here

    context = _context(run, progress, pacemaker.stored_configuration())
    if nodes := context.running_pacemaker():
        raise Failed(
            f"Pacemaker is already running on {', '.join(nodes)}, and {not_here}",
            f"{not_here.hint} If there is none, and Pacemaker is in maintenance mode, stop it on "
            "those nodes and try again: systemctl stop pacemaker\nIf Pacemaker is managing the "
            "services, remove this node from pcsx: pcsx cluster destroy",
        )

    cib = context.cib()
    progress.done = [step.name for step in (*steps.BESIDE_PACEMAKER, *steps.REPLACING_PACEMAKER)]
    progress.maintenance = compare.maintenance_of(cib)
    progress.has_sbd = bool(sbd_devices(cib))
    if not run.flag("dry-run"):
        progress.keep_configuration(pacemaker.stored_configuration().to_bytes())
    return context


def _context(run: Run, progress: TakeoverProgress, cib: Cib) -> Context:
    """Return the context for the steps. Pacemaker's *cib* has the names of the nodes."""
    name, nodes = pacemaker.read_cluster_nodes(_corosync_conf(run), dict(members_of(cib)))
    progress.cluster = progress.cluster or name
    return Context(run, progress, nodes)


def _corosync_conf(run: Run) -> str:
    return run.option("corosync_conf") or COROSYNC_CONF
