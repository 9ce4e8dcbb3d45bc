"""`crm_standby`: the node attribute `standby`."""

from typing import Final

from pcsx.cib.properties.attributes import permanent_attributes
from pcsx.tools.arguments import Arguments
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.crm_attribute import OPTIONS, crm_attribute
from pcsx.tools.port import ToolResult


def crm_standby(call: ToolCall) -> ToolResult:
    """Print, set or delete the standby attribute. A query prefers the permanent value."""
    lifetime = "forever"
    if call.options.last(("query", "update", "delete")) in ("", "query"):
        permanent = permanent_attributes(call.facts.cib, call.node().name, "instance_attributes")
        lifetime = "forever" if "standby" in permanent else "reboot"
    defaults = (("type", lifetime), ("default", "off"))
    call.options = Arguments((*defaults, *call.options.pairs, ("name", "standby")))
    return crm_attribute(call)


PROGRAM: Final = Program(crm_standby, OPTIONS, formats=("text", "xml"), prefixes=True)
