"""`crm_diff`: the difference between two configurations, in Pacemaker's format."""

from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.pacemaker_diff import (
    apply_difference,
    difference,
    plain_tree,
    read_element,
    text_of,
)
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import ERROR, ToolError
from pcsx.tools.port import ToolResult


def crm_diff(call: ToolCall) -> ToolResult:
    """Print the differences between two configurations (exit status 1), or apply a patch."""
    options = call.options
    if not options.keys() & {"new", "new-string", "stdin", "patch"}:
        raise ToolError("missing option: --new, --new-string or --patch")
    old = plain_tree(_cib(call, "original"))
    if "patch" in options:
        apply_difference(old, read_element(call.host.read(options["patch"])))
        return ToolResult(stdout=text_of(old))
    diff = difference(old, plain_tree(_cib(call, "new")), with_version="no-version" not in options)
    return ToolResult() if diff is None else ToolResult(ERROR, text_of(diff))


def _cib(call: ToolCall, option: str) -> Cib:
    """Return the configuration from a text, from a file, or from standard input."""
    if (text := call.options.get(f"{option}-string")) is not None:
        return Cib.from_bytes(text.encode())
    return Cib.from_bytes(call.host.read(call.options.get(option) or "-"))


PROGRAM: Final = Program(
    crm_diff,
    "original|o= original-string|O= new|n= new-string|N= patch|p= cib|c no-version|u stdin|s",
)
