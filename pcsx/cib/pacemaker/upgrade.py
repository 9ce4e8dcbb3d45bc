"""Upgrade a CIB of an older Pacemaker schema, in memory, to the current names and elements.

Only what other modules would not recognize is changed: the elements and names of schemas 1.x and
2.x that were removed, and options that moved to the defaults. Old names that are still valid
(`stonith-…`, `Master`, `master-max`) are kept.
"""

import re
from typing import Final

from lxml import etree

from pcsx.cib.document import SECTIONS, Cib
lazy from pcsx.cib.properties.options import CLUSTER

NEWEST: Final = "pacemaker-3.9"
"""The newest schema that the tools of Pacemaker 2.1 can read."""

_TO_RSC_DEFAULTS: Final = {
    "default-resource-stickiness": "resource-stickiness",
    "default-migration-threshold": "migration-threshold",
    "is-managed-default": "is-managed",
}
_TO_OP_DEFAULTS: Final = {"default-action-timeout": "timeout"}
_RENAMED: Final = {
    "crmd-finalization-timeout": "join-finalization-timeout",
    "crmd-integration-timeout": "join-integration-timeout",
    "crmd-transition-delay": "transition-delay",
    "transition-idle-timeout": "cluster-delay",
}
_REMOVED_OPTIONS: Final = {
    "expected-quorum-votes": "",
    "notification-agent": "",
    "notification-recipient": "",
    "cluster-infrastructure": r"heartbeat|(classic )?openais.*|cman",
}
"""Options that no longer exist; if there is a pattern, only with such values."""

_META_RENAMED: Final = {
    "resource_stickiness": "resource-stickiness",
    "is_managed": "is-managed",
    "target_role": "target-role",
    "multiple_active": "multiple-active",
    "clone_max": "clone-max",
    "clone_node_max": "clone-node-max",
    "master_max": "promoted-max",
    "master_node_max": "promoted-node-max",
    "globally_unique": "globally-unique",
}
_FENCER_COMMANDS: Final = re.compile(r"pcmk_(list|monitor|off|on|reboot|status)_cmd")
_OPERATION_OPTIONS: Final = (
    "interval-origin",
    "start-delay",
    "enabled",
    "on-fail",
    "record-pending",
    "role",
    "timeout",
)
"""Options that old schemas allowed among the parameters of an operation."""

_PERMISSIONS: Final = ("read", "write", "deny")


def is_current(tree: etree._Element) -> bool:
    """Return whether *tree* does not need an upgrade."""
    version = _version(tree.get("validate-with", ""))
    return version is not None and version >= (3, 0) and next(tree.iter("master"), None) is None


def read_document(text: bytes) -> Cib:
    """Parse *text*, a saved CIB, and upgrade it if it is of schema 1.x or 2.x."""
    return upgrade_if_old(Cib.from_bytes(text))


def upgrade_if_old(cib: Cib) -> Cib:
    """Return *cib*, upgraded if it has schema 1.x or 2.x, which other modules cannot read."""
    version = _version(cib.tree.get("validate-with", ""))
    return cib if version is None or version >= (3, 0) else cib.edited(upgrade_in_place)


def upgraded(cib: Cib) -> Cib:
    """Return *cib* with current names and all sections, or *cib* itself if nothing changes."""
    tree = cib.tree
    if (
        is_current(tree)
        and tree.find("status") is not None
        and tree.find("configuration") is not None
    ):
        return cib
    return cib.edited(upgrade_in_place)


def upgrade_in_place(tree: etree._Element) -> None:
    """Upgrade *tree* in place."""
    configuration = tree.find("configuration")
    if configuration is None:
        configuration = etree.Element("configuration")
        tree.insert(0, configuration)
    if tree.find("status") is None:
        etree.SubElement(tree, "status")

    for master in list(tree.iter("master")):
        _to_clone(master)

    version = _version(tree.get("validate-with", ""))
    if version is None or version < (3, 0):
        _upgrade_options(configuration)
        _upgrade_acls(configuration)
        for node in configuration.iterfind("nodes/node[@type='normal']"):
            node.set("type", "member")
        for resource in configuration.iter("primitive", "template"):
            _upgrade_device_options(resource)
            _upgrade_operations(resource)
        for pair in list(configuration.iterfind(".//meta_attributes/nvpair")):
            _upgrade_meta(pair)
        for constraint in configuration.iterfind("constraints/rsc_colocation"):
            for name in ("score-attribute", "score-attribute-mangle"):  # they never had an effect
                constraint.attrib.pop(name, "")

    if version is not None and version < (_version(NEWEST) or ()):
        tree.set("validate-with", NEWEST)


def _version(text: str) -> tuple[int, int] | None:
    """Return the schema's version, or None if the CIB is not validated."""
    name, _, number = text.partition("-")
    if name != "pacemaker":
        return None
    major, _, minor = number.partition(".")
    if not (major.isascii() and major.isdigit() and minor.isascii() and minor.isdigit()):
        return None
    return int(major), int(minor)


def _to_clone(master: etree._Element) -> None:
    """Convert a `master` element to a promotable clone."""
    master.tag = "clone"
    blocks = master.findall("meta_attributes")
    if any(pair.get("name") == "promotable" for block in blocks for pair in block):
        return
    rsc_id = master.get("id", "")
    block = etree.Element("meta_attributes", id=f"{rsc_id}-promotable-meta_attributes")
    etree.SubElement(block, "nvpair", id=f"{rsc_id}-promotable", name="promotable", value="true")
    master.insert(0, block)


