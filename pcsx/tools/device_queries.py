"""`stonith_admin --query` and `--list-targets`, which run the agent of a fence device."""

from collections.abc import Mapping
from functools import partial
from typing import Final

from pcsx.cib.nodes.fence_reach import SEPARATORS
from pcsx.pe.read.parameters import params_of
from pcsx.protocol import RunAgent
from pcsx.text.listing import counted
from pcsx.tools.call import ToolCall
from pcsx.tools.exits import ERROR, NO_SUCH, ToolError
from pcsx.tools.markup import item_list
from pcsx.tools.port import ToolResult, shown
from pcsx.values import parse_duration_ms

LIMIT_MS: Final = 120_000
"""The default of --timeout."""


def query_device(call: ToolCall, device: str) -> ToolResult:
    """Run the device's `monitor`, and fail if that fails."""
    if device not in call.live.devices(""):
        return ToolResult(NO_SUCH)
    return ToolResult(
        then=_request(call, device, "monitor"), after=partial(_monitor_result, device)
    )


def list_targets(call: ToolCall, device: str) -> ToolResult:
    """Print the names that the device's `list` reports."""
    if device not in call.live.devices(""):
        raise ToolError("Couldn't list targets: No such device", NO_SUCH)
    after = partial(_list_result, device, is_quiet="quiet" in call.options)
    return ToolResult(then=_request(call, device, "list"), after=after)


def _request(call: ToolCall, device: str, action: str) -> RunAgent:
    work = call.work
    resource = work.by_id.get(device) or next(iter(work.by_base_id.get(device, ())), None)
    if resource is None:
        raise ToolError(f"fence device '{device}' is not in the configuration", NO_SUCH)
    params = params_of(work, resource, work.node_of(call.live.me))
    timeout_ms = parse_duration_ms(params.get(f"pcmk_{action}_timeout", ""))
    return RunAgent(
        ":".join(filter(None, resource.agent)),
        params.get(f"pcmk_{action}_action") or action,
        device,
        tuple(sorted(params.items())),
        timeout_ms=timeout_ms or call.duration_ms("timeout") or LIMIT_MS,
    )


def _monitor_result(device: str, reply: Mapping[str, object]) -> ToolResult:
    if not (reply["rc"] or reply["status"]):
        return ToolResult()
    reason = reply["reason"] or "its agent reported an error"
    return ToolResult(ERROR, stderr=f"stonith_admin: fence device {device} failed: {reason}\n")


def _list_result(device: str, reply: Mapping[str, object], *, is_quiet: bool) -> ToolResult:
    if (result := _monitor_result(device, reply)).status:
        return result
    words = SEPARATORS.split(str(reply["stdout"]))
    names = [word for word in words if word and word.lower() not in ("on", "off")]
    total = [] if is_quiet else [f"{counted(len(names), 'fence target')} found"]
    return shown([*names, *total], item_list("fence targets", names, "host"))
