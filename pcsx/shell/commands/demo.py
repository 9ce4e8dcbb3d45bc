"""`pcsx demo`: three daemons on loopback, and the takeover after one of them is killed."""

from __future__ import annotations

import contextlib
import signal
import sys
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import click

from pcsx.errors import Failed, Finding, PcsxError, Refused, Usage
from pcsx.protocol import PROFILES
from pcsx.shell.core.run import Run

if TYPE_CHECKING:
    from pcsx.shell.demo.play import Play

MAX_NODES = 9


@click.command("demo", context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--nodes", default=3, show_default=True, help="How many nodes, 3 to 9.")
@click.option(
    "--profile", default="standard", show_default=True, help="Timing: fast, standard, vm or wan."
)
@click.option("--json", "as_json", is_flag=True, help="One object a line; the last is a summary.")
@click.option("--keep", is_flag=True, help="Leave the cluster up, to try more with it.")
@click.option("--web", is_flag=True, help="Show it on a page in the browser, until Ctrl-C.")
@click.argument("words", nargs=-1, metavar="[kill NODE | start NODE | status | stop]")
def command(
    nodes: int, profile: str, as_json: bool, keep: bool, web: bool, words: tuple[str, ...]
) -> None:
    """Show a whole cluster surviving the loss of a node, in about 20 seconds, without root.

    Three real daemons start on loopback addresses in a temporary directory, form a cluster, and run
    a small web service in a group, and a clone. A client calls the service all the time. Then every
    process of the node that runs it is killed. You see how the other nodes notice this, agree,
    fence the node and take over, and how it returns. Ctrl-C at any moment leaves nothing behind.

    With --web you see it on the page of pcsx web. Afterwards you can use the cluster: drag the
    service to another node, look at an earlier moment, ask why.

    With --keep the cluster stays up. Then you can kill a node, start it again, and stop everything.

    \b
    Example:
        pcsx demo --keep
        pcsx demo kill n2
        pcsx demo start n2
        pcsx demo stop
    """
    if words:
        _by_hand(words)
        return
    from pcsx.shell.demo.play import Play, Wanted

    findings = []
    if not 3 <= nodes <= MAX_NODES:
        text = f"{nodes} nodes are not possible: a demonstration has 3 to {MAX_NODES}"
        findings.append(Finding.error("demo-nodes", str(nodes), text))
    if profile not in PROFILES:
        hint = f"Profiles: {', '.join(PROFILES)}."
        findings.append(Finding.no_such("profile", "profile", profile, PROFILES, hint))
    if findings:
        raise Refused(findings)
    run: Run = click.get_current_context().obj
    if run.as_json:
        as_json = True
    if not run.acts(f"start a cluster of {nodes} daemons on loopback"):
        return
    if keep:
        _refuse_second()
    signal.signal(signal.SIGTERM, _interrupt)
    signal.signal(signal.SIGHUP, _interrupt)
    play = Play(Wanted(nodes, profile, as_json, web))
    kept = failed = False
    try:
        runs_now = str(play.run()["survivor"])
        if web:
            _linger(play)
        kept = keep
    except PcsxError:
        failed = True
        raise
    finally:
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        if kept:
            play.probe.end()
        else:
            play.close(keep_logs=failed)
        if failed:
            sys.stderr.write(f"The daemons' logs are kept: {play.nodes.place}/n*/log\n")
    out = sys.stderr if as_json else sys.stdout
    if kept:
        from pcsx.shell.demo import kept as after

        after.keep(play.nodes)
    if kept or not as_json:
        out.write(
            "\n".join(_next_steps(runs_now, play.nodes.nodes[0].socket if kept else "")) + "\n"
        )


def _refuse_second() -> None:
    """Raise an error if a kept demonstration runs: commands could reach only one of the two."""
    from pcsx.shell.demo import kept

    with contextlib.suppress(Failed):
        if any(node.is_running for node in kept.kept().nodes):
            text = "an earlier demonstration still runs"
            raise Refused(
                [
                    Finding.error(
                        "demo-kept", "demo", text, hint=f"End it: {kept.program()} demo stop"
                    )
                ]
            )


def _linger(play: Play) -> None:
    """Keep the cluster and its page until Ctrl-C."""
    play.story.print("yours", "the cluster is yours now: try the page. Ctrl-C ends both.")
    with contextlib.suppress(KeyboardInterrupt):
        while True:
            play.nodes.revive()
            time.sleep(0.1)


def _next_steps(node: str, socket: str) -> Iterator[str]:
    """Yield the commands to try next. *node* runs the service; *socket* is of a kept node."""
    from pcsx.shell.demo.kept import program

    pcsx = program()
    yield ""
    if socket:
        yield f"The cluster stays up until {pcsx} demo stop. For commands like pcsx why web:"
        yield f"  export PCSX_SOCKET={socket}"
    yield "Try next:"
    if not socket:
        yield f"  {pcsx} demo --web        the same on a page in the browser"
        yield f"  {pcsx} demo --keep       the same, and the cluster stays up; then:"
    yield f"  {pcsx} demo kill {node}      lose a node yourself, and see who takes over"
    yield f"  {pcsx} demo start {node}     start it again"
    if socket:
        yield f"  {pcsx} demo stop         end everything"


def _by_hand(words: tuple[str, ...]) -> None:
    """Run the command *words* on the demonstration that stays up."""
    from pcsx.shell.demo import kept

    run: Run = click.get_current_context().obj
    nodes = kept.kept()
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
            if run.acts("end the demonstration"):
                kept.stop(nodes)
        case _:
            raise Usage("pcsx demo [kill NODE | start NODE | status | stop]")


def _interrupt(_number: int, _frame: Any) -> None:
    raise KeyboardInterrupt
