"""`pcsx demo`: run a cluster on loopback, kill a node, and show the failover."""

import contextlib
import signal
import sys
import time
from collections.abc import Iterator
from typing import Any

import click

from pcsx.errors import Failed, Finding, PcsxError, Refused, Usage
from pcsx.protocol import PROFILES
from pcsx.shell.core.run import Run
lazy from pcsx.shell.commands.web import require_aiohttp
lazy from pcsx.shell.demo import kept
lazy from pcsx.shell.demo import kept as after
lazy from pcsx.shell.demo.kept import program_name
lazy from pcsx.shell.demo.play import DemoOptions, DemoRun

MAX_NODES = 9


@click.command("demo", context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--nodes", default=3, show_default=True, help="The number of nodes, from 3 to 9.")
@click.option(
    "--profile",
    default="standard",
    show_default=True,
    help="The timing profile: fast, standard, vm or wan.",
)
@click.option(
    "--json",
    "as_json",
    is_flag=True,
    help="Print one JSON object per line, ending with a summary.",
)
@click.option(
    "--keep", is_flag=True, help="Keep the cluster running, so that you can experiment with it."
)
@click.option("--web", is_flag=True, help="Show the demo in the web UI until you press Ctrl-C.")
@click.argument("words", nargs=-1, metavar="[kill NODE | start NODE | status | stop]")
def command(
    nodes: int, profile: str, as_json: bool, keep: bool, web: bool, words: tuple[str, ...]
) -> None:
    """Watch a cluster survive a node failure. This takes 20 seconds and does not need root.

    The demo starts three real daemons on loopback addresses in a temporary directory. They form a
    cluster that runs a small web service in a group, as well as a cloned resource. A client sends
    requests to that service continuously. The demo then kills every process on the active node. You
    can watch the other nodes detect the failure, fence the node and take over, and then watch the
    node rejoin. You can press Ctrl-C at any time to clean everything up.

    --web shows the demo in the web UI. Afterwards you can drag the service to another node, browse
    the timeline, and see why a service is running on a particular node.

    --keep leaves the cluster running, so that you can kill and restart nodes yourself.

    \b
    Example:
        pcsx demo --keep
        pcsx demo kill n2
        pcsx demo start n2
        pcsx demo stop
    """
    if words:
        _run_subcommand(words)
        return

    findings = []
    if not 3 <= nodes <= MAX_NODES:
        text = f"cannot start {nodes} nodes; the demo supports 3 to {MAX_NODES}"
        findings.append(Finding.error("demo-nodes", str(nodes), text))
    if profile not in PROFILES:
        hint = f"Profiles: {', '.join(PROFILES)}."
        findings.append(Finding.no_such("profile", "profile", profile, PROFILES, hint))
    if findings:
        raise Refused(findings)
    if web:
        require_aiohttp()

    run: Run = click.get_current_context().obj
    if run.as_json:
        as_json = True
    if not run.acts(f"start a cluster of {nodes} daemons on loopback"):
        return
    if keep:
        _refuse_if_running()

    signal.signal(signal.SIGTERM, _raise_interrupt)
    signal.signal(signal.SIGHUP, _raise_interrupt)
    demo = DemoRun(DemoOptions(nodes, profile, as_json, web))
    is_kept = False
    has_failed = False
    try:
        active_node = str(demo.run()["survivor"])
        if web:
            _wait_for_interrupt(demo)
        is_kept = keep
    except PcsxError:
        has_failed = True
        raise
    finally:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        if is_kept:
            demo.probe.end()
        else:
            demo.close(keep_logs=has_failed)
        if has_failed:
            sys.stderr.write(f"The daemon logs are in {demo.nodes.place}/n*/log\n")

    out = sys.stderr if as_json else sys.stdout
    if is_kept:
        after.save_nodes(demo.nodes)
    if is_kept or not as_json:
        socket = demo.nodes.nodes[0].socket if is_kept else ""
        out.write("\n".join(_next_steps(active_node, socket)) + "\n")


def _refuse_if_running() -> None:
    """Raise an error if a demo from `--keep` is running, since commands can reach only one."""
    with contextlib.suppress(Failed):
        if any(node.is_running for node in kept.load_nodes().nodes):
            text = "an earlier demo is still running"
            raise Refused(
                [
                    Finding.error(
                        "demo-kept",
                        "demo",
                        text,
                        hint=f"To stop it, run: {kept.program_name()} demo stop",
                    )
                ]
            )


def _wait_for_interrupt(play: DemoRun) -> None:
    """Keep the cluster and its web UI running until Ctrl-C."""
    play.timeline.print(
        "yours", "you can now try out the web UI. Press Ctrl-C to stop the web UI and the cluster."
    )
    with contextlib.suppress(KeyboardInterrupt):
        while True:
            play.nodes.revive()
            time.sleep(0.1)


def _next_steps(node: str, socket: str) -> Iterator[str]:
    """Yield the commands to try next. *node* runs the service; *socket* is set with `--keep`."""
    pcsx = program_name()
    yield ""
    if socket:
        yield (
            f"The cluster will keep running until you run {pcsx} demo stop. To use commands such "
            "as pcsx why web, first run:"
        )
        yield f"  export PCSX_SOCKET={socket}"

    yield "Things to try next:"
    if not socket:
        yield f"  {pcsx} demo --web        show the demo in the web UI"
        yield f"  {pcsx} demo --keep       keep the cluster running afterwards, and then:"
    yield f"  {pcsx} demo kill {node}      kill a node and watch the failover"
    yield f"  {pcsx} demo start {node}     start it again"
    if socket:
        yield f"  {pcsx} demo stop         stop the demo"


def _run_subcommand(words: tuple[str, ...]) -> None:
    """Run the subcommand *words* on the demo that `--keep` left running."""
    run: Run = click.get_current_context().obj
    nodes = kept.load_nodes()
    match words:
        case ("kill", name):
            if run.acts(f"kill all processes of {name}"):
                kept.kill(nodes, name)
        case ("start", name):
            if run.acts(f"start {name}"):
                kept.start(nodes, name)
        case ("status",):
            kept.show(nodes)
        case ("stop",):
            if run.acts("stop the demo"):
                kept.stop(nodes)
        case _:
            raise Usage("pcsx demo [kill NODE | start NODE | status | stop]")


def _raise_interrupt(_number: int, _frame: Any) -> None:
    raise KeyboardInterrupt
