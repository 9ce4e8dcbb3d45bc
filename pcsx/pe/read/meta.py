"""The options of a resource, from its own meta attributes, its parents' and the defaults."""

from typing import Final

from pcsx.cib.evaluate import duration_ms_of, fill, period_ms_of, truth_of
from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.cib.properties.options import REVISIONS
from pcsx.pe.model import (
    MultipleActive,
    Requires,
    Resource,
    Role,
    WorkingSet,
)
from pcsx.pe.read.parameters import params_of, rule_context
from pcsx.values import INFINITY, RoleName, parse_bool, parse_role, score_of, whole_number_of

INSTANCES_MAX: Final = 1000
"""Maximum number of instances of one clone. More would take minutes to schedule."""
REPLICAS_MAX: Final = 200
"""Maximum number of replicas of one bundle. Each replica is a node too."""

_REQUIRES: Final = {
    "nothing": Requires.NOTHING,
    "quorum": Requires.QUORUM,
    "fencing": Requires.FENCING,
    "unfencing": Requires.UNFENCING,
}
_MULTIPLE: Final = {policy.value: policy for policy in MultipleActive}
_ROLES: Final = {name: Role[name.name] for name in RoleName}


def role_of(text: str | None) -> Role | None:
    """Return the role *text*, by its current or its old name; None if it is unknown."""
    name = parse_role(text or "")
    return None if name is None else _ROLES[name]


def fill_meta(work: WorkingSet, rsc: Resource) -> None:
    """Set the meta attributes of *rsc*. Its own come before its parents' and the defaults."""
    assert rsc.config is not None
    context = rule_context(work, rsc=rsc)
    meta = {name: value for name, value in rsc.config.attributes().items() if value != "#default"}
    meta.update(rsc.meta)
    fill(meta, rsc.config.meta, context, work.cib)
    parent = rsc.parent
    while parent is not None:
        if parent.config is not None:
            fill(meta, parent.config.meta, context, work.cib)
        parent = parent.parent
    fill(meta, work.cib.rsc_defaults, context, work.cib)
    if rsc.parent is not None:
        for name, value in rsc.parent.meta.items():
            meta.setdefault(name, value)
    meta.pop(REVISIONS, None)  # large, secret, and of no use to agents
    rsc.meta = meta


def has_own_meta(rsc: Resource, name: str) -> bool:
    """Return whether *rsc* or a resource around it may set *name*, directly or by a reference."""
    blocks = rsc.config.meta if rsc.config else ()
    is_set = any(
        block.id_ref or any(pair.id_ref or pair.name == name for pair in block.pairs)
        for block in blocks
    )
    return is_set or (rsc.parent is not None and has_own_meta(rsc.parent, name))


def apply_meta(work: WorkingSet, rsc: Resource) -> None:
    """Set the fields that follow from the meta attributes of *rsc*, for any kind of resource."""
    meta = rsc.meta
    rsc.priority = score_of(meta.get("priority"))
    rsc.critical = truth_of(meta.get("critical"), default=True)
    rsc.notify = truth_of(meta.get("notify"))

    allow = meta.get("allow-migrate")
    if allow is None:
        rsc.allow_migrate = rsc.is_connection and "container" not in meta
    else:
        rsc.allow_migrate = truth_of(allow)

    rsc.managed = truth_of(meta.get("is-managed"), default=True)
    rsc.maintenance = truth_of(meta.get("maintenance")) or work.options.maintenance_mode
    if rsc.maintenance:
        rsc.managed = False

    rsc.multiple_active = _MULTIPLE.get(
        meta.get("multiple-active", "").lower(), MultipleActive.STOP_START
    )
    rsc.stickiness = score_of(_unless_default(meta.get("resource-stickiness")))
    threshold = score_of(_unless_default(meta.get("migration-threshold")), INFINITY)
    rsc.migration_threshold = threshold if threshold >= 0 else INFINITY
    rsc.requires = _requires(work, rsc)
    rsc.failure_timeout_ms = period_ms_of(meta.get("failure-timeout"))
    rsc.container_attribute_target = meta.get("container-attribute-target", "")
    rsc.allow_unhealthy_nodes = truth_of(meta.get("allow-unhealthy-nodes"))

    _apply_target_role(work, rsc)
    if rsc.is_connection and "container" not in meta:
        rsc.reconnect_ms = duration_ms_of(params_of(work, rsc, None).get("reconnect_interval"))
        if rsc.reconnect_ms:
            rsc.failure_timeout_ms = rsc.reconnect_ms


def _unless_default(text: str | None) -> str | None:
    return None if text is not None and text.lower() == "default" else text


def _requires(work: WorkingSet, rsc: Resource) -> Requires:
    options = work.options
    wanted = _REQUIRES.get(rsc.meta.get("requires", "").lower())
    impossible = wanted in (Requires.FENCING, Requires.UNFENCING) and not options.fencing_enabled
    if impossible or (wanted == Requires.UNFENCING and rsc.is_fence_device):
        wanted = Requires.QUORUM
    if wanted is not None:
        return wanted
    if rsc.is_fence_device or rsc.is_connection:
        return Requires.QUORUM
    if work.unfencing_in_use and options.fencing_enabled:
        return Requires.UNFENCING
    if options.fencing_enabled:
        return Requires.FENCING
    if options.no_quorum_policy == QuorumPolicy.IGNORE:
        return Requires.NOTHING
    return Requires.QUORUM


def _apply_target_role(work: WorkingSet, rsc: Resource) -> None:
    """Set the highest role of *rsc* from `target-role`.

    A value that does not limit the role is ignored.
    """
    text = rsc.meta.get("target-role")
    rsc.target_role_text = text or ""
    role = role_of(text)
    if role == Role.STOPPED or (role == Role.UNPROMOTED and is_promotable(rsc)):
        rsc.target_role = rsc.next_role = role
    elif role in (Role.PROMOTED, Role.UNPROMOTED) and not is_promotable(rsc):
        work.notices.append(f"{rsc.id} is not promotable, so its target-role {text} is ignored")


def is_promotable(rsc: Resource) -> bool:
    """Return whether *rsc* is a promotable clone or in one."""
    return truth_of(rsc.topmost.meta.get("promotable")) or truth_of(rsc.meta.get("promotable"))


def first_count(meta: dict[str, str], names: tuple[str, ...], default: int) -> int:
    """Return the first of *names* as an integer; 0 if it is invalid or negative."""
    text = next((meta[name] for name in names if name in meta), None)
    if text is None:
        return default
    return max(0, whole_number_of(text))


def limited_instances(work: WorkingSet, rsc: Resource, wanted: int, limit: int) -> int:
    """Return the number of instances for *rsc*: *wanted*, at most *limit*."""
    if wanted > limit:
        work.notices.append(
            f"{rsc.id} is configured with {wanted} instances, but the maximum is {limit}."
        )
    return min(wanted, limit)


def optional_boolean(meta: dict[str, str], name: str) -> bool | None:
    """Return the boolean *name*, or None if it is missing or invalid."""
    return parse_bool(meta[name]) if name in meta else None
