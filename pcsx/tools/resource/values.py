"""The `crm_resource` commands for a resource's parameters, meta attributes and utilization."""

from collections.abc import Mapping

from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import CLONES, Element
from pcsx.cib.elements import RESOURCES
from pcsx.cib.properties.attributes import (
    clone_around,
    has_plain_values,
    inherited_meta_attributes,
    pair_with_id,
    permanent_attributes,
    with_attribute,
    with_new_pair_as,
)
from pcsx.pe.digests import compared_parameters, digest_of
from pcsx.pe.read.parameters import params_of
from pcsx.tools.call import ToolCall
from pcsx.tools.exits import ERROR, UNSUPPORTED, ToolError
from pcsx.tools.markup import element, item_list
from pcsx.tools.port import ToolResult, shown
from pcsx.tools.resource.chosen import id_of, name_of, node_of, resource_of
from pcsx.values import parse_count

_PRIVATE = ("passwd", "password", "user")
"""The parameters that Pacemaker treats as private if no operation has recorded others."""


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
    cib = call.facts.cib
    id = id_of(call)
    kind = _kind(call)
    if not has_plain_values(cib, id, kind):
        rsc = resource_of(call)
        if kind != "instance_attributes":
            return rsc.meta if kind == "meta_attributes" else rsc.utilization
        return params_of(call.work, rsc, node_of(call) or next(iter(rsc.active), None))
    if kind == "meta_attributes":
        return inherited_meta_attributes(cib, id)
    return permanent_attributes(cib, id, kind, of="resource")


def set_value(call: ToolCall) -> ToolResult:
    """Set a value of the resource; a meta attribute is set wherever it takes effect."""
    if "recursive" in call.options:
        raise ToolError("--recursive is supported only with --constraints", UNSUPPORTED)
    return _changed(call, call.options["set-parameter"], call.options.required("parameter-value"))


def delete_value(call: ToolCall) -> ToolResult:
    """Delete a value of the resource; a meta attribute is deleted wherever it takes effect."""
    return _changed(call, call.options["delete-parameter"], None)


def _changed(call: ToolCall, name: str, value: str | None) -> ToolResult:
    options = call.options
    cib = call.facts.cib
    id = id_of(call)
    kind = _kind(call)
    pair_id = options.get("nvpair", "")
    block = options.get("set-name") or (pair_with_id(cib, pair_id)[1] if pair_id else "")

    owners = [id]
    is_setting = value is not None
    if "force" not in options:
        if kind == "instance_attributes" and is_setting:
            _refuse_meta_attribute(cib, id, name)
        elif kind == "meta_attributes" or (kind == "utilization" and is_setting):
            owners = _owners(cib, id, name, kind, block)
    if is_setting and (block or pair_id):
        owners = owners[-1:]

    new = cib
    for owner in owners:
        if permanent_attributes(new, owner, kind, of="resource", block=block).get(name) != value:
            new = with_attribute(new, owner, name, value, kind, of="resource", block=block)

    verb = "update" if is_setting else "delete"
    note = ""
    if owners[-1] == clone_around(cib, id):
        note = f"Performing {verb} of '{name}' on '{owners[-1]}', the parent of '{id}'\n"
    elif owners[-1] != id:
        note = (
            f"A value for '{name}' already exists in child '{owners[-1]}', "
            f"performing {verb} on that instead of '{id}'\n"
        )
    return ToolResult(
        stdout="" if "quiet" in options else note, cib=with_new_pair_as(cib, new, pair_id)
    )


def _owners(cib: Cib, id: str, name: str, kind: str, block: str) -> list[str]:
    """Return the resources to change, so that the value of *name* takes effect on *id*.

    A member's own value overrides that of its group or clone: with its own `target-role`, it would
    keep running in a stopped group. As in Pacemaker, the members of a cloned group keep theirs.
    """

    def has_value(resource: str) -> bool:
        return name in permanent_attributes(cib, resource, kind, of="resource", block=block)

    if clone := clone_around(cib, id):
        return [id if has_value(id) or kind != "meta_attributes" else clone]
    element = _element(cib, id)
    members = [str(member.get("id")) for member in element.iterfind("primitive")]
    overriding = [member for member in members if has_value(member)]
    if element.tag == "group":
        return [*overriding, id]
    return overriding if overriding and element.tag in CLONES else [id]


def _element(cib: Cib, id: str) -> Element:
    section = cib.tree.iterfind("configuration/resources")
    kinds = (*RESOURCES, "template")
    return next(e for top in section for e in top.iter(*kinds) if e.get("id") == id)


def _refuse_meta_attribute(cib: Cib, id: str, name: str) -> None:
    """Refuse a parameter that has the name of a meta attribute: --meta was probably forgotten."""
    element = _element(cib, id)
    top = str([element, *element.iterancestors("group", *CLONES)][-1].get("id"))
    if name in permanent_attributes(cib, top, "meta_attributes", of="resource"):
        raise ToolError(
            f"{top} has a meta attribute '{name}'; use --meta to set it, or --force to set a "
            "parameter with that name",
            ERROR,
        )


def overrides_of(call: ToolCall) -> dict[str, str]:
    """Return the parameters among the arguments, which replace the configured ones."""
    words = [*call.options.all_of("option"), *filter(None, call.options.others)]
    for word in words:
        if "=" not in word:
            raise ToolError(f"'{word}' is not in the form NAME=VALUE")
    return dict(word.split("=", 1) for word in words)


def digests(call: ToolCall) -> ToolResult:
    """Return the digests that are used to detect changes to an operation's parameters."""
    call.options.required("node")
    rsc = resource_of(call)
    node = node_of(call)

    overrides = overrides_of(call)
    interval_ms = parse_count(overrides.get("CRM_meta_interval", "0")) or 0
    timeout_ms = parse_count(overrides.get("CRM_meta_timeout", ""))
    if interval_ms and timeout_ms is None:
        raise ToolError("CRM_meta_interval is supported only with CRM_meta_timeout", UNSUPPORTED)

    params = compared_parameters(
        params_of(call.work, rsc, node) | overrides, interval_ms=interval_ms, timeout_ms=timeout_ms
    )
    left_out = (*_PRIVATE, "CRM_meta_timeout")
    public = {name: value for name, value in params.items() if name not in left_out}

    lines = []
    xml = []
    for kind, text, values in (("all", "all", params), ("nonprivate", "non-private", public)):
        lines.append(f"{digest_of(values)} ({text} parameters)")
        named = {
            name: value for name, value in values.items() if name.replace("-", "_").isidentifier()
        }
        xml += element(
            "digest", {"type": kind, "hash": digest_of(values)}, element("parameters", named)
        )

    about = {"resource": rsc.id, "node": call.options["node"]}
    about |= {"task": "start", "interval": f"{interval_ms}ms"}
    return shown(lines, element("digests", about, xml))
