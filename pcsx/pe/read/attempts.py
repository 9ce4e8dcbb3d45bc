"""Read what the nodes have recorded about a resource's failed attempts to run."""

from pcsx.cib.new_cluster import DEFAULTS_PREFIX, RESOURCE_DEFAULTS
from pcsx.cib.state.start_failures import START_FAILURES, StartFailures
from pcsx.pe.model import Node, Primitive, WorkingSet
from pcsx.pe.read.meta import has_own_meta
from pcsx.values import count_of


def failed_attempts(work: WorkingSet, rsc: Primitive, node: Node) -> int:
    """Return how often in a row *rsc* has failed at or soon after its start on *node*.

    The result is 0 if an administrator has set the limits, because these refer to the fail count.
    """
    name = rsc.id if rsc.globally_unique else rsc.base_id
    failures = StartFailures.parse(node.attrs.get(START_FAILURES + name, ""))
    return 0 if failures is None or has_own_limits(work, rsc) else failures.attempts


def latest_time_s(work: WorkingSet, prefix: str, rsc: Primitive) -> int:
    """Return the latest time in an online node's attribute with *prefix* for *rsc*, or 0."""
    values = (node.attrs.get(prefix + rsc.base_id, "") for node in work.nodes if node.online)
    return max(map(count_of, values), default=0)


def has_own_limits(work: WorkingSet, rsc: Primitive) -> bool:
    """Return whether an administrator has decided how often and when *rsc* is tried again."""
    return any(_is_explicit(work, rsc, name) for name in ("failure-timeout", "migration-threshold"))


def has_own_threshold(work: WorkingSet, rsc: Primitive) -> bool:
    """Return whether an administrator has decided after how many failures *rsc* moves."""
    return _is_explicit(work, rsc, "migration-threshold")


def _is_explicit(work: WorkingSet, rsc: Primitive, name: str) -> bool:
    """Return whether an administrator has set the meta attribute *name*, and not cluster setup."""
    if name not in rsc.meta:
        return False
    pairs = (pair for block in work.cib.rsc_defaults for pair in block.pairs if pair.name == name)
    is_from_setup = [pair.id for pair in pairs] == [DEFAULTS_PREFIX + name]
    is_unchanged = (name, rsc.meta[name]) in RESOURCE_DEFAULTS
    return has_own_meta(rsc, name) or not (is_from_setup and is_unchanged)
