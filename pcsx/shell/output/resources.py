"""Render resource definitions as text, as pcs commands and as JSON, in the formats of pcs."""

import json
import shlex
from collections.abc import Iterable, Iterator, Sequence

from pcsx.cib.objects.document import Document
from pcsx.cib.objects.nvpairs import NvBlock
from pcsx.cib.objects.resources import (
    BundleDefinition,
    CloneDefinition,
    ContainerImage,
    GroupDefinition,
    Operation,
    PrimitiveDefinition,
    ResourceDefinition,
    Template,
)
from pcsx.errors import Failed
from pcsx.shell.agents.secrets import shown_cib
from pcsx.shell.output.pairs import indented, pair_text, pair_word, pairs_of
from pcsx.values import parse_bool
lazy from pcsx.cib.edit import levels
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.output.levels import level_lines
lazy from pcsx.shell.output.rule_json import rule_object

OPERATION_ORDER = (
    "description",
    "start-delay",
    "interval-origin",
    "timeout",
    "enabled",
    "record-pending",
    "role",
    "on-fail",
)


def show_resources(run: Run, words: Sequence[str], *, stonith: bool) -> None:
    """Show the resources named in *words*, or all; *stonith* selects fence devices."""
    document = Document(shown_cib(run))
    chosen = _select_resources(run, document, words, stonith=stonith)
    form = run.output_format
    value = resources_object(chosen)
    run.give(value)

    if form == "json":
        run.print(json.dumps(value))
        return
    if form == "cmd":
        text = ";\n".join(resource_commands(chosen))
    else:
        text = "\n".join(
            line for resource in sorted(chosen, key=_kind_rank) for line in resource_lines(resource)
        )

    if stonith and not words and form == "text":
        level_text = level_lines(levels.levels(run.cib()))
        if level_text:
            text += "\n".join(["\n" if text else "", "Fencing Levels:", *indented(level_text, 1)])
    if text:
        run.print(text)


def _select_resources(
    run: Run, document: Document, words: Sequence[str], *, stonith: bool
) -> list[ResourceDefinition]:
    definitions = [
        resource for resource in document.resources if not isinstance(resource, Template)
    ]
    if not words:
        return [resource for resource in definitions if _is_stonith(resource) == stonith]

    selected: list[ResourceDefinition] = []
    for id in dict.fromkeys(words):
        resource = next((r for r in _flatten(definitions) if r.id == id), None)
        if resource is None or _is_stonith(resource) != stonith:
            what = "stonith device" if stonith else "resource"
            run.warn(f"Unable to find {what} '{id}'", code="no-such-resource", subject=id)
        else:
            selected.append(resource)
    if not selected:
        raise Failed(f"No {'stonith device' if stonith else 'resource'} found")
    return selected


def _kind_rank(resource: ResourceDefinition) -> int:
    """Return the rank of *resource* in text: primitives first, then groups, clones, bundles."""
    kinds = (PrimitiveDefinition, GroupDefinition, CloneDefinition)
    return next((n for n, kind in enumerate(kinds) if isinstance(resource, kind)), len(kinds))


def _flatten(resources: Iterable[ResourceDefinition]) -> Iterator[ResourceDefinition]:
    for resource in resources:
        yield resource
        yield from _flatten(members_of(resource))


def members_of(resource: ResourceDefinition) -> tuple[ResourceDefinition, ...]:
    """Return the resources directly inside *resource*."""
    match resource:
        case GroupDefinition():
            return resource.members
        case CloneDefinition():
            return resource.contents
        case BundleDefinition():
            return (resource.primitive,) if resource.primitive is not None else ()
        case _:
            return ()


def _is_stonith(resource: ResourceDefinition) -> bool:
    return isinstance(resource, PrimitiveDefinition) and resource.class_ == "stonith"


# --- text


def resource_lines(resource: ResourceDefinition) -> list[str]:
    """Return *resource* as lines."""
    match resource:
        case PrimitiveDefinition():
            return _primitive_lines(resource)
        case BundleDefinition():
            lines = _bundle_lines(resource)
            title = f"Bundle: {resource.id}"
        case CloneDefinition():
            title = f"Clone: {resource.id}"
            lines = []
        case _:
            title = f"Group: {resource.id}"
            lines = []

    if resource.description:
        lines.insert(0, f"Description: {resource.description}")
    lines += _blocks_lines("Attributes", resource.params)
    lines += _blocks_lines("Meta Attributes", resource.meta)
    for member in members_of(resource):
        lines += resource_lines(member)
    return [title, *indented(lines)]


