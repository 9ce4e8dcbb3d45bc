"""`pcsx web`: serve a page that shows the cluster in a browser."""

from __future__ import annotations

import contextlib
import io
import json
import sys
from typing import TYPE_CHECKING, Any

import click

from pcsx.errors import Failed
from pcsx.shell.core.run import Run

if TYPE_CHECKING:
    from pcsx.cib.document import Cib

ON_PAPER = "--on-paper"


@click.command("web", context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--listen", default="", metavar="ADDRESS[:PORT]",
    help="Listen there, not on 127.0.0.1:5480. Other machines get TLS.",
)  # fmt: skip
@click.option("--read-only", is_flag=True, help="Show everything, change nothing.")
@click.option("--wall", is_flag=True, help="Read-only, with one link that lasts through restarts.")
@click.option(ON_PAPER, "on_paper", is_flag=True, hidden=True)
def command(listen: str, read_only: bool, wall: bool, on_paper: bool) -> None:
    """Show the cluster on a page: what runs where, what is wrong, what happened, and why.

    It prints a link that works once. Whoever opens it has your rights in the cluster. On the page,
    every change is shown as a plan first, with the command that does the same. With --json each
    event is one object on a line.

    With --wall it suits a screen on the wall: the page is read-only, waits for the daemon, and has
    one lasting link, which is stored in a file. pcsx-web.service runs this without root.

    \b
    Example:
        pcsx web
    Example: for other machines, with a certificate whose fingerprint is printed
        pcsx web --listen 0.0.0.0 --read-only
    """
    run: Run = click.get_current_context().obj
    run.live_only("the page shows the running cluster")
    root = click.get_current_context().find_root().command
    assert isinstance(root, click.Group)
    if on_paper:
        from pcsx.web.helper import serve

        out = sys.stdout
        serve(lambda words: _on_paper(root, words), _starred, sys.stdin, out)
        return
    try:
        import aiohttp  # noqa: F401
    except ImportError as error:
        from pcsx.shell.installing import package_advice

        hint = f"Install it: {package_advice('aiohttp')}"
        raise Failed("pcsx web needs the Python package aiohttp", hint) from error
    from pcsx.client import Client, socket_path
    from pcsx.shell.core.user_dirs import directory
    from pcsx.web.program import WebOptions, serve_page

    if not run.acts("serve the page"):
        return
    if not wall:
        Client().close()  # if no daemon answers, it fails here and not on the page
    options = WebOptions(
        socket_path(), directory("web"), listen, read_only or wall, ("web", ON_PAPER), wall
    )

    def report(event: str, text: str, **facts: str) -> None:
        print(json.dumps({"event": event, **facts}) if run.as_json else text, flush=True)

    serve_page(options, report)


def _starred() -> Cib:
    """Return the configuration with stars in place of its secrets."""
    from pcsx.cib.secrets import with_stars
    from pcsx.shell.secrets import private_in

    run = Run(["--json"])
    return with_stars(run.cib(), private_in(run, run.cib()))


def _on_paper(root: click.Group, words: list[str]) -> tuple[dict[str, Any], Cib | None]:
    """Return the JSON that the command *words* prints, and the configuration that it would make."""
    from pcsx.shell.core.guard import guarded

    run = Run(["--json", *words])
    printed = io.StringIO()
    with contextlib.redirect_stdout(printed), contextlib.redirect_stderr(io.StringIO()):
        guarded(run, lambda one: root.main(list(one.argv), "pcsx", standalone_mode=False, obj=one))
    answer: dict[str, Any] = json.loads(printed.getvalue().splitlines()[-1])
    return answer, run.cib() if answer["ok"] and run.changed else None
