"""`crm_report`: a wrapper for `pcsx report`, which collects data for troubleshooting."""

from dataclasses import replace
from typing import Final

from pcsx.cib.evaluate import moment_of
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.port import ToolResult

_ONE_NODE: Final = (
    "The report contains only this node's log. Run crm_report on the other nodes too.\n"
)


def crm_report(call: ToolCall) -> ToolResult:
    """Write this node's report to NAME.tar.gz, where NAME is the argument or --dest."""
    options = call.options
    now = call.host.now().astimezone()
    name = next(filter(None, (*options.others, options.get("dest"))), f"pcsx-{now:%Y-%m-%d}")
    words = [name, "--unpacked"] if "as-directory" in options else [f"{name}.tar.gz"]
    for option in ("from", "to"):
        if option in options:
            moment = moment_of(options[option], now.tzinfo, now)  # journalctl does not read `Z`
            text = options[option] if moment is None else f"@{int(moment.timestamp())}"
            words.append(f"--{option}={text}")
    if patterns := " ".join(options.all_of("p")).split():
        words.append(f"--redact={'|'.join(patterns)}")
    result = call.host.command("report", *words, captured=False)
    if result.status or options.keys() & {"single-node", "sos-mode"}:
        return result
    return replace(result, stderr=_ONE_NODE)


PROGRAM: Final = Program(
    crm_report,
    """from|f= to|t= version|v corosync|C cluster|c= dest+ as-directory|d single-node|S sos-mode
    p= M""",
    {
        "nodes|node|n= user|u= rsh|e=": "run crm_report on each node",
        "cts|T= cts-log= logfile|l= L= max-depth|D= features": (
            "the report's contents are not configurable"
        ),
    },
)
