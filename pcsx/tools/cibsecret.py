"""`cibsecret`, which is not supported because it copies files between the nodes with ssh."""

from typing import Final

from pcsx.agents.invoke import NO_SECRET_COPIES
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import UNSUPPORTED, ToolError
from pcsx.tools.port import ToolResult, shown
from pcsx.tools.table import VERSION


def cibsecret(call: ToolCall) -> ToolResult:
    """Reject every command and suggest an alternative, without echoing secret arguments."""
    advice = ". ".join(NO_SECRET_COPIES)
    if call.words == ("--version",):
        return shown((f"Pacemaker {VERSION}", "Written by pcsx"))
    if call.words == ("--help",):
        return shown((f"cibsecret is not supported: {advice}",))
    raise ToolError(f"not supported: {advice}", UNSUPPORTED)


PROGRAM: Final = Program(cibsecret, None)
