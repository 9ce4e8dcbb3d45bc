"""Keep the secrets of a resource from the remote and guest nodes on which it can never run.

A probe hands all parameters to the node's agent, and such a node is less trusted than a member. A
copy that the cluster has started or found there is still probed, because the node reports it
(`WorkingSet.unprobed`). Pacemaker probes regardless, so its CIBs are not affected.
"""

from typing import Final

from pcsx.cib.objects.constraints import LocationConstraint
from pcsx.cib.objects.rules import Expression, Rule
from pcsx.cib.security.secrets import withheld
from pcsx.pe.model import Location, Node, Primitive, Resource, Role, WorkingSet
from pcsx.pe.read.parameters import params_of
from pcsx.values import INFINITY

_FIXED_ATTRIBUTES: Final = ("#uname", "#id", "#kind")
_STORED_ON_NODE: Final = "lrm://"


def would_disclose_secret(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether a probe of *rsc* would give *node* a secret that it has no use for."""
    if not node.is_pcmk_remote or node.is_bundle or not _is_banned(work, rsc, node):
        return False

    settings = (*params_of(work, rsc, node).items(), *rsc.meta.items())
    return any(
        value != _STORED_ON_NODE and withheld(name, value) != value for name, value in settings
    )


def _is_banned(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether the constraints keep *rsc* off *node*, whatever the state of the cluster."""
    locations: list[Location] = []
    owner: Resource | None = rsc
    while owner is not None:
        locations += (location for location in owner.locations if node in location.scores)
        owner = owner.parent

    # In an opt-in cluster, a resource runs only on the nodes that a constraint selects.
    if not locations and not work.options.symmetric:
        constraints = (c for c in work.cib.constraints if isinstance(c, LocationConstraint))
        return all(_is_fixed(rule) for constraint in constraints for rule in constraint.rules)

    return any(
        location.scores[node] <= -INFINITY
        and location.role in (Role.UNKNOWN, Role.STARTED)
        and (not location.rule or _is_fixed(work.cib.find(Rule, location.rule)))
        for location in locations
    )


def _is_fixed(condition: object) -> bool:
    """Return whether the result of *condition* cannot change by itself.

    Other attributes may not be set yet, as after a migration from Pacemaker. The resource could
    then be running on the node, and would start a second time without the probe.
    """
    if isinstance(condition, Rule):
        is_plain = condition.id_ref is None and condition.score_attribute is None
        return is_plain and all(map(_is_fixed, condition.conditions))
    return isinstance(condition, Expression) and condition.attribute_ in _FIXED_ATTRIBUTES
