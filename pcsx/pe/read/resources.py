"""Configured resources, read into the working set with their instances.

Bundles are in `bundles.py`, the effects of meta attributes in `meta.py`.
"""

from dataclasses import replace
from typing import Final

from pcsx.cib.evaluate import RuleContext, fill, integer_of, truth_of
from pcsx.cib.objects.resources import (
    BundleDefinition,
    CloneDefinition,
    GroupDefinition,
    Operation,
    Operations,
    PrimitiveDefinition,
    ResourceDefinition,
    Template,
)
from pcsx.pe.model import (
    Bundle,
    Clone,
    Collective,
    Primitive,
    Resource,
    ResourceGroup,
    ScoreTable,
    WorkingSet,
)
from pcsx.pe.read.bundles import unpack_bundle
from pcsx.pe.read.implied import CONNECTION, read_implied
from pcsx.pe.read.meta import (
    INSTANCES_MAX,
    apply_meta,
    fill_meta,
    first_count,
    limited_instances,
    optional_boolean,
)
from pcsx.pe.read.nodes import mark_unseen


def read_resources(work: WorkingSet) -> None:
    """Create all configured resources, and the nodes that they imply."""
    work.unfencing_in_use = work.cib.mentions(
        "meta_attributes", frozenset(("provides", "requires")), "unfencing"
    )
    implied = read_implied(work)
    for config in (*work.cib.resources, *implied):
        if isinstance(config, Template):
            work.templates.setdefault(config.id, [])
            continue
        rsc = unpack(work, config, None)
        if rsc is not None:
            work.resources.append(rsc)
    _link_launchers(work)
    _link_connections(work)
    work.resources.sort(key=lambda rsc: -rsc.priority)
    for index, rsc in enumerate(work.resources):
        rsc.index = index


# --- One resource -----------------------------------------------------------------------------


def unpack(
    work: WorkingSet,
    config: ResourceDefinition,
    parent: Collective | None,
    *,
    number: int | None = None,
    meta: dict[str, str] | None = None,
    exclusive: bool = False,
) -> Resource | None:
    """Create the resource that *config* defines, with everything in it; None if it is invalid.

    With *number*, it is a clone instance or a member of one. *meta* adds options to its own.
    """
    if isinstance(config, PrimitiveDefinition):
        merged = expand_template(work, config)
        if merged is None:
            return None
        config = merged

    rsc_id = config.id if number is None else f"{config.id}:{number}"
    kind = _KINDS[type(config)]
    rsc = kind(rsc_id, config, parent)
    rsc.base_id = config.id
    rsc.instance = number
    if meta is not None:
        rsc.meta = meta
    rsc.exclusive_discovery = exclusive

    if isinstance(config, PrimitiveDefinition):
        rsc.agent = (config.class_ or "", config.provider or "", config.type or "")
        rsc.is_connection = tuple(word.lower() for word in rsc.agent) == CONNECTION
        if config.operations is not None:
            rsc.ops = config.operations.ops

    fill_meta(work, rsc)
    rsc.internal = truth_of(rsc.meta.get("internal_rsc"))
    if parent is None or kind in (Bundle, Clone):
        rsc.promotable = kind is Clone and truth_of(rsc.meta.get("promotable"))
    else:  # the parts of a bundle are not promotable
        rsc.promotable = parent.promotable and not isinstance(parent, Bundle)
    _apply_uniqueness(rsc)
    apply_meta(work, rsc)

    if not _unpack_contents(work, rsc):
        return None

    _register(work, rsc)
    allow_everywhere(work, rsc)
    _read_utilization(work, rsc)
    return rsc


_KINDS: Final[dict[type[ResourceDefinition], type[Primitive | ResourceGroup | Clone | Bundle]]] = {
    PrimitiveDefinition: Primitive,
    GroupDefinition: ResourceGroup,
    CloneDefinition: Clone,
    BundleDefinition: Bundle,
}


def _apply_uniqueness(rsc: Resource) -> None:
    if isinstance(rsc, Clone):
        is_unique = optional_boolean(rsc.meta, "globally-unique")
        if is_unique is None:
            is_unique = first_count(rsc.meta, ("clone-node-max",), 1) > 1
        rsc.globally_unique = is_unique
    elif rsc.parent is not None and rsc.instance is not None:
        rsc.globally_unique = truth_of(
            rsc.meta.get("globally-unique"), default=rsc.parent.globally_unique
        )


