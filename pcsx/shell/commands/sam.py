"""`pcsx sam`: run a program, watch its health, and restart it after a failure."""

import click

from pcsx.errors import Failed, Usage, unknown
from pcsx.shell.core.run import Run
lazy from pcsx.sam.guard import ProgramGuard
lazy from pcsx.sam.machine import Policy

_POLICIES = ("quit", "restart")


@click.command(
    "sam",
    context_settings={"help_option_names": ["-h", "--help"], "ignore_unknown_options": True},
)
@click.option(
    "--recovery",
    default="quit",
    show_default=True,
    help="The action to take after a failure: quit or restart.",
)
@click.option(
    "--quorum",
    is_flag=True,
    help=(
        "Start the program only when the node has quorum, and treat loss of quorum as a failure."
    ),
)
@click.option(
    "--store",
    is_flag=True,
    help="Write the program's state to the key-value store, under runtime.process.PID.",
)
@click.option(
    "--health",
    default=0.0,
    metavar="S",
    help="Require a health report from the program every S seconds.",
)
@click.option(
    "--warn",
    default=5.0,
    show_default=True,
    help=("The number of seconds to wait between SIGTERM and SIGKILL."),
)
@click.argument("words", nargs=-1, type=click.UNPROCESSED)
def command(
    recovery: str, quorum: bool, store: bool, health: float, warn: float, words: tuple[str, ...]
) -> None:
    """Run a program, and restart it if it fails or stops reporting that it is healthy.

    The program receives its instance number in PCSX_SAM_INSTANCE, and the previous instance's data
    (in hexadecimal) in PCSX_SAM_DATA. To report that it is healthy, it writes the line `healthy` to
    the file descriptor in PCSX_SAM_FD. To save data for the next instance, it writes `keep HEX`. In
    Python, use pcsx.client.Instance. The program is stopped with SIGTERM, followed by SIGKILL. The
    exit status is that of the last instance, or 1 if that instance was stopped because it was
    unhealthy or the node did not have quorum.

    \b
    Example:
        pcsx sam --recovery restart --quorum -- /usr/local/bin/worker --fast
    """
    if not words:
        raise Usage("pcsx sam [OPTIONS] -- COMMAND...")
    if recovery not in _POLICIES:
        raise Failed(*unknown("recovery", recovery, hint=f"Use {' or '.join(_POLICIES)}."))
    if health < 0 or warn < 0:
        raise Failed("--health and --warn cannot be negative")

    run: Run = click.get_current_context().obj
    run.live_only("it queries the cluster")
    if not run.acts(f"run {words[0]}"):
        return

    policy = Policy(recovery == "restart", quorum, int(health * 1000), int(warn * 1000))
    status = ProgramGuard(list(words), policy, publishes=store).run()
    raise click.exceptions.Exit(status)
