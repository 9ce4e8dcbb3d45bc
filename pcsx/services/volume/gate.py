"""The checks before a volume is created or takes in a directory, whichever command asks for it.

Moving data in stops the service and seals the directories on all nodes. So everything that the
agent will need is checked here, while the service is still running. The agent itself enforces
one rule too, for the tools whose changes are not reviewed (`decisions_founding.py`).
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from pcsx.change.facts import PendingChange
from pcsx.cib.edit import read, tree
from pcsx.cib.edit.nodes import remote_names
from pcsx.errors import Finding, PcsxError
from pcsx.readiness.candidates import Candidates
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.unmet_findings import findings_of_unmet
from pcsx.services.compose.stack_facts import measure_imports
from pcsx.services.volume import readiness, sizing, sources, suitability
from pcsx.services.volume.agent.inspection import DirectoryFacts, NodeInspection
from pcsx.services.volume.configured import ConfiguredVolume, format_size
from pcsx.services.volume.settings import VolumeSettings
from pcsx.text.listing import listed
from pcsx.values import parse_duration_ms

_FAST_DISK_FACTOR: Final = 10
"""How much faster than `sizing` assumes a copy may well be."""


class _NodeAnswer(NamedTuple):
    inspection: NodeInspection
    import_bytes: dict[str, int]
    """By directory, what a stack's first start would copy into it from the engine's volumes."""


def check_new_data(
    change: PendingChange, volume: ConfiguredVolume, old: ConfiguredVolume | None
) -> Iterator[Finding]:
    """Yield the reasons against moving data onto *volume*, which was *old* before the *change*."""
    pending = [path for path in volume.directories if path not in volume.moved_in]
    if not pending or (old is not None and old.params == volume.params):
        return

    try:
        settings = VolumeSettings.parse(volume.params)
    except ValueError:
        return  # `review.py` reports it
    yield from _Gate(change, volume, settings, pending).list_findings()


class _Gate:
    """What the nodes say about *volume*, and about the *pending* directories that it lacks."""

    def __init__(
        self,
        change: PendingChange,
        volume: ConfiguredVolume,
        settings: VolumeSettings,
        pending: Sequence[str],
    ) -> None:
        self._change = change
        self._volume = volume
        self._settings = settings
        self._source = settings.source

        remote = remote_names(change.new)
        members = [node for node in read.node_names(change.base) if node not in remote]
        candidates = Candidates(change.new, change.facts.wall)
        allowed = candidates.allowed_nodes(candidates.primitives[volume.primitive])
        self._nodes = [node.name for node in allowed if node.name in members]
        """The members that may hold a copy. The others may still have files."""

        def ask(node: MachineFacts) -> _NodeAnswer:
            inspection = suitability.inspect_node(
                node, volume.directories, measured=pending, device=settings.device
            )
            return _NodeAnswer(inspection, measure_imports(change.new, pending, node))

        self._answers: dict[str, _NodeAnswer] = {}
        self._silent: dict[str, PcsxError] = {}
        for node, answer in change.facts.ask_nodes(members, ask).items():
            if not isinstance(answer, PcsxError):
                self._answers[node] = answer
            elif node in self._nodes:
                self._silent[node] = answer

        # A cluster that was set up anew has no record, but its nodes may have the volume.
        self._pending = [
            path
            for path in pending
            if not any(self._find_volume_of(node, path) == volume.name for node in self._answers)
        ]

    def list_findings(self) -> Iterator[Finding]:
        if not self._pending:
            return
        if self._source not in self._nodes:
            text = f"{self._volume.id} needs source=, the node whose files it starts with"
            if self._source:
                text = f"{self._source}, the source of {self._volume.id}, is not one of its nodes"
            hint = f"Set source= of {self._volume.primitive} to {listed(self._nodes, 'or')}."
            yield Finding.error(
                "volume-invalid", self._volume.id, text, hint=hint, force="volume-invalid"
            )
            return

        yield from self._check_silent()
        if self._source not in self._answers:
            return

        for path in self._pending:
            # The engine's volumes must not take the place of a directory that has been restored.
            holders = [node for node in self._answers if self._has_own_files(node, path)]
            holders = holders or [node for node in self._answers if self._has_files(node, path)]
            if self._source in holders:
                yield from self._check_other_data(path)
            else:
                yield from self._check_empty_source(path, holders)
        yield from self._check_empty_volume()
        yield from self._check_room()
        yield from self._check_nodes()

    # Whose files the volume starts with

    def _facts(self, node: str, path: str) -> DirectoryFacts:
        return self._answers[node].inspection["directories"][path]

    def _has_files(self, node: str, path: str) -> bool:
        return self._has_own_files(node, path) or bool(self._answers[node].import_bytes.get(path))

    def _has_own_files(self, node: str, path: str) -> bool:
        return sources.has_data(self._facts(node, path)["content"])

    def _find_volume_of(self, node: str, path: str) -> str:
        """Return the volume that has the data of *path*, if *node* has a copy of it."""
        sealed_for = self._facts(node, path)["sealed_for"]
        return sealed_for if sealed_for in self._answers[node].inspection["images"] else ""

    def _list_empty(self) -> list[str]:
        """Return the directories for which the agent will wait until all nodes have answered."""
        if self._source not in self._answers:
            return list(self._pending)
        return [path for path in self._pending if not self._has_own_files(self._source, path)]

    def _check_silent(self) -> Iterator[Finding]:
        # No option lets a service start empty while its data may be on a node that is away.
        force = "" if self._list_empty() else "not-checked"
        for node, error in self._silent.items():
            text = f"{node} may have files for {self._volume.id}, but cannot be asked ({error})"
            hint = "Try again when it is responding. If it is gone for good, remove the node."
            yield Finding.error("not-checked", node, text, hint=hint, force=force)

    def _check_empty_source(self, path: str, holders: Sequence[str]) -> Iterator[Finding]:
        id = self._volume.id
        former = {self._find_volume_of(node, path) for node in self._answers} - {""}

        if holders:
            text = (
                f"{id} would start empty, because {path} has no data on {self._source}, but on "
                f"{listed(holders)}"
            )
            hint = (
                f"To use those files, set source={holders[0]}, or copy them to {self._source}. To "
                "start without them, move them away."
            )
            # A node that is barred from the volume may use the same path for something else.
            force = "" if {*holders} & {*self._nodes} else "data-differs"
            yield Finding.error("data-differs", id, text, hint=hint, force=force)
        elif former:
            text = f"{id} would start empty, although the volume {min(former)} has {path}"
            hint = f"To use that data, run the recipe with data={path}."
            yield Finding.error("volume-in-use", id, text, hint=hint)
        elif sealed_for := self._facts(self._source, path)["sealed_for"]:
            text = f"on {self._source}, {path} has only the seal of the volume {sealed_for}"
            hint = f"If it is from a backup, that was taken on a standby. Restore {path} again."
            yield Finding.error("volume-outdated", id, text, hint=hint)

    def _check_empty_volume(self) -> Iterator[Finding]:
        id = self._volume.id
        empty = self._list_empty()
        has_files = any(self._has_files(node, path) for node in self._answers for path in empty)
        if self._change.is_import and empty == self._pending and not has_files:
            text = f"no node has a copy of {id} or any files in {listed(empty)}"
            hint = (
                "A backup of the configuration has no data. First restore the files on "
                f"{self._source}."
            )
            yield Finding.error("volume-outdated", id, text, hint=hint, force="volume-outdated")

    def _check_other_data(self, path: str) -> Iterator[Finding]:
        """The source in a saved configuration is the node that had the data on the first day."""
        contents = {node: self._facts(node, path)["content"] for node in self._answers}
        others = {*sources.list_differing(contents, self._source)}
        others |= {node for node, answer in self._answers.items() if answer.import_bytes.get(path)}

        if differing := [node for node in self._nodes if node in others - {self._source}]:
            text = (
                f"{self._volume.id} would start with what {self._source} has for {path}, and "
                f"ignore the different files on {listed(differing)}"
            )
            hint = f"If those are the right ones, set source= of {self._volume.primitive}."
            yield Finding.error(
                "volume-source", self._volume.id, text, hint=hint, force="volume-source"
            )

    # What the agent needs

    def _check_room(self) -> Iterator[Finding]:
        contents = [*filter(None, (self._facts(self._source, p)["content"] for p in self._pending))]
        files = sum(content["files"] for content in contents)
        needed_bytes = sum(map(sizing.count_needed_bytes, contents))
        needed_bytes += sum(self._answers[self._source].import_bytes.values())

        if needed_bytes > (room := self._find_room()):
            text = (
                f"the data needs {format_size(needed_bytes)} for its blocks and inodes, but only "
                f"{format_size(room)} fits on {self._volume.id}"
            )
            hint = "First run pcsx volume grow." if self._volume.record else "Set a larger size=."
            yield Finding.error("volume-size", "size", text, hint=hint, force="volume-size")

        # A saved configuration has the timeout that sufficed for the data of the first day.
        copy_s = sizing.estimate_copy_s(sum(content["bytes"] for content in contents), files)
        timeout_s = self._read_promote_timeout_s()
        if timeout_s is not None and timeout_s < copy_s // _FAST_DISK_FACTOR:
            text = f"the data cannot be copied within the promote timeout of {timeout_s}s"
            hint = f"Give the operation promote of {self._volume.primitive} timeout={copy_s}s."
            yield Finding.error("volume-size", "size", text, hint=hint, force="volume-size")

    def _find_room(self) -> int:
        """Return how many more bytes of data the volume can take."""
        for path in self._volume.moved_in:
            facts = self._facts(self._source, path)
            if not facts["sealed_for"]:  # the volume is mounted there
                return sizing.count_free_bytes(facts)

        devices = (answer.inspection["device_bytes"] for answer in self._answers.values())
        smallest = min(filter(None, devices), default=1 << 60)  # `check_device` reports that
        return sizing.count_usable_bytes(self._settings.size_bytes or smallest)

    def _read_promote_timeout_s(self) -> int | None:
        primitive = tree.by_id(self._change.new.tree, self._volume.primitive)
        operation = None if primitive is None else primitive.find("operations/op[@name='promote']")
        timeout_ms = None if operation is None else parse_duration_ms(operation.get("timeout", ""))
        return None if timeout_ms is None else timeout_ms // 1000

    def _check_nodes(self) -> Iterator[Finding]:
        nodes = [node for node in self._nodes if node in self._answers]
        answers = self._change.facts.ask_nodes(nodes, lambda node: [*self._check_node(node)])

        unmet_by_node = {}
        for node, answer in answers.items():
            if isinstance(answer, PcsxError):
                text = f"{node} cannot be checked for {self._volume.id} ({answer})"
                yield Finding.error("not-checked", node, text, force="not-checked")
            else:
                unmet_by_node[node] = answer
        yield from findings_of_unmet(self._volume.id, unmet_by_node)

    def _check_node(self, node: MachineFacts) -> Iterator[Unmet]:
        inspection = self._answers[node.name].inspection
        yield from readiness.check_software(node)
        for path in self._pending:
            yield from suitability.check_directory(node, inspection, path)

        if self._volume.record is None:
            yield from suitability.check_storage(node, inspection, self._settings)
            yield from readiness.check_modules(node, is_encrypted=self._settings.is_encrypted)