def _unpack_contents(work: WorkingSet, rsc: Resource) -> bool:
    """Create the resources in *rsc*. Return whether *rsc* is valid."""
    match rsc:
        case Primitive():
            return _unpack_primitive(work, rsc)
        case ResourceGroup():
            return _unpack_group(work, rsc)
        case Clone():
            return _unpack_clone(work, rsc)
        case Bundle():
            return unpack_bundle(work, rsc, unpack)
    raise AssertionError(rsc)


def _unpack_primitive(work: WorkingSet, rsc: Primitive) -> bool:
    standard = rsc.agent[0]
    if not standard or not rsc.agent[2]:
        return False
    clone = rsc.parent
    while clone is not None and not isinstance(clone, Clone):
        clone = clone.parent
    if clone is not None:
        if standard not in ("ocf", "stonith") and rsc.globally_unique:
            _force_anonymous(work, rsc, clone)
        if standard != "ocf" and clone.promotable:
            return False
    if rsc.is_fence_device:
        work.has_fencing_hardware = True
        if rsc.meta.get("provides") == "unfencing":
            work.unfencing_in_use = True
    return True


def _force_anonymous(work: WorkingSet, rsc: Primitive, clone: Clone) -> None:
    """Make *clone* anonymous, because agents of this class cannot distinguish instances.

    A clone that was configured as unique then gets no more instances than nodes. Members of an
    instance that were created before the member that causes this are not changed.
    """
    if clone.globally_unique:
        clone.clone_node_max = 1
        clone.clone_max = min(clone.clone_max, len(work.nodes))
    for part in clone.walk():
        part.globally_unique = False
    rsc.globally_unique = False


def _unpack_group(work: WorkingSet, rsc: ResourceGroup) -> bool:
    config = rsc.config
    assert isinstance(config, GroupDefinition)
    rsc.ordered = truth_of(rsc.meta.get("ordered"), default=True)
    rsc.collocated = truth_of(rsc.meta.get("collocated"), default=True)
    for member in config.members:
        child = unpack(work, member, rsc, number=rsc.instance)
        if child is not None:
            rsc.children.append(child)
    return bool(rsc.children)


def _unpack_clone(work: WorkingSet, rsc: Clone) -> bool:
    config = rsc.config
    assert isinstance(config, CloneDefinition)
    if not config.contents:
        return False

    meta = rsc.meta
    rsc.inner = config.contents[0]
    if rsc.promotable:
        rsc.promoted_max = first_count(meta, ("promoted-max", "master-max"), 1)
        rsc.promoted_node_max = first_count(meta, ("promoted-node-max", "master-node-max"), 1)

    rsc.clone_node_max = first_count(meta, ("clone-node-max",), 1)
    wanted = first_count(meta, ("clone-max",), max(1, len(work.nodes)))
    rsc.clone_max = limited_instances(work, rsc, wanted, INSTANCES_MAX)
    rsc.clone_min = first_count(meta, ("clone-min",), 0)
    rsc.ordered = truth_of(meta.get("ordered"))
    rsc.interleave = truth_of(meta.get("interleave"))
    if not rsc.globally_unique and rsc.clone_node_max > 1:
        rsc.clone_node_max = 1

    meta.setdefault("resource-stickiness", "1")
    meta["globally-unique"] = "true" if rsc.globally_unique else "false"

    # Even with `clone-max=0` there is one instance, which is marked as removed.
    for _ in range(max(1, rsc.clone_max)):
        instance = add_instance(work, rsc)
        if instance is None:
            return False
    return True


def add_instance(work: WorkingSet, clone: Clone) -> Primitive | ResourceGroup | None:
    """Create one more instance of *clone*. Above `clone-max` it is marked as removed."""
    assert clone.inner is not None
    number = len(clone.children)
    meta = {"clone": str(number), "clone-max": str(clone.clone_max)}
    in_bundle = isinstance(clone.parent, Bundle)
    instance = unpack(work, clone.inner, clone, number=number, meta=meta, exclusive=in_bundle)
    if instance is None:
        return None
    assert isinstance(instance, Primitive | ResourceGroup)
    if number >= clone.clone_max:
        for rsc in instance.walk():
            rsc.removed = True
    clone.children.append(instance)
    return instance


def _register(work: WorkingSet, rsc: Resource) -> None:
    work.by_id.setdefault(rsc.id, rsc)
    work.by_base_id.setdefault(rsc.base_id, []).append(rsc)


