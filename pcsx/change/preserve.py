"""Put back what a change must not take away unasked: running state, members, holds and secrets.

Each step returns the new configuration, and adds to *notes* what it has kept.
"""

from collections.abc import Callable, Collection
from copy import deepcopy
from typing import Final

from pcsx.change.facts import PendingChange
from pcsx.change.intent import Intent, Origin
from pcsx.cib.document import Cib
from pcsx.cib.edit import checks, nodes
from pcsx.cib.edit.resources import set_meta
from pcsx.cib.edit.tree import Element, value_of
from pcsx.cib.elements import RESOURCES
from pcsx.cib.nodes import members
from pcsx.cib.properties.attributes import permanent_attributes, property_of, with_property
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.properties.options import REVISIONS
from pcsx.cib.security.secrets import starred_names, with_secrets
from pcsx.errors import Finding, NotAuthorised
from pcsx.text.redact import HIDDEN
from pcsx.values import parse_bool
lazy from pcsx.change.rules.options import check_changed_properties
lazy from pcsx.cib.changes import kept_records, running_state

_META_PAIRS: Final = "configuration/resources//meta_attributes/nvpair"


def preserve(change: PendingChange) -> tuple[Cib, list[Finding]]:
    """Return the configuration to commit for *change*, and the notes on what was put back."""
    is_live = change.facts.is_live
    notes = list[Finding]()
    for keep, applies in (
        (keep_running_state, is_live and change.origin is Origin.XML),
        (_keep_members, is_live),
        (_keep_maintenance, is_live and Intent.REPLACES in change.intent),
        (_inherit_holds, is_live and change.alters_resources),
        (_keep_revisions, Intent.REPLACES in change.intent),
        (_drop_masked_revisions, True),
        (_keep_secrets, True),
        (_keep_check_helpers, True),
    ):
        if applies:
            change = change._replace(new=keep(change, notes))
    return change.new, notes


def _keep_revisions(change: PendingChange, notes: list[Finding]) -> Cib:
    """Keep a service's revisions, which a handwritten definition of its resource lacks."""
    return with_meta_kept(change.base, change.new, lambda name, _: name == REVISIONS)[0]


def _drop_masked_revisions(change: PendingChange, notes: list[Finding]) -> Cib:
    """Let another cluster load a displayed configuration, whose revisions are only asterisks."""
    path = f"{_META_PAIRS}[@name='{REVISIONS}']"
    masked = f"{path}[@value='{HIDDEN}']"
    if change.new.tree.find(masked) is None:
        return change.new

    owners = {owner.get("id") for owner in change.base.tree.iterfind(f"{path}/../..")}

    def drop(root: Element) -> None:
        for pair in root.findall(masked):
            block, owner, *_ = pair.iterancestors()
            if owner.get("id") not in owners:
                block.remove(pair)

    return change.new.edited(drop)


def _keep_secrets(change: PendingChange, notes: list[Finding]) -> Cib:
    """Keep the stored value of each secret that was printed as asterisks and loaded back."""
    if not (starred := starred_names(change.new)):
        return change.new
    private = change.facts.private_parameters(change.new, starred)
    return with_secrets(change.new, change.base, private)


def keep_running_state(change: PendingChange, notes: list[Finding]) -> Cib:
    """Keep the records of agents and procedures, which a saved configuration would turn back."""

    def agent_names() -> Collection[str]:
        try:
            return change.facts.names_written_by_agents(change.base)
        except NotAuthorised:  # such a user can still load a file
            text = (
                "you may not read the history, so this change may overwrite attributes or "
                "properties that a third-party agent wrote"
            )
            notes.append(Finding.warning("not-checked", "", text))
            return ()

    current = change.base
    new = change.new
    # In a handwritten file, a property such as `cluster-name` is meant, and needs `--force`.
    for finding in list(check_changed_properties(current, new, is_live=True)):
        if finding.code == "property-internal" and not change.is_import:
            current = with_property(current, finding.subject, property_of(new, finding.subject))
    replacement = running_state.with_state_of(new, current, agent_names)
    notes += kept_records.findings_of(replacement)
    return replacement.cib


def _keep_members(change: PendingChange, notes: list[Finding]) -> Cib:
    if members.same_members(change.base, change.new):
        return change.new

    ring = {node["name"]: str(node["id"]) for node in change.facts.status()["nodes"]}
    restored = members.with_ring(change.new, change.base, ring)
    outcomes = {"kept": restored.kept, "left out": restored.left_out}
    if parts := [f"{verb} {', '.join(names)}" for verb, names in outcomes.items() if names]:
        text = f"An edit cannot change the cluster's membership: {'; '.join(parts)}"
        hint = "To add a node, use pcsx cluster join. To remove one, use pcsx cluster node remove."
        notes.append(Finding.warning("members-changed", "", text, hint=hint))

    kinds = {"attributes": "instance_attributes", "utilization values": "utilization"}
    for node in restored.left_out:
        settings = " and ".join(
            f"{kind} ({', '.join(names)})"
            for kind, tag in kinds.items()
            if (names := permanent_attributes(change.new, node, tag))
        )
        if settings and node not in ring:
            text = (
                f"{node} is not a member of this cluster, so its {settings} were left out. To "
                f"apply them, add {node} to the cluster and run this command again."
            )
            notes.append(Finding.warning("members-changed", node, text))

    return restored.cib


