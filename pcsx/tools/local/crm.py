"""`crm`: the words of crmsh, as commands of pcsx or calls of Pacemaker's tools."""

from __future__ import annotations

import re
from typing import Final

from pcsx import __version__
from pcsx.shell.foreign.crm_words import as_pcsx, one_by_one
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.port import ToolResult, shown

_QUOTED: Final = re.compile(r'^([^\s"=]+=)"([^"]*)"$')


def crm(call: ToolCall) -> ToolResult:
    """Behave like crmsh."""
    if call.words == ("--version",):
        return shown([f"crm 4.4.1 (pcsx {__version__})"])
    # crmsh parses its arguments a second time, which removes the quotes of NAME="VALUE".
    words = [_QUOTED.sub(r"\1\2", word) for word in call.words]
    results = [_one_command(call, each) for each in one_by_one(words)]
    return ToolResult(
        max(result.status for result in results),
        "".join(result.stdout for result in results),
        "".join(result.stderr for result in results),
    )


def _one_command(call: ToolCall, words: list[str]) -> ToolResult:
    first, *rest = as_pcsx(words)
    if first.startswith("!"):
        return call.host.call(first[1:], rest)
    return call.host.command(first, *rest, captured=False)


PROGRAM: Final = Program(crm, None)
