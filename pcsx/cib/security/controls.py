"""Privileged settings ("controls"): those that make root run code or that influence a failover.

They are stored as ordinary meta attributes, properties and node attributes. ACLs alone would open
them to any role that may stop a resource or put a node in standby, and to the agents of any remote
node, so `access.py` and `agent_rights.py` consult this module first. docs/reference/security.md
lists each control with the permission that it requires.
"""

from typing import Final

from lxml import etree

from pcsx.catalog.tables import (
    ADDRESS_MOVERS,
    COMMAND_AGENTS,
    CONTAINER_AGENTS,
    DEPLOYMENT_AGENTS,
    RECORD_PREFIXES,
    SCHEDULED_AGENTS,
    VOLUME_AGENTS,
)
from pcsx.cib.changes.agent_records import RecordOwners
from pcsx.cib.elements import RESOURCES

OWN_PREFIX: Final = "pcsx-"
"""Prefix of the names and set ids in which pcsx keeps its own state."""
NODE_STATE_ATTRIBUTES: Final = frozenset(
    ("standby", "maintenance", "terminate", "shutdown", "resource-discovery-enabled", "site-name")
)
"""Node attributes on which the cluster acts, besides those that begin with `#` or `pcsx-`."""
HEALTH: Final = "pcsx-health-"
"""Prefix of the node attribute that holds a resource's one-line health report."""
HEALTH_FIELDS: Final = "pcsx-report-"
"""Prefix of the node attribute with the typed fields of that report (`common/health.py`)."""
SELF_REPORTED_PREFIXES: Final = (
    HEALTH,
    HEALTH_FIELDS,
    "pcsx-copy-",
    "pcsx-offset-",
    "pcsx-memory",
    "pcsx-hold-checks-",
    "pcsx-rolling",
    "pcsx-restart-until",
)
"""Prefixes of the `pcsx-` attributes that a remote node may set for itself."""
HARMLESS_META: Final = frozenset(
    (
        "pcsx-reserve",
        "pcsx-skip-checks",
        "pcsx-data",
        "pcsx-backup",
        "pcsx-clients-only",
        "pcsx-failed-migration",
        "pcsx-reboot-time",
        "pcsx-auto-interleave",
    )
)
"""The `pcsx-` meta attributes that run no code. All others, including future ones, are protected.
"""
PROTECTED_DATABASE_PARAMETERS: Final = frozenset(("settings", "hba"))
"""Parameters for PostgreSQL's settings and pg_hba rules, which can run commands as its user."""
_AGENTS_THAT_RUN_CODE: Final = (
    COMMAND_AGENTS
    | ADDRESS_MOVERS
    | SCHEDULED_AGENTS
    | VOLUME_AGENTS
    | DEPLOYMENT_AGENTS
    | {*CONTAINER_AGENTS}
)


class Controls(RecordOwners):
    """The controls of the CIB with the root *tree*."""

    def guard_of(self, element: etree._Element) -> etree._Element | None:
        """Return the subtree that a subject must have write access to in order to write *element*.

        Return None if *element* is not a control.
        """
        # Each parameter of an application decides what runs, and so do the rules that select it.
        if (application := self._find_application(element)) is not None:
            return application
        if element.tag != "nvpair" or (name := element.get("name")) is None:
            return None
        pair_set, set_owner, *_ = (*element.iterancestors(), element, element)
        if pair_set.tag == "cluster_property_set" or set_owner.tag == "node":
            if name.startswith(RECORD_PREFIXES):
                return self._tree.find("configuration/resources")
            owner = self.named_after(name)
            return self.resources[owner] if self.is_database(owner) else None
        if pair_set.tag == "instance_attributes" and name in PROTECTED_DATABASE_PARAMETERS:
            ids = (primitive.get("id", "") for primitive in set_owner.iter("primitive"))
            return set_owner if any(map(self.is_database, ids)) else None
        is_protected = name.startswith(OWN_PREFIX) and name not in HARMLESS_META
        if pair_set.tag != "meta_attributes" or not is_protected:
            return None
        if set_owner.tag == "rsc_defaults":
            return self._tree.find("configuration/resources")
        return set_owner

    def _find_application(self, element: etree._Element) -> etree._Element | None:
        """Return the resource whose parameters include *element*, if they reach an application."""
        is_set = element.tag == "instance_attributes"
        pair_set = element if is_set else next(element.iterancestors("instance_attributes"), None)
        owner = (
            None if pair_set is None else next(pair_set.iterancestors(*RESOURCES, "template"), None)
        )
        if owner is None:
            return None
        agents = map(self.definition_of, owner.iter("primitive", "template"))
        names = ((agent.get("class"), agent.get("provider"), agent.get("type")) for agent in agents)
        return None if _AGENTS_THAT_RUN_CODE.isdisjoint(names) else owner
