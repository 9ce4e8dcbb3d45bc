"""The rules for a change that concerns volumes. `change_rules.py` is their entry point."""

import re
from collections.abc import Iterator, Mapping
from functools import cached_property

from pcsx.change.facts import PendingChange
from pcsx.change.rules.deletions import likely_renames
from pcsx.cib.edit import read
from pcsx.cib.edit.properties import properties
from pcsx.errors import Finding, PcsxError, added_findings
from pcsx.services.volume import suitability
from pcsx.services.volume.configured import (
    ConfiguredVolume,
    find_users,
    find_volumes,
    format_size,
    service_of,
)
from pcsx.services.volume.fencing import check_duplicates, check_fencing
from pcsx.services.volume.gate import check_new_data
from pcsx.services.volume.paths import find_overlap, find_unsuitable
from pcsx.services.volume.record import parse_record, record_name
from pcsx.services.volume.settings import VolumeSettings, storage_directory
from pcsx.text.listing import listed

_SECTIONS = ("resources", "constraints", "tags")


def _refuse(code: str, subject: str, text: str, hint: str = "") -> Finding:
    return Finding.error(code, subject, text, hint=hint, force=code)


class VolumeReview:
    """The volumes before and after a *change*. A volume is known by its name, not by its ids."""

    def __init__(self, change: PendingChange) -> None:
        self._change = change
        self._before = {volume.name: volume for volume in find_volumes(change.base)}
        self._after = {volume.name: volume for volume in find_volumes(change.new)}

    def list_findings(self) -> Iterator[Finding]:
        """Yield the errors, the warnings, and notes on where the data stays."""
        change = self._change
        if self._after:
            yield from check_duplicates(change, self._users_after)
            if change.facts.is_live:
                yield from check_fencing(change, is_new=bool(self._after.keys() - self._before))

        old = change.base.sections
        new = change.new.sections
        if old and all(old.get(name) == new.get(name) for name in _SECTIONS):
            return

        yield from added_findings(
            _check_definitions(find_volumes(change.base)),
            [*_check_definitions(find_volumes(change.new))],
        )
        for name, volume in self._before.items():
            if volume.moved_in:
                yield from self._check_departures(volume)
            if volume.record and name in self._after:
                yield from self._check_update(volume, self._after[name])

        if change.facts.is_live:
            yield from self._check_trial()
            yield from self._check_returning_services()
            for name in sorted(self._after.keys() - self._before):
                yield from self._check_returning_volume(self._after[name])
            for name, volume in self._after.items():
                yield from check_new_data(change, volume, self._before.get(name))

    def list_moved(self) -> list[str]:
        """Return the directories that the change moves onto a volume."""
        return [
            path
            for name, volume in self._after.items()
            for path in volume.directories
            if name not in self._before or path not in self._before[name].directories
        ]

    @cached_property
    def _users_before(self) -> Mapping[str, list[str]]:
        return self._index_users(
            find_users(self._change.base, self._change.facts.wall), self._before
        )

    @cached_property
    def _users_after(self) -> Mapping[str, list[str]]:
        return self._index_users(find_users(self._change.new, self._change.facts.wall), self._after)

    @staticmethod
    def _index_users(
        users: Mapping[str, list[str]], volumes: Mapping[str, ConfiguredVolume]
    ) -> dict[str, list[str]]:
        """Return *users* by the name of their volume."""
        return {name: users.get(volume.primitive, []) for name, volume in volumes.items()}

    # What leaves a volume

    def _check_departures(self, old: ConfiguredVolume) -> Iterator[Finding]:
        """Refuse to keep a service without the volume; say where a deleted one's data is."""
        change = self._change
        new = self._after.get(old.name)
        renamed = likely_renames(change.base, change.new)
        users = [renamed.get(id, id) for id in self._users_before[old.name]]
        remaining = [id for id in users if read.kind_of(change.new, id)]

        dropped = [path for path in old.moved_in if new is None or path not in new.directories]
        tied = self._users_after.get(old.name, ())
        cut_off = [id for id in remaining if dropped or id not in tied]

        if cut_off:
            text = (
                f"{listed(cut_off)} would run without its data, because "
                f"{listed(dropped or old.moved_in)} is on the volume {old.id}"
            )
            service = service_of(change.new, cut_off[0])
            hint = (
                f"To go back to plain directories, first run: pcsx volume release {old.id}\n"
                f"To delete the service too: pcsx resource delete {service} {old.id}"
            )
            yield _refuse("volume-in-use", old.id, text, hint)
        elif dropped:
            yield Finding.warning("volume-kept", old.id, _describe_remains(old, dropped))
        elif users and not remaining and new is not None:
            text = (
                f"the data in {listed(old.moved_in)} is kept on the volume {new.id}. To use it, "
                f"run the recipe again. For plain directories, run pcsx volume release {new.id}"
            )
            yield Finding.warning("volume-kept", new.id, text)

    # What changes on a volume

    def _check_update(self, old: ConfiguredVolume, new: ConfiguredVolume) -> Iterator[Finding]:
        assert old.record is not None
        if new.device != old.device:
            text = f"with another device=, {new.id} would no longer find its copies"
            hint = f"Run pcsx volume release {old.id}, and then the recipe with the new value."
            yield _refuse("volume-in-use", new.id, text, hint)
        elif new.size_bytes < old.size_bytes:
            text = f"{new.id} has grown to {format_size(old.size_bytes)}, and cannot shrink"
            hint = "Keep that size. The recipe does so if you omit size=."
            yield _refuse("volume-size", new.id, text, hint)
        elif new.size_bytes > old.size_bytes and self._change.facts.is_live:
            yield from self._check_growth(new, sorted(old.record.nodes))

        # The service has last written its other directories on the node where it ran.
        added = [path for path in new.directories if path not in old.directories]
        source = new.params.get("source", "")
        is_chosen = source != old.params.get("source") and source in old.record.current
        if added and source != old.record.primary and not is_chosen:
            text = (
                f"{listed(added)} would be copied from {source or 'no node'}, but {old.id} was "
                f"last used on {old.record.primary}"
            )
            hint = "Add the directory to data= in the recipe, which checks the nodes."
            yield _refuse("data-differs", new.id, text, hint)

    def _check_growth(self, volume: ConfiguredVolume, nodes: list[str]) -> Iterator[Finding]:
        answers = self._change.facts.ask_nodes(
            nodes, lambda node: suitability.inspect_node(node, [])
        )
        for node, inspection in answers.items():
            if isinstance(inspection, PcsxError):
                text = f"the free space on {node} is unknown ({inspection})"
                yield Finding.warning("not-checked", volume.id, text)
                continue

            needed_bytes = volume.size_bytes - inspection["images"].get(volume.name, 0)
            for unmet in suitability.check_space(inspection, needed_bytes):
                yield _refuse("volume-size", volume.id, f"on {node}, {unmet.text}")

    # What arrives

    def _check_trial(self) -> Iterator[Finding]:
        if self._change.is_on_trial and (moved := self.list_moved()):
            text = (
                f"once {listed(moved)} is on the volume, reverting this change would leave the "
                "service without its data"
            )
            hint = "Omit --rollback and --confirmed. The way back is pcsx volume release."
            yield Finding.error("volume-in-use", "", text, hint=hint)

    def _check_returning_volume(self, volume: ConfiguredVolume) -> Iterator[Finding]:
        """Refuse a volume from an earlier configuration, if its data is outdated."""
        change = self._change
        answers = change.facts.ask_nodes(
            read.node_names(change.base),
            lambda node: suitability.inspect_node(node, volume.directories),
        )

        seals: dict[str, set[str]] = {}
        for node, inspection in answers.items():
            if not isinstance(inspection, PcsxError) and volume.name in inspection["images"]:
                seals[node] = {facts["sealed_for"] for facts in inspection["directories"].values()}

        # A node with a copy has no seals only after a release.
        if released := [node for node in seals if volume.name not in seals[node]]:
            text = (
                f"{volume.id} would bring back old data, because {listed(volume.directories)} has "
                f"been a plain directory on {listed(released)} since it was last used"
            )
            hint = "To mirror the present data, run the recipe with data= and --update."
            yield _refuse("volume-outdated", volume.id, text, hint)

    def _check_returning_services(self) -> Iterator[Finding]:
        """Refuse a deleted service that comes back without the volume that it has left behind."""
        change = self._change
        known = set(read.resource_ids(change.base))
        users = {id for ids in self._users_after.values() for id in ids}
        served = {service_of(change.new, id) for id in users}
        records = [
            name
            for name, text in properties(change.base).items()
            if (parsed := parse_record(text)) and parsed.directories
        ]

        for id in read.groups(change.new).keys() - known - served:
            # The recipe names a volume after its service.
            pattern = re.escape(record_name(id)) + "-[0-9a-f]{6}"
            if record := next((name for name in records if re.fullmatch(pattern, name)), ""):
                text = f"{id} would run without its data, which is still on its former volume"
                hint = (
                    "To use that data, run the recipe with the same data= as before. If you have "
                    f"deleted it, run: pcsx property unset {record} --force"
                )
                yield _refuse("volume-in-use", id, text, hint)


def _check_definitions(volumes: list[ConfiguredVolume]) -> Iterator[Finding]:
    for index, volume in enumerate(volumes):
        try:
            VolumeSettings.parse(volume.params)
        except ValueError as error:
            yield _refuse("volume-invalid", volume.name, str(error))
            continue

        for text in find_unsuitable(volume.directories):
            yield _refuse("volume-invalid", volume.name, text)

        for other in volumes[:index]:
            keys = ("name", "minor", "port", "device")
            shared = [key for key in keys if volume.params.get(key) == other.params.get(key, "")]
            shared = [key for key in shared if volume.params[key]]
            if what := find_overlap(volume.directories, other.directories) or listed(shared):
                text = f"the volumes {other.name} and {volume.name} cannot share {what}"
                yield _refuse("volume-invalid", volume.name, text)


def _describe_remains(volume: ConfiguredVolume, directories: list[str]) -> str:
    place = volume.device or f"{storage_directory(volume.name)}/data.img"
    nodes = sorted(volume.record.current) if volume.record else []
    return (
        f"the data of {listed(directories)} is kept in {place} on {listed(nodes)}, and the "
        "directories stay sealed. To get it back, run pcsx undo, or the recipe with "
        f"data={','.join(volume.directories)}"
    )