def _section(configuration: etree._Element, tag: str) -> etree._Element:
    """Return the section *tag*. Create it at its position if it does not exist."""
    existing = configuration.find(tag)
    if existing is not None:
        return existing
    later = SECTIONS[SECTIONS.index(tag) + 1 :]
    section = etree.Element(tag)
    for index, child in enumerate(configuration):
        if child.tag in later:
            configuration.insert(index, section)
            return section
    configuration.append(section)
    return section


def _upgrade_options(configuration: etree._Element) -> None:
    """Move cluster options that became defaults, and rename others."""
    for block in configuration.iterfind("crm_config/cluster_property_set"):
        configured = {pair.get("name") for pair in block.iterfind("nvpair")}
        for pair in list(block.iterfind("nvpair")):
            old = pair.get("name") or ""
            name = old.replace("_", "-")
            if name in _TO_RSC_DEFAULTS:
                _move_to_defaults(configuration, pair, "rsc_defaults", _TO_RSC_DEFAULTS[name])
            elif name in _TO_OP_DEFAULTS:
                _move_to_defaults(configuration, pair, "op_defaults", _TO_OP_DEFAULTS[name])
            elif name in _REMOVED_OPTIONS and re.fullmatch(
                _REMOVED_OPTIONS[name] or ".*", pair.get("value", ""), re.I
            ):
                block.remove(pair)
            elif name == "default-resource-failure-stickiness":
                if _is_minus_infinity(pair):
                    pair.set("value", "1")
                    _move_to_defaults(configuration, pair, "rsc_defaults", "migration-threshold")
                else:
                    block.remove(pair)
            else:
                name = _RENAMED.get(name, name)
                if name != old and name in configured:  # the newer name takes precedence
                    block.remove(pair)
                elif name in CLUSTER:
                    pair.set("name", name)


def _move_to_defaults(
    configuration: etree._Element, pair: etree._Element, tag: str, name: str
) -> None:
    _move_to_meta(_section(configuration, tag), f"{tag}-lifted", pair, name)


def _move_to_meta(owner: etree._Element, block_id: str, pair: etree._Element, name: str) -> None:
    """Move *pair* as *name* into the first meta attributes of *owner*, unless they have it."""
    block = owner.find("meta_attributes")
    if block is None:
        block = etree.SubElement(owner, "meta_attributes", id=block_id)
    pair.set("name", name)
    if all(other.get("name") != name for other in block.iterfind("nvpair")):
        block.append(pair)
    else:
        _remove(pair)


def _remove(element: etree._Element) -> None:
    parent = element.getparent()
    if parent is not None:
        parent.remove(element)


def _is_minus_infinity(pair: etree._Element) -> bool:
    """Return whether a `resource-failure-stickiness` bans the node after the first failure."""
    return (pair.get("value") or "").upper() == "-INFINITY"


def _upgrade_meta(pair: etree._Element) -> None:
    name = pair.get("name", "")
    if name.replace("_", "-") != "resource-failure-stickiness":
        pair.set("name", _META_RENAMED.get(name, name))
    elif _is_minus_infinity(pair):
        pair.set("name", "migration-threshold")
        pair.set("value", "1")
    else:
        _remove(pair)


def _upgrade_device_options(resource: etree._Element) -> None:
    """Rename the fencer's parameters of *resource*."""
    for pair in resource.iterfind("instance_attributes/nvpair"):
        name = pair.get("name", "")
        value = pair.get("value", "")
        if command := _FENCER_COMMANDS.fullmatch(name):
            pair.set("name", f"pcmk_{command[1]}_action")
        elif name == "pcmk_arg_map" and value.startswith("port:"):
            pair.set("name", "pcmk_host_argument")
            pair.set("value", value.removeprefix("port:"))


def _upgrade_operations(resource: etree._Element) -> None:
    """Move the options of operations to where the current schema has them."""
    for op in resource.iterfind("operations/op"):
        if (requires := op.attrib.pop("requires", "")) and op.get("name") in ("start", "promote"):
            pair = etree.Element("nvpair", id=f"{op.get('id')}-requires", value=requires)
            _move_to_meta(resource, f"{resource.get('id')}-lifted", pair, "requires")
        for pair in list(op.iterfind("instance_attributes/nvpair")):
            if (name := pair.get("name", "")) in _OPERATION_OPTIONS:
                _move_to_meta(op, f"{op.get('id')}-lifted", pair, name)


def _upgrade_acls(configuration: etree._Element) -> None:
    """Convert the ACLs of schema 1.x to roles and targets."""
    for permission in list(configuration.iterfind("acls//*")):
        if permission.tag in _PERMISSIONS:
            _to_permission(permission)
        elif permission.tag == "role_ref":
            permission.tag = "role"
    for user in list(configuration.iterfind("acls/acl_user")):
        user.tag = "acl_target"
        own = user.findall("acl_permission")
        if own:
            role = etree.Element("acl_role", id=f"auto-{user.get('id')}")
            role.extend(own)
            etree.SubElement(user, "role", id=role.get("id", ""))
            user.addnext(role)


def _to_permission(permission: etree._Element) -> None:
    """Convert an element that was named after the kind of permission to `acl_permission`."""
    kind = str(permission.tag)
    attributes = {str(name): str(value) for name, value in permission.items()}
    permission.tag = "acl_permission"
    permission.attrib.clear()
    permission.set("id", attributes.get("id", ""))
    permission.set("kind", kind)
    attribute = attributes.get("attribute", "")
    if "ref" in attributes:
        permission.set("reference", attributes["ref"])
    elif "tag" in attributes:
        permission.set("object-type", attributes["tag"])
        if attribute:
            permission.set("attribute", attribute)
    else:
        path = attributes.get("xpath", "")
        permission.set("xpath", f"{path}[@{attribute}]" if attribute else path)
