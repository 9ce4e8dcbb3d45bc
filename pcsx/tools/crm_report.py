"""`crm_report`: `pcsx cluster report`, which collects what helps to find a fault."""

from __future__ import annotations

from typing import Final

from pcsx.tools.call import Program, ToolCall
from pcsx.tools.port import ToolResult


def crm_report(call: ToolCall) -> ToolResult:
    """Write the report of pcsx to NAME.tar.gz, where NAME is the argument."""
    options = call.options
    name = next(filter(None, options.others), f"pcsx-{call.host.now():%Y-%m-%d}")
    times = [f"--{option}={options[option]}" for option in ("from", "to") if option in options]
    return call.host.command("cluster", "report", f"{name}.tar.gz", *times, captured=False)


PROGRAM: Final = Program(
    crm_report,
    "from|f= to|t= version|v corosync|C cluster|c=",
    {
        """cts|T= cts-log= nodes|n= M logfile|l= p= L= single-node|S user|u= max-depth|D= rsh|e=
        as-directory|d sos-mode features""": "the report is one archive with a fixed content"
    },
)