def _blocks_lines(title: str, blocks: Sequence[NvBlock]) -> list[str]:
    return [line for block in blocks for line in _block_lines(title, block)]


def _block_lines(title: str, block: NvBlock) -> list[str]:
    if not block.pairs and block.rule is None:
        return []
    lines = [pair_text(name, value) for name, value in pairs_of(block)]
    return [f"{title}: {block.id}", *indented(lines)]


def _primitive_lines(primitive: PrimitiveDefinition) -> list[str]:
    parts = [f"class={primitive.class_}"] if primitive.class_ else []
    if primitive.provider:
        parts.append(f"provider={primitive.provider}")
    if primitive.type:
        parts.append(f"type={primitive.type}")
    if primitive.template:
        parts.append(f"template={primitive.template}")

    lines = [f"Description: {primitive.description}"] if primitive.description else []
    lines += _blocks_lines("Attributes", primitive.params)
    lines += _blocks_lines("Meta Attributes", primitive.meta)
    lines += _blocks_lines("Utilization", primitive.utilization)
    ops = primitive.operations.ops if primitive.operations is not None else ()
    if ops:
        lines.append("Operations:")
        for op in ops:
            lines += indented(_operation_lines(op))
    return [f"Resource: {primitive.id} ({' '.join(parts)})", *indented(lines)]


def _operation_lines(op: Operation) -> list[str]:
    lines = [pair_text(name, value) for name, value in _operation_pairs(op)]
    return [f"{op.name}: {op.id}", *indented(lines)]


def _operation_pairs(op: Operation) -> list[tuple[str, str]]:
    options = op.options()
    pairs = [("interval", options["interval"])] if "interval" in options else []
    pairs += [(name, options[name]) for name in OPERATION_ORDER if name in options]
    known = {"name", "interval", *OPERATION_ORDER}
    pairs += [(name, value) for name, value in options.items() if name not in known]
    for block in (*op.params, *op.meta):
        pairs += pairs_of(block)
    return pairs


def container_of(bundle: BundleDefinition) -> ContainerImage | None:
    """Return the settings of the containers of *bundle*."""
    return bundle.docker or bundle.podman or bundle.rkt


CONTAINER_ORDER = (
    "image",
    "replicas",
    "replicas_per_host",
    "promoted_max",
    "run_command",
    "network",
    "options",
)
NETWORK_ORDER = ("ip_range_start", "control_port", "host_interface", "host_netmask", "add_host")
PORT_ORDER = ("port", "internal_port", "range")
STORAGE_ORDER = ("source_dir", "source_dir_root", "target_dir", "options")


def _fields(element: object, names: Sequence[str]) -> list[tuple[str, str]]:
    pairs = []
    for name in names:
        value = getattr(element, name)
        if name == "promoted_max" and isinstance(element, ContainerImage):
            value = element.masters or value  # the older name
        if value is not None:
            pairs.append((name.replace("_", "-"), str(value)))
    return pairs


def _fields_text(element: object, names: Sequence[str]) -> str:
    return " ".join(pair_text(name, value) for name, value in _fields(element, names))


def _bundle_lines(bundle: BundleDefinition) -> list[str]:
    lines = []
    container = container_of(bundle)
    if container is not None:
        lines.append(f"{container.tag.capitalize()}: {_fields_text(container, CONTAINER_ORDER)}")

    if bundle.network is not None:
        text = _fields_text(bundle.network, NETWORK_ORDER)
        if text:
            lines.append(f"Network: {text}")
        if bundle.network.ports:
            lines.append("Port Mapping:")
            for port in bundle.network.ports:
                lines.append(f"  {_fields_text(port, PORT_ORDER)} ({port.id})")

    if bundle.storage is not None and bundle.storage.mappings:
        lines.append("Storage Mapping:")
        for mapping in bundle.storage.mappings:
            lines.append(f"  {_fields_text(mapping, STORAGE_ORDER)} ({mapping.id})")
    return lines


# --- commands


