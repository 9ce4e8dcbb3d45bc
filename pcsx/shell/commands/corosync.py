"""`pcsx corosync`: serve programs that were built for Corosync."""

import click

from pcsx.shell.core.run import Run
lazy from pcsx.corosync.bridge import serve


@click.command("corosync", context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--allow", multiple=True, metavar="NAME", help=("Also allow this user or group to connect.")
)
def command(allow: tuple[str, ...]) -> None:
    """Provide Corosync's C APIs for process groups, quorum and configuration on this node.

    This lets programs built for Corosync, such as corosync-quorumtool and corosync-cpgtool, run
    unchanged. The command requires libqb (libqb100 on Debian), must be run as root, and keeps
    running until you stop it. It does not start if Corosync is running. ocf:pacemaker:controld
    starts it automatically for the distributed lock manager (DLM). For other programs, enable
    pcsx-corosync.service.

    \b
    Example:
        pcsx corosync --allow hacluster
    """
    run: Run = click.get_current_context().obj
    run.live_only("it applies to the running cluster")
    if run.acts("provide Corosync's APIs"):
        raise click.exceptions.Exit(serve(allow))
