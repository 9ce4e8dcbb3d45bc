"""The default rights of resource agents that run in a container or on a remote node.

Without any ACL role, they can read the status, and the configuration except for ACLs, alerts and
the parameters of other resources. They can write node attributes, properties that are not cluster
options, some values of their own resources, and bans of those resources. None of this lets them run
a program on another machine or influence the failover of another resource (`controls.py`).

Some bundled agents need more, which their descriptions state (`catalog/model.py`). A remote node
gets that while it runs such an agent. With ACLs enabled, only a role can grant it.
"""

import re
from functools import cached_property
from typing import Final

from lxml import etree

from pcsx.catalog.model import AgentKey
from pcsx.catalog.tables import CREDENTIALS_DEVICES, UPDATED_PARAMETERS
from pcsx.cib.document import Cib
from pcsx.cib.elements import RESOURCES
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.properties.options import CLUSTER
from pcsx.cib.resources import drbd_fences
from pcsx.cib.resources.health_checks import PREFIX
from pcsx.cib.security.controls import (
    HEALTH,
    NODE_STATE_ATTRIBUTES,
    OWN_PREFIX,
    SELF_REPORTED_PREFIXES,
    Controls,
)
from pcsx.cib.security.subject import AskingNode
from pcsx.text.redact import secrets_in

COMMAND_LINE: Final = frozenset(("options", "run-command"))
"""Attributes of a bundle's engine that agents do not see, because they may have passwords."""

_HIDDEN_SECTIONS: Final = frozenset(("acls", "alerts"))
_OPTION_NAME: Final = re.compile(r"\w[\w.\-]*")
"""The name of a secret parameter is that of a file on the host, so it must not be a path."""
_LINKING_META_PREFIXES: Final = ("remote-", "container")
"""Prefixes of the meta attributes that link a resource to a node or to another resource."""