def resource_commands(chosen: Sequence[ResourceDefinition]) -> list[str]:
    """Return the commands that create *chosen*: bundles, then primitives, then their containers."""
    bundles = [resource for resource in chosen if isinstance(resource, BundleDefinition)]
    others = [resource for resource in chosen if not isinstance(resource, BundleDefinition)]
    commands: list[str] = []
    for bundle in bundles:
        commands.append(_bundle_command(bundle))
        if bundle.primitive is not None:
            commands += _primitive_commands(bundle.primitive, bundle=bundle.id)

    flattened = list(_flatten(others))
    for resource in flattened:
        if isinstance(resource, PrimitiveDefinition):
            commands += _primitive_commands(resource)

    for resource in flattened:
        if isinstance(resource, GroupDefinition):
            names = " ".join(shlex.quote(member.id) for member in resource.members)
            commands.append(f"pcs resource group add {shlex.quote(resource.id)} \\\n  {names}")
            meta = _pair_words(resource.meta)
            if meta:
                commands.append(f"pcs resource meta {shlex.quote(resource.id)} \\\n  {meta}")

    for resource in flattened:
        if isinstance(resource, CloneDefinition):
            inside = " ".join(shlex.quote(member.id) for member in resource.contents)
            meta = _pair_words(resource.meta)
            tail = f" \\\n  meta {meta}" if meta else ""
            commands.append(f"pcs resource clone {inside} {shlex.quote(resource.id)}{tail}")
    return commands


def _pair_words(blocks: Sequence[NvBlock]) -> str:
    return " ".join(pair_word(name, value) for block in blocks for name, value in pairs_of(block))


def _primitive_commands(primitive: PrimitiveDefinition, *, bundle: str = "") -> list[str]:
    agent = ":".join(
        part for part in (primitive.class_, primitive.provider, primitive.type) if part
    )
    noun = "resource"
    if primitive.class_ == "stonith":
        noun = "stonith"
        agent = primitive.type or ""

    head = f"pcs {noun} create --no-default-ops --force -- {shlex.quote(primitive.id)} {agent}"
    parts = [head]
    params = _pair_words(primitive.params)
    if params:
        parts.append(f"  {params}")
    ops = primitive.operations.ops if primitive.operations is not None else ()
    if ops:
        parts.append("  op")
        parts += [f"    {_operation_words(op)}" for op in ops]
    meta = _pair_words(primitive.meta)
    if meta:
        parts.append(f"  meta {meta}")
    if bundle:
        parts.append(f"  bundle {shlex.quote(bundle)}")

    commands = [" \\\n".join(parts)]
    utilization = _pair_words(primitive.utilization)
    if utilization:
        commands.append(f"pcs resource utilization {shlex.quote(primitive.id)} \\\n  {utilization}")
    return commands


def _operation_words(op: Operation) -> str:
    options = _operation_pairs(op)
    first = [pair for pair in options if pair[0] == "interval"]
    rest = [pair for pair in options if pair[0] != "interval"]
    pairs = [*first, ("id", op.id or ""), *rest]
    return " ".join([op.name or "", *(pair_word(name, value) for name, value in pairs)])


def _fields_words(element: object, names: Sequence[str]) -> str:
    return " ".join(pair_word(name, value) for name, value in _fields(element, names))


def _bundle_command(bundle: BundleDefinition) -> str:
    parts = [f"pcs resource bundle create {shlex.quote(bundle.id)}"]
    container = container_of(bundle)
    if container is not None:
        parts.append(f"  container {container.tag}")
        parts.append(f"    {_fields_words(container, CONTAINER_ORDER)}")

    if bundle.network is not None:
        words = _fields_words(bundle.network, NETWORK_ORDER)
        if words:
            parts.append(f"  network {words}")
        parts += [f"  port-map {_mapping_words(port, PORT_ORDER)}" for port in bundle.network.ports]
    if bundle.storage is not None:
        parts += [
            f"  storage-map {_mapping_words(mapping, STORAGE_ORDER)}"
            for mapping in bundle.storage.mappings
        ]

    meta = _pair_words(bundle.meta)
    if meta:
        parts.append(f"  meta {meta}")
    return " \\\n".join(parts)


def _mapping_words(mapping: object, names: Sequence[str]) -> str:
    return _fields_words(mapping, names)


# --- JSON, in the form that callers of pcs read


def resources_object(chosen: Sequence[ResourceDefinition]) -> dict[str, object]:
    """Return *chosen* and the resources inside them, by kind."""
    flattened = list(_flatten(chosen))
    return {
        "primitives": [
            primitive_object(r) for r in flattened if isinstance(r, PrimitiveDefinition)
        ],
        "clones": [_clone_object(r) for r in flattened if isinstance(r, CloneDefinition)],
        "groups": [_group_object(r) for r in flattened if isinstance(r, GroupDefinition)],
        "bundles": [_bundle_object(r) for r in flattened if isinstance(r, BundleDefinition)],
    }


