"""`crm_simulate`: `pcsx simulate`, which has the same options."""

from dataclasses import replace
from typing import Final

from pcsx.errors import NoCluster
from pcsx.tools.arguments import options_of
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import NO_INPUT
from pcsx.tools.port import ToolResult

_OPTIONS: Final = """
    run|R simulate|S in-place|X show-attrs|A show-failcounts|c show-scores|s show-utilization|U
    node-up|u= node-down|d= node-fail|f= op-inject|i= op-fail|F= set-datetime|t= quorum|q=
    watchdog|w= ticket-grant|g= ticket-revoke|r= ticket-standby|b= ticket-activate|e=
    save-input|I= save-output|O= save-graph|G= save-dotfile|D= all-actions|a live-check|L
    xml-file|x= xml-pipe|p quiet|Q graph= ticket= attribute= cleanup= json
"""


def crm_simulate(call: ToolCall) -> ToolResult:
    """Show what the cluster would do, optionally after simulated events."""
    known = options_of(_OPTIONS)
    words = [
        f"--{name}={value}" if known[name].kind else f"--{name}"
        for name, value in call.options.pairs
        if name in known
    ]
    result = call.host.command("simulate", *words)
    return replace(result, status=NO_INPUT) if result.status == NoCluster.exit_status else result


PROGRAM: Final = Program(
    crm_simulate,
    f"{_OPTIONS} pending|j",
    {"profile|P= repeat|N=": "to measure the run time, use: time pcsx simulate"},
    formats=("text",),
)
