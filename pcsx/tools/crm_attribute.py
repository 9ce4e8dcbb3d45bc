"""`crm_attribute`: attributes of nodes, cluster properties and default values."""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.new_cluster import FORMER_INFRASTRUCTURE, INFRASTRUCTURE
from pcsx.cib.properties.attributes import (
    DEFAULTS,
    is_unique_instance,
    pair_with_id,
    permanent_attributes,
    properties,
    with_attribute,
    with_new_pair_as,
    with_property,
    with_remote_node,
)
from pcsx.cib.state.transient import Update, apply_increment
from pcsx.tools.arguments import Arguments
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import FAILED_TEXT, NO_SUCH, NO_SUCH_TEXT, OLD, UNSUPPORTED, ToolError
from pcsx.tools.markup import element, joined
from pcsx.tools.port import NodeFacts, ToolResult, shown

OPTIONS: Final = """
    name|attr-name|n= pattern|P= promotion|p? id|attr-id|i= set-name|s= node|node-uname|uname|N|U+
    type|lifetime|t|l= utilization|z query|get-value|G update|attr-value|v= delete|delete-attr|D
    default|d= score wait|W? all|a quiet|q|Q resource|r= force|f inhibit-policy-engine|!
    expect=
"""
_SCOPES: Final = {
    "reboot": "status",
    "forever": "nodes",
    "status": "status",
    "nodes": "nodes",
    "crm_config": "crm_config",
    **{name: name for name in DEFAULTS},
}


def crm_attribute(call: ToolCall) -> ToolResult:
    """Print, set or delete attributes of nodes, cluster properties and default values."""
    options = call.options
    command = options.last(("query", "update", "delete")) or "query"
    attributes = _AttributeSet(call)
    name = _name(call)

    if "pattern" in options:
        if name:
            raise ToolError("--name and --pattern are mutually exclusive")
        names = call.filter_names(options["pattern"], attributes.values)
    elif name or "id" in options:
        names = [name] if name else []
    elif command == "query":
        names = list(attributes.values)
    else:
        raise ToolError("missing option --name")

    if command == "query":
        return _query(
            options,
            attributes,
            [candidate for candidate in names if candidate in attributes.values],
            name,
        )

    if command == "update" and not names and "pattern" not in options:
        raise _not_found_error()
    if "expect" in options:
        _require_value(attributes, name, options["expect"])
    return attributes.changed(names, options["update"] if command == "update" else None)


def _require_value(attributes: _AttributeSet, name: str, expected: str) -> None:
    """Refuse the change unless *name* has the *expected* value. Pacemaker lacks this option.

    A call that loses a race is run again on the winner's configuration, so this is atomic.
    """
    if not name or attributes.scope == "status":
        raise ToolError("--expect needs the name of a permanent value")
    if attributes.values.get(name, "") != expected:
        raise ToolError(f"{name} does not have the expected value", OLD)


def _name(call: ToolCall) -> str:
    options = call.options
    if options.last(("name", "promotion")) == "promotion":
        resource = options["promotion"] or call.env.get("OCF_RESOURCE_INSTANCE", "")
        if not resource:
            raise ToolError("no resource was specified, and OCF_RESOURCE_INSTANCE is not set")
        return _promotion_name(resource, call.facts.cib)
    if "name" not in options and "id" in options:
        return pair_with_id(call.facts.document(), options["id"])[0]
    return options.get("name", "")


def _promotion_name(resource: str, cib: Cib) -> str:
    """Return the name of the promotion score attribute. Only unique instances have their own."""
    base, colon, number = resource.rpartition(":")
    if not colon or not number.isdigit():
        return f"master-{resource}"
    return f"master-{resource if is_unique_instance(cib, base) else base}"


def _scope(options: Arguments) -> str:
    if "type" in options and options["type"].lower() == "tickets":
        raise ToolError("--type=tickets is not supported: use crm_ticket", UNSUPPORTED)
    if options.last(("type", "utilization")) == "utilization":
        return "nodes"
    if "type" not in options:
        return (
            "status" if "promotion" in options else "nodes" if "node" in options else "crm_config"
        )
    if (scope := _SCOPES.get(options["type"].lower())) is None:
        raise ToolError(f"unknown type or lifetime '{options['type']}'")
    if "utilization" in options and scope != "nodes":
        raise ToolError("--utilization is supported only with --lifetime=forever", UNSUPPORTED)
    return scope


class _AttributeSet:
    """The attributes that the options select: those of a node, or of a section."""

    def __init__(self, call: ToolCall) -> None:
        options = call.options
        self.scope = _scope(options)
        self._facts = call.facts
        self._kind = "utilization" if "utilization" in options else "instance_attributes"
        self._id = options.get("id", "")
        self._wanted = options.get("name")
        self._block = options.get("set-name", "")
        if self._id and not self._block:
            self._block = pair_with_id(self._facts.cib, self._id)[1]
        self._node: NodeFacts | None = call.node() if self.scope in ("status", "nodes") else None
        self.values = self._values()

    def _values(self) -> Mapping[str, str]:
        cib = self._facts.cib
        node = self._node
        if node is not None and self.scope == "status":
            return node.attributes
        if node is not None:
            return permanent_attributes(cib, node.name, self._kind, block=self._block)
        values = properties(cib, self._block, self.scope)
        name, expected = INFRASTRUCTURE
        # Earlier releases stored another value, and a pushed configuration may have none.
        is_missing = self._wanted == name and name not in values and not self._facts.file
        if values.get(name) == FORMER_INFRASTRUCTURE or (is_missing and self.scope == "crm_config"):
            values[name] = expected
        return values

    def changed(self, names: list[str], text: str | None) -> ToolResult:
        """Return the change that sets all *names* to *text*, or deletes them."""
        node = self._node
        cib = self._facts.cib
        new = {
            name: None if text is None else apply_increment(text, self.values.get(name, ""))
            for name in names
        }

        if node is not None and self.scope == "status":
            stored = {
                node.storage_name(name, block=self._block): value for name, value in new.items()
            }
            return ToolResult(transient=tuple(Update(node.id, *item, 0) for item in stored.items()))

        for name, value in new.items():
            # A node's maintenance may be that of a restart, which must then outlast it.
            if self.values.get(name) == value and not (value and name == "maintenance"):
                continue
            if node is None:
                cib = with_property(cib, name, value, self._block, self.scope)
                continue
            if node in self._facts.remotes:
                cib = with_remote_node(cib, node.name)
            cib = with_attribute(cib, node.name, name, value, self._kind, block=self._block)

        return ToolResult(cib=with_new_pair_as(self._facts.cib, cib, self._id))


def _query(
    options: Arguments, attributes: _AttributeSet, names: list[str], wanted: str
) -> ToolResult:
    values = {name: attributes.values[name] for name in names}
    if not values and "default" in options:
        values = {wanted: options["default"]}
    if not values:
        raise _not_found_error()
    id = options.get("id")
    lines = [
        f"scope={attributes.scope} {f'id={id}' if id else ''} name={name} value={value}"
        for name, value in values.items()
    ]
    xml = joined(
        element("attribute", {"name": name, "value": value, "scope": attributes.scope, "id": id})
        for name, value in values.items()
    )
    return shown(values.values() if "quiet" in options else lines, xml)


def _not_found_error() -> ToolError:
    return ToolError(f"{FAILED_TEXT}: {NO_SUCH_TEXT}", NO_SUCH)


PROGRAM: Final = Program(
    crm_attribute,
    OPTIONS,
    {"list-options|L=": "to list the cluster options, use pcsx property describe"},
    formats=("text", "xml"),
)