def allow_everywhere(work: WorkingSet, rsc: Resource) -> None:
    """Allow *rsc* on all nodes of a symmetric cluster, with each node's own score.

    In an opt-in cluster, only the connection of a guest or bundle node is allowed on all nodes,
    because it follows its container.
    """
    symmetric = work.options.symmetric
    if not symmetric and not (rsc.is_connection and "container" in rsc.meta):
        return
    if rsc.exclusive_discovery:
        return
    everywhere: ScoreTable = {
        node: node.base_score for node in work.nodes if not (symmetric and node.never_probe)
    }
    rsc.allowed = everywhere
    for child in rsc.children:
        _allow_on_new_nodes(child, everywhere)


def _allow_on_new_nodes(rsc: Resource, everywhere: ScoreTable) -> None:
    """Allow *rsc* also on nodes that were created after it."""
    if rsc.exclusive_discovery:
        return
    for node, score in everywhere.items():
        if node not in rsc.allowed:
            rsc.allowed[node] = score
    for child in rsc.children:
        _allow_on_new_nodes(child, everywhere)


def _read_utilization(work: WorkingSet, rsc: Resource) -> None:
    if rsc.config is not None and rsc.config.utilization:
        context = RuleContext(now=work.wall, agent=rsc.agent, turns=work.rule_changes_s)
        for name, value in fill({}, rsc.config.utilization, context, work.cib).items():
            rsc.utilization[name] = integer_of(value) or 0


# --- Templates --------------------------------------------------------------------------------


def expand_template(work: WorkingSet, config: PrimitiveDefinition) -> PrimitiveDefinition | None:
    """Return *config* merged with its template, and with its operations resolved.

    None if the template does not exist.
    """
    own = _operations_of(work, config.operations)
    if config.template is None:
        if own is config.operations:
            return config
        return replace(config, operations=own)

    template = next(
        (
            item
            for item in work.cib.resources
            if isinstance(item, Template) and item.id == config.template
        ),
        None,
    )
    if template is None:
        return None

    users = work.templates.setdefault(template.id, [])
    if config.id not in users:
        users.append(config.id)

    return replace(
        config,
        class_=template.class_,
        provider=template.provider,
        type=template.type,
        template=None,
        meta=template.meta + config.meta,
        params=template.params + config.params,
        utilization=template.utilization + config.utilization,
        operations=_merge_operations(own, _operations_of(work, template.operations)),
    )


def _operations_of(work: WorkingSet, operations: Operations | None) -> Operations | None:
    if operations is not None and operations.id_ref is not None:
        return work.cib.find(Operations, operations.id_ref)
    return operations


def _merge_operations(own: Operations | None, template: Operations | None) -> Operations | None:
    """Return the operations of both.

    An operation of the resource replaces that of the template with the same name and role.
    """
    if own is None or template is None:
        return own or template
    keys = {_operation_key(op) for op in own.ops}
    return replace(
        own, ops=own.ops + tuple(op for op in template.ops if _operation_key(op) not in keys)
    )


def _operation_key(op: Operation) -> tuple[str | None, str]:
    role = (op.role or "Started").lower()
    if role in ("started", "unpromoted", "slave"):
        role = "started"
    return op.name, role


# --- Links between resources ------------------------------------------------------------------


def _link_launchers(work: WorkingSet) -> None:
    for rsc in work.resources:
        for primitive in rsc.primitives():
            container = primitive.meta.get("container")
            if container is None or primitive.launcher is not None:
                continue
            launcher = work.by_id.get(container)
            if not isinstance(launcher, Primitive):
                continue
            if _runs_in(launcher, primitive):
                work.notices.append(
                    f"The container setting of {primitive.id} is ignored, because {launcher.id} "
                    f"itself runs inside {primitive.id}."
                )
            else:
                primitive.launcher = launcher
                launcher.launched.append(primitive)


def _runs_in(rsc: Primitive, launcher: Primitive) -> bool:
    """Return whether *rsc* is *launcher* or runs in it, directly or indirectly."""
    inner: Resource | None = rsc
    while inner is not None and inner is not launcher:
        inner = inner.launcher
    return inner is launcher


def _link_connections(work: WorkingSet) -> None:
    for rsc in work.resources:
        for primitive in rsc.primitives():
            if primitive.is_connection:
                link_connection(work, primitive)


def link_connection(work: WorkingSet, connection: Primitive) -> None:
    """Link *connection* and the node that it connects to."""
    node = work.nodes_by_name.get(connection.id.lower())
    if node is None or not node.is_pcmk_remote:
        return
    node.connection = connection
    connection.connects = node
    if connection.launcher is None:
        mark_unseen(work, node)
    else:
        node.attrs["#kind"] = "container"
