"""Detect configurations in which the placement of one service can keep another from running.

For example, if A is placed first and fills a node, B may fit nowhere, although both would run the
other way round. That is possible with utilization limits, and with colocations other than plain
mandatory ones. The failover forecast must then consider more than one placement.
"""

from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import cluster_options

_COMPETING_COLOCATIONS: Final = (
    # A colocation that is optional, negative, by node attribute, or has its own `influence`,
    "boolean(configuration/constraints/rsc_colocation[not(@score='INFINITY' or @score='+INFINITY')"
    " or @node-attribute or @influence]"
    # or any colocation together with `critical` (the default of `influence`) or `clone-max`.
    " | configuration[constraints/rsc_colocation]//nvpair[@name='critical' or @name='clone-max'])"
)


def has_competing_services(cib: Cib) -> bool:
    """Return whether the scheduler's choice among equally good nodes can leave a service down."""
    uses_utilization = cluster_options(cib).placement_strategy != "default"
    return uses_utilization or bool(cib.tree.xpath(_COMPETING_COLOCATIONS))
