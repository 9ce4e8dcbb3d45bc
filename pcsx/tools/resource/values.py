"""Parameters, meta attributes and utilization of a resource."""

from __future__ import annotations

from collections.abc import Mapping

from pcsx.cib.attributes import (
    clone_around,
    has_plain_values,
    inherited_meta_attributes,
    lasting_attributes,
    pair_with_id,
    with_attribute,
    with_new_pair_as,
)
from pcsx.pe.digests import compared_parameters, digest_of
from pcsx.pe.read.parameters import params_of
from pcsx.tools.call import ToolCall
from pcsx.tools.exits import UNSUPPORTED, ToolError
from pcsx.tools.markup import element, item_list
from pcsx.tools.port import ToolResult, shown
from pcsx.tools.resource.chosen import id_of, name_of, node_of, resource_of

_PRIVATE = ("passwd", "password", "user")
"""The parameters that Pacemaker takes for private if no operation has recorded others."""


def _kind(call: ToolCall) -> str:
    kinds = {"meta": "meta_attributes", "utilization": "utilization"}
    return kinds.get(call.options.last(kinds), "instance_attributes")


def get_value(call: ToolCall) -> ToolResult:
    """Return a value. As in Pacemaker, it is not an error if it is not set."""
    name = call.options["get-parameter"]
    if (value := _values(call).get(name)) is None:
        return ToolResult(stderr=f"Attribute '{name}' not found for '{name_of(call)}'\n")
    return shown([str(value)], item_list("attributes", [str(value)], name))


def _values(call: ToolCall) -> Mapping[str, object]:
    cib, id, kind = call.facts.cib, id_of(call), _kind(call)
    if not has_plain_values(cib, id, kind):
        rsc = resource_of(call)
        if kind != "instance_attributes":
            return rsc.meta if kind == "meta_attributes" else rsc.utilization
        return params_of(call.work, rsc, node_of(call) or next(iter(rsc.active), None))
    if kind == "meta_attributes":
        return inherited_meta_attributes(cib, id)
    return lasting_attributes(cib, id, kind, of="resource")


def set_value(call: ToolCall) -> ToolResult:
    """Set a value of the resource, or a meta attribute of the clone around it."""
    if "recursive" in call.options:
        raise ToolError("--recursive is supported only with --constraints", UNSUPPORTED)
    return _changed(call, call.options["set-parameter"], call.options.required("parameter-value"))


def delete_value(call: ToolCall) -> ToolResult:
    """Delete a value of the resource, or a meta attribute of the clone around it."""
    return _changed(call, call.options["delete-parameter"], None)


def _changed(call: ToolCall, name: str, value: str | None) -> ToolResult:
    options, cib, id, kind = call.options, call.facts.cib, id_of(call), _kind(call)
    pair_id = options.get("nvpair", "")
    block = options.get("set-name") or (pair_with_id(cib, pair_id)[1] if pair_id else "")
    owner = id
    # A value that the resource has itself would override that of its clone.
    has_own = name in lasting_attributes(cib, id, kind, of="resource")
    if kind == "meta_attributes" and "force" not in options and not has_own:
        owner = clone_around(cib, id) or id
    verb = "delete" if value is None else "update"
    note = f"Performing {verb} of '{name}' on '{owner}', the parent of '{id}'\n"
    new = cib
    if lasting_attributes(cib, owner, kind, of="resource", block=block).get(name) != value:
        new = with_attribute(cib, owner, name, value, kind, of="resource", block=block)
    return ToolResult(
        stdout=note if owner != id and "quiet" not in options else "",
        cib=with_new_pair_as(cib, new, pair_id),
    )


def overrides_of(call: ToolCall) -> dict[str, str]:
    """Return the parameters among the arguments, which replace the configured ones."""
    words = [*call.options.all_of("option"), *filter(None, call.options.others)]
    for word in words:
        if "=" not in word:
            raise ToolError(f"'{word}' is not NAME=VALUE")
    return dict(word.split("=", 1) for word in words)


def digests(call: ToolCall) -> ToolResult:
    """Return the digests by which a change of the parameters of a start is noticed."""
    call.options.required("node")
    rsc, node = resource_of(call), node_of(call)
    params = compared_parameters(
        params_of(call.work, rsc, node) | overrides_of(call), interval_ms=0
    )
    public = {name: value for name, value in params.items() if name not in _PRIVATE}
    lines, xml = [], []
    for kind, text, values in (("all", "all", params), ("nonprivate", "non-private", public)):
        lines.append(f"{digest_of(values)} ({text} parameters)")
        named = {
            name: value for name, value in values.items() if name.replace("-", "_").isidentifier()
        }
        xml += element(
            "digest", {"type": kind, "hash": digest_of(values)}, element("parameters", named)
        )
    about = {"resource": rsc.id, "node": call.options["node"], "task": "start", "interval": "0ms"}
    return shown(lines, element("digests", about, xml))
