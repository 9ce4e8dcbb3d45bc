"""`cluster takeover`: replace a running Pacemaker with pcsx, without stopping services.

The steps are in `shell/takeover/`. For importing a saved configuration, see `takeover.py` here.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from pcsx.errors import Failed
from pcsx.shell.core.asking import yes
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.shell.takeover.progress import TakeoverProgress
    from pcsx.shell.takeover.steps import Context


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb(
        "takeover",
        usage="[back]",
        options={
            "corosync_conf": "Read the nodes from this corosync.conf.",
            "yes": "Do not ask for confirmation.",
        },
    )(take_over)


def take_over(run: Run, words: list[str]) -> None:
    """Take over a running Pacemaker cluster without stopping any service.

    First install pcsx and start its daemon on all nodes. This command checks for unsupported
    settings, puts Pacemaker into maintenance mode, creates a pcsx cluster on the same nodes,
    imports the configuration, and verifies that pcsx detects all running resources. After you
    confirm, it stops Pacemaker and Corosync on all nodes, links their tools in /usr/sbin to pcsx,
    and starts managing the resources. Until that last step, `takeover back` rolls everything back
    to Pacemaker. --dry-run only runs the checks, and --yes skips the confirmation.

    \b
    Example: check first, then take over
        pcsx --dry-run cluster takeover
    """
    from pcsx.shell.takeover import steps
    from pcsx.shell.takeover.progress import TakeoverProgress

    run.live_only("it takes over a running cluster")
    progress = TakeoverProgress.read()
    if words:
        if not progress.done:
            raise Failed(
                "no takeover was started on this node",
                "Run this command on the node where you started the takeover.",
            )
        run.changed = True
        if not run.flag("dry-run"):
            steps.back(_context(run, progress.cluster, progress))
            run.print("Pacemaker is managing the cluster again.")
        return
    context = _prepare(run, progress)
    if run.flag("dry-run"):
        return
    run.changed = True
    reversible_steps, final_steps = steps.STEPS[:3], steps.STEPS[3:]
    steps.run_steps(context, reversible_steps if "stop" not in progress.done else ())
    if not _confirm(run):
        run.print(
            "Pacemaker and pcsx are both in maintenance mode. To continue, run: pcsx cluster "
            "takeover --yes"
        )
        run.print(steps.ROLLBACK_HINT)
        return
    steps.run_steps(context, final_steps)
    steps.hand_over(context)
    run.print(
        f"pcsx is now managing the cluster {progress.cluster}. Pacemaker will no longer start at "
        "boot."
    )
    if progress.maintenance.lower() in ("true", "yes", "on", "y", "1"):
        run.warn(
            "the cluster is still in maintenance mode. To turn it off, run: pcsx maintenance off"
        )


def _prepare(run: Run, progress: TakeoverProgress) -> Context:
    """Check the running Pacemaker, or resume an earlier takeover; return the steps' context."""
    from pcsx.cib import takeover
    from pcsx.cib.members import members_of
    from pcsx.cib.unsupported_agents import sbd_devices
    from pcsx.shell.commands.cluster.takeover import (
        installed_agents,
        missing_agents,
        ring_rows,
        show_rows,
    )
    from pcsx.shell.takeover import compare, fencing, pacemaker, steps

    if progress.done:
        run.note("Resuming the takeover that was started earlier")
        return _context(run, progress.cluster, progress)
    cib = pacemaker.configuration()
    context = _context(run, "", progress, cib)
    converted, rows = takeover.take_over(cib)
    ring, _ = ring_rows(_corosync_conf(run), dict(members_of(cib)))
    installed = installed_agents(run)
    show_rows(run, [*rows, *ring, *missing_agents(converted, installed)])
    runs_sbd = pacemaker.runs_sbd()
    lost = [
        *fencing.lost_devices(converted, installed),
        *fencing.running_sbd(converted, runs_here=runs_sbd),
        *fencing.lost_quorum_device(ring, is_running=True),
    ]
    by_subject = {finding.subject: finding for finding in lost}
    steps.require_ready(cib, rows, [*by_subject.values()], run)
    progress.has_sbd = runs_sbd and bool(sbd_devices(converted))
    progress.maintenance = compare.maintenance_of(cib)
    if not run.flag("dry-run"):
        path = progress.keep_configuration(cib.to_bytes())
        run.note(f"Pacemaker's configuration is saved in {path}")
    return context


def _context(run: Run, cluster: str, progress: TakeoverProgress, cib: Cib | None = None) -> Context:
    """Return the context for the steps. Without *cib*, use the saved copy of Pacemaker's CIB."""
    from pcsx.cib.members import members_of
    from pcsx.shell.commands.cluster_live import create_cluster
    from pcsx.shell.takeover import pacemaker, steps

    names = dict(members_of(cib or progress.configuration()))
    name, nodes = pacemaker.read_cluster_nodes(_corosync_conf(run), names)
    progress.cluster = cluster or name
    return steps.Context(
        run, progress, nodes, lambda cluster: create_cluster(run, cluster, nodes, beside=True)
    )


def _corosync_conf(run: Run) -> str:
    from pcsx.shell.takeover.pacemaker import COROSYNC_CONF

    return run.option("corosync_conf") or COROSYNC_CONF


def _confirm(run: Run) -> bool:
    if run.flag("yes"):
        return True
    if not sys.stdin.isatty():
        return False
    return yes("Stop Pacemaker on all nodes and let pcsx manage the cluster? [y/N] ")
