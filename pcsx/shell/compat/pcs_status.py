"""`pcs status` and `pcs cluster status`: the text of `crm_mon`, which scripts search."""

import textwrap
from collections.abc import Sequence
from datetime import UTC, datetime

from pcsx.errors import Failed, PcsxError
from pcsx.pe.read.working_set import working_set
from pcsx.shell.compat.host import LocalHost
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import split
from pcsx.shell.invocation.runner import run_guarded
from pcsx.shell.monitor.state import read_state
from pcsx.tools.arguments import Arguments
from pcsx.tools.mon.selection import SUMMARY, Selection
from pcsx.tools.mon.text import status_text
from pcsx.tools.mon.view import MonitorView

_FULL_COMMANDS = (["status"], ["status", "status"])
_SUMMARY_COMMANDS = (["status", "cluster"], ["cluster", "status"])


def main(argv: Sequence[str]) -> int | None:
    """Print the status and return the exit status; None leaves *argv* to the normal command."""
    run = Run(argv)
    try:
        options, words = split(argv)
        if words not in (*_FULL_COMMANDS, *_SUMMARY_COMMANDS) or options.keys() - {
            "f",
            "full",
            "hide-inactive",
        }:
            return None
        run.take(options)
        lines = _summary(run) if words in _SUMMARY_COMMANDS else _full_status(run)
    except PcsxError:
        return None
    return run_guarded(run, lambda _: run.print("\n".join(lines)))


def _summary(run: Run) -> list[str]:
    """Return the summary without the time of day: Ansible compares it to detect changes."""
    cib = run.cib()
    chosen = Selection(SUMMARY | {"nodes"}, shows_clock=False)
    view = MonitorView(cib, working_set(cib, datetime.now(UTC)), chosen)
    text = status_text(view, Arguments(), mask_secrets=True)
    return ["Cluster Status:", textwrap.indent(text.rstrip("\n"), " ")]


def _full_status(run: Run) -> list[str]:
    value, _ = read_state(run)
    options = [] if run.flag("hide-inactive") else ["--inactive"]
    if run.flag("full"):
        options += ["--show-detail", "--show-node-attributes", "--failcounts", "--tickets"]
    problems = [problem["text"] for problem in value["problems"]]
    return [
        f"Cluster name: {value['cluster']['name']}",
        *(("", "WARNINGS:", *problems, "") if problems else ()),
        _crm_mon(run, *options),
        *(("", "Daemon Status:", "  pcsx: active") if run.is_live else ()),
    ]


def _crm_mon(run: Run, *options: str) -> str:
    host = LocalHost(lambda _: 1, run.option("f"))  # crm_mon runs no command of the shell
    result = host.run("crm_mon", ["--one-shot", *options])
    if result.status:
        raise Failed(result.stderr)
    return result.stdout.rstrip("\n")