def block_object(block: NvBlock) -> dict[str, object]:
    """Return a set of name-value pairs for JSON."""
    options = {"score": block.score} if block.score is not None else {}
    return {
        "id": block.id,
        "options": options,
        "rule": rule_object(block.rule) if block.rule is not None else None,
        "nvpairs": [
            {"id": pair.id, "name": pair.name, "value": pair.value or ""} for pair in block.pairs
        ],
    }


def _blocks(blocks: Sequence[NvBlock]) -> list[dict[str, object]]:
    return [block_object(block) for block in blocks]


def _optional_bool(text: str | None) -> bool | None:
    return None if text is None else parse_bool(text)


def primitive_object(primitive: PrimitiveDefinition) -> dict[str, object]:
    """Return one primitive for JSON."""
    ops = primitive.operations.ops if primitive.operations is not None else ()
    return {
        "id": primitive.id,
        "agent_name": {
            "standard": primitive.class_,
            "provider": primitive.provider,
            "type": primitive.type,
        },
        "description": primitive.description,
        "operations": [_operation_object(op) for op in ops],
        "meta_attributes": _blocks(primitive.meta),
        "instance_attributes": _blocks(primitive.params),
        "utilization": _blocks(primitive.utilization),
    }


def _operation_object(op: Operation) -> dict[str, object]:
    return {
        "id": op.id,
        "name": op.name,
        "interval": op.interval,
        "description": op.description,
        "start_delay": op.start_delay,
        "interval_origin": op.interval_origin,
        "timeout": op.timeout,
        "enabled": _optional_bool(op.enabled),
        "record_pending": _optional_bool(op.record_pending),
        "role": op.role,
        "on_fail": op.on_fail,
        "meta_attributes": _blocks(op.meta),
        "instance_attributes": _blocks(op.params),
    }


def _clone_object(clone: CloneDefinition) -> dict[str, object]:
    return {
        "id": clone.id,
        "description": clone.description,
        "member_id": clone.contents[0].id if clone.contents else None,
        "meta_attributes": _blocks(clone.meta),
        "instance_attributes": _blocks(clone.params),
    }


def _group_object(group: GroupDefinition) -> dict[str, object]:
    return {
        "id": group.id,
        "description": group.description,
        "member_ids": [member.id for member in group.members],
        "meta_attributes": _blocks(group.meta),
        "instance_attributes": _blocks(group.params),
    }


def _optional_int(text: str | None) -> int | None:
    return int(text) if text is not None and text.isascii() and text.isdigit() else None


def _bundle_object(bundle: BundleDefinition) -> dict[str, object]:
    container = container_of(bundle)
    options: dict[str, object] | None = None
    if container is not None:
        numbers = ("replicas", "replicas_per_host", "promoted_max")
        options = {
            name: _optional_int(getattr(container, name))
            if name in numbers
            else getattr(container, name)
            for name in CONTAINER_ORDER
        }
        if container.masters is not None:  # the older name
            options["promoted_max"] = _optional_int(container.masters)

    network: dict[str, object] | None = None
    if bundle.network is not None:
        network = {name: getattr(bundle.network, name) for name in NETWORK_ORDER}
        network["control_port"] = _optional_int(bundle.network.control_port)
        network["host_netmask"] = _optional_int(bundle.network.host_netmask)
        network["add_host"] = _optional_bool(bundle.network.add_host)

    ports = bundle.network.ports if bundle.network is not None else ()
    mappings = bundle.storage.mappings if bundle.storage is not None else ()
    kind = None if container is None else container.tag
    return {
        "id": bundle.id,
        "description": bundle.description,
        "member_id": bundle.primitive.id if bundle.primitive is not None else None,
        "container_type": kind,
        "container_options": options,
        "network": network,
        "port_mappings": [
            {
                "id": p.id,
                "port": _optional_int(p.port),
                "internal_port": _optional_int(p.internal_port),
                "range": p.range,
            }
            for p in ports
        ],
        "storage_mappings": [
            {
                "id": m.id,
                "source_dir": m.source_dir,
                "source_dir_root": m.source_dir_root,
                "target_dir": m.target_dir,
                "options": m.options,
            }
            for m in mappings
        ],
        "meta_attributes": _blocks(bundle.meta),
        "instance_attributes": _blocks(bundle.params),
    }