class AgentRights:
    """The rights in *cib* that *node* needs in order to run its agents."""

    def __init__(self, cib: Cib, node: AskingNode) -> None:
        self._cib = cib
        self._tree = cib.tree
        self._node = node
        self._controls = Controls(cib.tree)

    def may_read(self, element: etree._Element) -> bool:
        """Return whether agents may see *element*."""
        path = _path_to(element)
        section = _section_of(path)
        if section != "resources":
            return section not in _HIDDEN_SECTIONS
        name = element.get("name", "")
        has_secret = name.startswith(PREFIX) and secrets_in(name, element.get("value", ""))
        if not has_secret and all(ancestor.tag != "instance_attributes" for ancestor in path):
            return True
        ids = (ancestor.get("id") for ancestor in path if ancestor.tag == "primitive")
        return any(id in self.own or id in self._borrowed for id in ids)

    def is_needed_setting(self, element: etree._Element) -> bool:
        """Return whether *element* belongs to a resource whose settings the node's agents use."""
        resource = next(element.iterancestors(*RESOURCES), None)
        id = None if resource is None else resource.get("id")
        return id in self.own or id in self._borrowed

    def may_write(self, element: etree._Element) -> bool:
        """Return whether agents may create, change and delete *element*."""
        path = _path_to(element)
        section = _section_of(path)

        # The path is cib, configuration, constraints, and then the constraint.
        if section == "constraints":
            return len(path) > 3 and self._is_own_ban(path[3])

        # a remote node's entry is created together with its first attribute
        if section == "nodes" and element.tag == "node":
            node_name = self._node.name
            return dict(element.items()) == {"id": node_name, "uname": node_name, "type": "remote"}

        name = element.get("name")
        if element.tag != "nvpair" or not name or len(path) < 5 or self._is_shared(element):
            return False

        owner = path[-3]
        set_tag = path[-2].tag

        # Whoever may change a secret may also read it, and agents need none of the cluster's.
        is_foreign = section != "resources" and owner.get("uname") != self._node.name
        is_record = self._controls.named_after(name) in self.own
        if is_foreign and not is_record and secrets_in(name, element.get("value", "")):
            return False

        match section:
            case "crm_config":
                return self._may_set_property(path[-2].get("id", ""), name)
            case "nodes" if set_tag == "instance_attributes":
                return self.may_set(owner.get("uname", ""), name)
            case "nodes":
                return owner.get("uname") == self._node.name
            case "resources" if owner.tag in RESOURCES and owner.get("id") in self.own:
                return self._may_change(owner, str(set_tag), name)
        return False

    def may_set(self, node: str, name: str) -> bool:
        """Return whether agents may set the attribute *name* of *node*.

        Agents of replicated services set attributes of their peers and of their hosts.
        """
        if self._controls.is_database(self._controls.named_after(name)):
            # the PostgreSQL agent runs only on cluster nodes, and a forced promotion would lose
            # commits
            return False
        if node == self._node.name:
            return not name.startswith(OWN_PREFIX) or name.startswith(SELF_REPORTED_PREFIXES)
        if name.startswith(HEALTH):  # a container may report its own health on its host
            return name.removeprefix(HEALTH) in self.own
        # On other nodes, never attributes that the cluster acts on, or that place only others'
        # resources.
        if name in NODE_STATE_ATTRIBUTES or name.startswith(("#", OWN_PREFIX)):
            return False
        affected_resources = self._controls.placed_by(name)
        return self._is_unclaimed(name) and (
            not affected_resources or not self.own.isdisjoint(affected_resources)
        )

    def _may_set_property(self, set_id: str, name: str) -> bool:
        is_pcsx_state = set_id.startswith(OWN_PREFIX) or name.startswith(OWN_PREFIX)
        is_option = name.replace("_", "-") in CLUSTER
        return not is_pcsx_state and not is_option and self._is_unclaimed(name)

    def _is_unclaimed(self, name: str) -> bool:
        """Return whether *name* is not the score or replication state of another resource."""
        owner = self._controls.named_after(name)
        return not owner or owner in self.own

    @cached_property
    def own(self) -> frozenset[str]:
        """The ids of the node's own primitives, and of the groups, clones and bundles containing
        them.
        """
        primitives = (self._controls.resources.get(id) for id in self._node.resources)
        return frozenset(
            str(resource.get("id"))
            for primitive in primitives
            if primitive is not None and not self._is_fence_device(primitive)
            for resource in (primitive, *primitive.iterancestors(*RESOURCES))
        )

    @cached_property
    def _has_described_rights(self) -> bool:
        return not (self._node.is_container or cluster_options(self._cib).enable_acl)

    @cached_property
    def _borrowed(self) -> frozenset[str]:
        """The fence devices whose credentials the node's agents use, and their other users."""
        resources = self._controls.resources
        users = {self._agent_of(resources[id]) for id in self.own} & CREDENTIALS_DEVICES.keys()
        if not (users and self._has_described_rights):
            return frozenset()

        agents = users | {("stonith", "", CREDENTIALS_DEVICES[agent]) for agent in users}
        return frozenset(id for id in resources if self._agent_of(resources[id]) in agents)

    def _agent_of(self, resource: etree._Element) -> AgentKey:
        agent = self._controls.definition_of(resource)
        return agent.get("class", ""), agent.get("provider", ""), agent.get("type", "")

    def _may_change(self, resource: etree._Element, set_tag: str, name: str) -> bool:
        """Return whether agents may change the option *name* in a set of their own *resource*.

        Only a container may change parameters: the resource of a remote node may also run
        elsewhere.
        """
        if set_tag == "utilization" or (set_tag, name) == ("meta_attributes", "target-role"):
            return True

        # Without this, a guest would restart from an outdated disk image after a snapshot.
        updated = ("instance_attributes", UPDATED_PARAMETERS.get(self._agent_of(resource)))
        if (set_tag, name) == updated and self._has_described_rights:
            return True

        is_in_container = self._node.is_container and resource.tag == "primitive"
        is_protected_meta = set_tag == "meta_attributes" and name.startswith(
            (*_LINKING_META_PREFIXES, OWN_PREFIX)
        )
        return is_in_container and not is_protected_meta and bool(_OPTION_NAME.fullmatch(name))

    def _is_own_ban(self, constraint: etree._Element) -> bool:
        """Return whether *constraint* is a ban or move of an own resource, by a tool or by DRBD."""
        has_prefix = constraint.get("id", "").startswith(("cli-", drbd_fences.PREFIX))
        is_move = constraint.tag == "rsc_location" and has_prefix
        return is_move and constraint.get("rsc") in self.own

    def _is_shared(self, pair: etree._Element) -> bool:
        """Return whether *pair* is an `id-ref`, or it or its set is the target of one."""
        ids = {element.get("id") for element in (pair, pair.getparent()) if element is not None}
        return "id-ref" in pair.attrib or not ids.isdisjoint(self._referenced_ids)

    def _is_fence_device(self, primitive: etree._Element) -> bool:
        return self._controls.definition_of(primitive).get("class") == "stonith"

    @cached_property
    def _referenced_ids(self) -> frozenset[str]:
        return frozenset(
            element.get("id-ref", "") for element in self._tree.iterfind(".//*[@id-ref]")
        )


def _path_to(element: etree._Element) -> list[etree._Element]:
    """Return the elements from the root down to *element*."""
    return [*reversed(list(element.iterancestors())), element]


def _section_of(path: list[etree._Element]) -> str:
    """Return the section of the configuration that *path* leads into, or an empty string."""
    return str(path[2].tag) if len(path) > 2 and path[1].tag == "configuration" else ""
