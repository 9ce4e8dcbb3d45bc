"""The recipe part for `data=`: a volume with the directories that follow the group `$id`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from pcsx.catalog.volume import AGENT
from pcsx.cib.changes.equivalence import without
from pcsx.cib.document import Cib
from pcsx.cib.edit import tree
from pcsx.cib.edit.delete import delete
from pcsx.cib.edit.read import node_names
from pcsx.common.health import ReplicaState
from pcsx.errors import Finding, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.volume.configured import ConfiguredVolume, find_volumes
from pcsx.services.volume.paths import find_overlap, find_unsuitable, split_directories
from pcsx.services.volume.settings import parse_size
from pcsx.shell.crm.lexer import quote
from pcsx.shell.services.recipes.part import Gathered, RecipePart
from pcsx.shell.services.recipes.template import Values, filled, invalid_value
from pcsx.text.listing import listed

DATA_VALUES: Final = """\
    data=: the directories that follow the program, separated by commas; none if it needs no others
    size=: the size of their volume, such as 10G; by default at least twice the data
    device=: an empty block device on each node, instead of a file of that size
    source=: the node whose data to use, if several have some
    encryption=: none, to mirror the data in clear text"""

_TEXT: Final = f"""
primitive $volume {AGENT.name} params $volume_params \\
?volume_meta   meta $volume_meta \\
  op start timeout=120s op stop timeout=60s op promote timeout=${{promote_s}}s \\
  op demote timeout=60s op monitor interval=5s role=Promoted timeout=60s \\
  op monitor interval=6s timeout=60s
clone $volume_clone $volume meta promotable=true promoted-max=1 interleave=true $clone_max
colocation ${{id}}-with-data inf: $id $volume_clone:Promoted
order ${{id}}-after-data Mandatory: $volume_clone:promote $id:start
order ${{id}}-stops-before-data Optional: $id:stop $volume_clone:promote symmetrical=false
"""
"""The last line has a running service stop before its data is moved in."""
_PARAMETERS: Final = (
    "name",
    "directories",
    "source",
    "size",
    "device",
    "minor",
    "port",
    "owner",
    "encryption",
)


def list_directories(values: Values) -> list[str]:
    """Return the directories in the value `data`."""
    return [word for word in split_directories(values["data"]) if word != "none"]


class MirroredData(RecipePart):
    """The volume for the directories in `data`. An earlier part may change that value."""

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        id = values["id"]
        existing = None if cib is None else _find_own_volume(cib, id)
        ids = {
            "volume": existing.primitive if existing else f"{id}-volume",
            "volume_clone": existing.id if existing else f"{id}-data",
        }

        directories = list_directories(values)
        if errors := [*_check_values(values, directories), *_check_kept(directories, existing)]:
            raise Refused(errors)
        if not directories:
            return ids, []

        if cib is not None and (errors := [*_check_others(cib, directories, existing, id)]):
            raise Refused(errors)

        from pcsx.shell.services.volume.parts_plan import VolumePlan  # slow to load

        plan = VolumePlan(values, directories, existing)
        if plan.needs_survey:
            if cib is not None and all(node.name in node_names(cib) for node in nodes):
                plan.complete(cib, nodes)
            else:
                plan.complete_offline(cib)

        params = {name: plan.params.get(name, "") for name in _PARAMETERS}
        variables = {
            "volume_params": _format_pairs(params),
            "volume_meta": _format_pairs(plan.meta),
            "promote_s": str(plan.promote_s),
        }
        return ids | variables, plan.findings

    def derive(self, values: Values) -> Values:
        return {"clone_max": f"clone-max={values['node_count']}" if values["node_count"] else ""}

    def lines(self, values: Values) -> Iterable[str]:
        return filled(_TEXT, values) if list_directories(values) else ()

    def prune(self, values: Values, cib: Cib) -> Cib:
        if not any(volume.primitive == values["volume"] for volume in find_volumes(cib)):
            return cib
        if not list_directories(values):
            return delete(cib, values["volume_clone"]).cib
        return cib if values["nodes"] else without(cib, [f"{values['volume_clone']}-nodes"])

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        if not list_directories(values):
            return {}
        return {values["volume"]: ("encryption",), values["volume_clone"]: ("clone-max",)}

    def awaited(self, values: Values, replicas: Mapping[str, Sequence[ReplicaState]]) -> list[str]:
        copies = sum(bool(state.get("is_current")) for state in replicas.get(values["volume"], ()))
        if list_directories(values) and copies < 2:
            return [f"{values['volume_clone']} does not have its second copy yet"]
        return []


def _find_own_volume(cib: Cib, id: str) -> ConfiguredVolume | None:
    """Return the volume of the service *id*, even if it has been renamed."""
    tie = tree.by_id(cib.tree, f"{id}-with-data")
    clone = None if tie is None else tie.get("with-rsc")
    own = (v for v in find_volumes(cib) if v.id == clone or v.primitive == f"{id}-volume")
    return next(own, None)


def _check_values(values: Values, directories: Sequence[str]) -> Iterator[Finding]:
    for text in find_unsuitable(directories):
        yield Finding.error("recipe-value", "data", text)

    for name in ("size", "device", "source", "encryption"):
        if values[name] and not directories:
            yield Finding.error("recipe-value", name, f"{name}= needs data=DIRECTORY")

    if directories and values["requires"]:
        text = "requires=nothing lets the service run twice, which would split its data"
        hint = "A volume needs fencing. Remove requires=."
        yield Finding.error("duplicate-harmful", values["id"], text, hint=hint)
    if values["encryption"] not in ("", "none"):
        yield Finding.error("recipe-value", "encryption", "the only value of encryption is none")
    if values["device"] and not values["device"].startswith("/dev/"):
        yield Finding.error("recipe-value", "device", "device must be a path below /dev")

    if values["size"] and values["device"]:
        yield Finding.error("recipe-value", "size", "with device=, the device decides the size")
    elif values["size"]:
        try:
            parse_size(values["size"])
        except ValueError as error:
            raise invalid_value("size", str(error)) from None


def _check_kept(directories: Sequence[str], existing: ConfiguredVolume | None) -> Iterator[Finding]:
    if existing is None:
        return

    if omitted := [path for path in existing.moved_in if path not in directories]:
        text = f"the data of {listed(omitted)} is on {existing.id}, but data= leaves it out"
        hint = (
            f"Keep data={','.join(existing.directories)}, or first go back to plain directories:\n"
            f"    pcsx volume release {existing.id}"
        )
        yield Finding.error("volume-in-use", existing.id, text, hint=hint)


def _check_others(
    cib: Cib, directories: Sequence[str], own: ConfiguredVolume | None, id: str
) -> Iterator[Finding]:
    """Yield an error for whatever else has the volume's directories or ids."""
    for volume in find_volumes(cib):
        if volume != own and (path := find_overlap(directories, volume.directories)):
            text = f"{path} overlaps with the directories of the volume {volume.id}"
            hint = f"To free them, run: pcsx volume release {volume.id}"
            yield Finding.error("recipe-value", "data", text, hint=hint)

    # An update would replace somebody's resource, such as a Filesystem for the data.
    for taken in (f"{id}-volume", f"{id}-data"):
        if own is None and tree.by_id(cib.tree, taken) is not None:
            text = f"the volume needs the id {taken}, which is in use"
            hint = f"pcsx configure rename {taken} NEW-ID"
            yield Finding.error("recipe-value", "id", text, hint=hint)


def _format_pairs(pairs: Mapping[str, str]) -> str:
    return " ".join(f"{name}={quote(value)}" for name, value in pairs.items() if value)
