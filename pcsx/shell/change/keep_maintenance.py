"""Keep a change to a running cluster from ending a maintenance, or enabling a resource, unasked."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from pcsx.change.intent import Intent
from pcsx.cib.attributes import with_property
from pcsx.cib.cluster_options import cluster_options
from pcsx.cib.edit import nodes
from pcsx.values import parse_bool

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.shell.core.context import CommandContext

_HOLDS: Final = {"target-role": "stopped", "is-managed": "false", "maintenance": "true"}
_MAINTENANCE_MODE_PATH: Final = "configuration/crm_config//nvpair[@name='maintenance-mode']"


def with_maintenance_kept(run: CommandContext, base: Cib, new: Cib) -> Cib:
    """Return *new* with the maintenance settings of *base*, unless *new* sets them explicitly.

    Otherwise, loading a file from before the maintenance would end it, and start services that
    someone is working on.
    """
    if not run.is_live or Intent.REPLACES not in run.intent:
        return new
    if cluster_options(base).maintenance_mode and new.tree.find(_MAINTENANCE_MODE_PATH) is None:
        new = with_property(new, "maintenance-mode", "true")
        run.note(
            "The cluster is still in maintenance mode. To turn it off, run: pcsx maintenance off"
        )
    after = nodes.attributes(new)
    for name, before in nodes.attributes(base).items():
        value = before.get("maintenance", "")
        if parse_bool(value) and name in after and "maintenance" not in after[name]:
            new = nodes.set_attributes(new, name, {"maintenance": value})
            run.note(
                f"{name} is still in maintenance. To turn it off, run: pcsx node unmaintenance "
                f"{name}"
            )
    return new


def with_holds_inherited(run: CommandContext, base: Cib, new: Cib) -> Cib:
    """Return *new* in which a resource that leaves a disabled or unmanaged parent stays so.

    Otherwise, ungrouping would start an application that someone is working on, possibly on a node
    without its file system. A file that replaces the configuration says what it wants.
    """
    if not run.is_live or Intent.REPLACES in run.intent:
        return new
    if base.sections.get("resources") == new.sections.get("resources"):
        return new
    from pcsx.cib.edit.resources import set_meta
    from pcsx.cib.edit.tree import value_of

    after = {item.get("id", ""): item for item in new.tree.iterfind(".//resources//primitive")}
    for pair in base.tree.iterfind("configuration/resources//meta_attributes/nvpair"):
        name, value, parent = pair.get("name", ""), pair.get("value", ""), pair.find("../..")
        if _HOLDS.get(name) != value.lower() or parent is None:
            continue
        for id in (member.get("id", "") for member in parent.iterdescendants("primitive")):
            chain = [after[id], *after[id].iterancestors()] if id in after else []
            has_left = chain and all(item.get("id") != parent.get("id") for item in chain)
            if has_left and all(value_of(item, "meta_attributes", name) is None for item in chain):
                new = set_meta(new, id, {name: value})
                run.note(f"{id} keeps {name}={value}, which it had from {parent.get('id')}.")
    return new
