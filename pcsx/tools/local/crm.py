"""`crm`: the words of crmsh, as commands of pcsx or calls of Pacemaker's tools."""

from __future__ import annotations

import re
from typing import Final

from pcsx import __version__
from pcsx.shell.foreign.crm_words import as_pcsx
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.port import ToolResult, shown

_QUOTED: Final = re.compile(r'^([^\s"=]+=)"([^"]*)"$')


def crm(call: ToolCall) -> ToolResult:
    """Behave like crmsh."""
    if call.words == ("--version",):
        return shown([f"crm 4.4.1 (pcsx {__version__})"])
    # crmsh parses its arguments a second time, which removes the quotes of NAME="VALUE".
    first, *rest = as_pcsx([_QUOTED.sub(r"\1\2", word) for word in call.words])
    if first.startswith("!"):
        result = call.host.call(first[1:], rest)
        return ToolResult(result.status, result.stdout, result.stderr)
    return call.host.command(first, *rest, captured=False)


PROGRAM: Final = Program(crm, None)
