"""`pcsd`, which Ansible roles only ask for its version. `pcsx.__main__` answers that."""

from typing import Final

from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import ToolError
from pcsx.tools.port import ToolResult


def pcsd(call: ToolCall) -> ToolResult:
    """Refuse to start."""
    raise ToolError("the pcsx daemon replaces pcsd; start it with systemctl start pcsx")


PROGRAM: Final = Program(pcsd, None)