def _keep_maintenance(change: PendingChange, notes: list[Finding]) -> Cib:
    """Keep the cluster, nodes and resources in maintenance, unless a handwritten file ends it.

    Otherwise, loading a file from before the maintenance would start services that someone is
    working on. A `false` in a backup is no request; it is merely what the last maintenance left.
    """

    def note(text: str) -> None:
        notes.append(Finding.info("still-in-maintenance", "", text))

    base = change.base
    new = change.new
    overrides = change.is_import
    is_ended = cluster_options(base).maintenance_mode and not cluster_options(new).maintenance_mode
    if is_ended and (overrides or property_of(new, "maintenance-mode") is None):
        new = with_property(new, "maintenance-mode", "true")
        note("The cluster is still in maintenance mode. To turn it off, run: pcsx maintenance off")
    after = nodes.attributes(new)
    for name, before in nodes.attributes(base).items():
        old = before.get("maintenance", "")
        stated = after.get(name, before).get("maintenance")
        if parse_bool(old) and (stated is None or (overrides and not parse_bool(stated))):
            new = nodes.set_attributes(new, name, {"maintenance": old})
            command = f"pcsx node unmaintenance {name}"
            note(f"{name} is still in maintenance. To turn it off, run: {command}")
    new, kept = with_meta_kept(base, new, _is_unmanaged, overrides=overrides)
    for id, name in kept:
        note(f"{id} is still unmanaged. To change that, run: pcsx resource meta {id} {name}=")
    return new


def _is_unmanaged(name: str, value: str) -> bool:
    return (name, parse_bool(value)) in (("maintenance", True), ("is-managed", False))


def with_meta_kept(
    base: Cib, new: Cib, is_kept: Callable[[str, str], bool], *, overrides: bool = False
) -> tuple[Cib, list[tuple[str, str]]]:
    """Return *new* with the meta attributes of *base* that *is_kept* selects by name and value.

    One that *new* sets itself is kept only with *overrides*. Also return the resource and the name
    of each. They keep their ids and places, so that loading the same file again changes nothing.
    """
    pairs = [
        p for p in base.tree.iterfind(_META_PAIRS) if is_kept(p.get("name", ""), p.get("value", ""))
    ]
    kept = []

    def put_back(root: Element) -> None:
        resources = {element.get("id"): element for element in root.iter(*RESOURCES)}
        for pair in pairs:
            block, owner, *_ = pair.iterancestors()
            id = owner.get("id", "")
            name = pair.get("name", "")
            if (resource := resources.get(id)) is None or block.find("rule") is not None:
                continue
            stated = resource.find(f"meta_attributes/nvpair[@name='{name}']")
            blocks = [b for b in resource.iterfind("meta_attributes") if b.find("rule") is None]
            if stated is None:
                if not blocks:
                    blocks = [deepcopy(block)]
                    del blocks[0][:]
                    resource.insert(owner.index(block), blocks[0])
                blocks[0].insert(block.index(pair), deepcopy(pair))
                kept.append((id, name))
            elif overrides and not is_kept(name, stated.get("value", "")):
                stated.set("value", pair.get("value", ""))
                kept.append((id, name))

    return new.edited(put_back) if pairs else new, kept


def _inherit_holds(change: PendingChange, notes: list[Finding]) -> Cib:
    """Keep a resource disabled or unmanaged when it leaves a parent that is.

    Otherwise, ungrouping would start an application that someone is working on, possibly on a node
    without its file system. A file that replaces the configuration says itself what is disabled.
    """
    new = change.new
    is_edit = Intent.REPLACES not in change.intent
    after = {item.get("id", ""): item for item in new.tree.iterfind(".//resources//primitive")}
    for pair in change.base.tree.iterfind(_META_PAIRS):
        name = pair.get("name", "")
        value = pair.get("value", "")
        parent = pair.find("../..")
        is_disabled = is_edit and (name, value.lower()) == ("target-role", "stopped")
        if parent is None or not (is_disabled or _is_unmanaged(name, value)):
            continue
        for id in (member.get("id", "") for member in parent.iterdescendants("primitive")):
            chain = [after[id], *after[id].iterancestors()] if id in after else []
            has_left = chain and all(item.get("id") != parent.get("id") for item in chain)
            if has_left and all(value_of(item, "meta_attributes", name) is None for item in chain):
                new = set_meta(new, id, {name: value})
                text = f"{id} keeps {name}={value}, which it had from {parent.get('id')}."
                notes.append(Finding.info("note", id, text))
    return new


def _keep_check_helpers(change: PendingChange, notes: list[Finding]) -> Cib:
    """Give the configuration exactly the helper clone and constraints that its checks need."""
    if not checks.is_touched(change.base, change.new):
        return change.new
    completed = checks.with_helpers(change.new, change.base)
    deleted = set(checks.helper_ids(change.base)) - set(checks.helper_ids(change.new))
    if kept := ", ".join(sorted(deleted.intersection(checks.helper_ids(completed)))):
        text = f"These resources were kept, because health checks need them: {kept}."
        notes.append(Finding.info("note", "", f"{text} See pcsx resource check list."))
    return completed
