"""`crm_failcount`: how often a resource has failed on a node."""

from functools import reduce
from typing import Final

from pcsx.cib.properties.attributes import has_resource
from pcsx.cib.state.transient import Update
from pcsx.protocol import Cleanup
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import UNSUPPORTED, ToolError
from pcsx.tools.port import ToolResult, shown
from pcsx.values import add_scores, parse_score, score_text


def crm_failcount(call: ToolCall) -> ToolResult:
    """Print or delete the fail count of a resource."""
    options = call.options
    resource = options.get("resource") or call.env.get("OCF_RESOURCE_INSTANCE", "")
    if not resource:
        raise ToolError("missing option --resource")
    if options.get("update", "0") != "0":
        raise ToolError("--update is supported only with 0, which clears the count", UNSUPPORTED)

    operation = options.get("operation", "")
    interval_ms = call.duration_ms("interval")
    if interval_ms is not None and not operation:
        raise ToolError("--interval requires --operation")

    node = call.node()
    prefix = f"fail-count-{resource}#{operation}{'_' if operation else ''}"
    counts = [
        name
        for name in sorted(node.attributes)
        if (name.startswith(prefix) if interval_ms is None else name == f"{prefix}{interval_ms}")
    ]

    if options.last(("query", "delete", "update")) in ("delete", "update"):
        to_delete = [*counts, *(name.replace("fail-count-", "last-failure-", 1) for name in counts)]
        interval_ms = -1 if interval_ms is None else interval_ms
        cleanup = Cleanup(resource, node.name, False, operation, interval_ms, strict=True)
        has_history = node.online and not call.facts.file and has_resource(call.facts.cib, resource)
        return ToolResult(
            transient=tuple(Update(node.id, name, None, 0) for name in to_delete),
            then=cleanup if has_history else None,
        )

    scores = (parse_score(node.attributes[name]) or 0 for name in counts)
    total = score_text(reduce(add_scores, scores, 0))
    line = f"scope=status  name=fail-count-{resource} value={total}"
    return shown([total if "quiet" in options else line])


PROGRAM: Final = Program(
    crm_failcount,
    """resource|resource-id|r+ node|uname|N|U+ query|get-value|G delete|delete-attr|D
    update|attr-value|v= operation|n= interval|I= lifetime|l= attr-id|i= quiet|q|Q""",
    prefixes=True,
)
