"""Name a stack's data, and turn `data=all` into the directories of a volume."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from pcsx.apps.keys import Texts, invalid_value
from pcsx.errors import Finding, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import is_within
from pcsx.services.compose import placement
from pcsx.services.compose.build import ALL, StackSpec
from pcsx.services.compose.config import STACKS_DIRECTORY
from pcsx.services.compose.config_stack import Stack, StackInspection
from pcsx.services.volume.paths import split_directories
from pcsx.text.listing import listed

_ENGINE_VOLUME: Final = re.compile(r".*/(docker|storage)/volumes/[^/]+(/_data)?")


class StackData:
    """The data of *stack*, of which the value `data` selects what is to follow it.

    *existing* are the parameters that an earlier run has given the resource.
    """

    def __init__(
        self,
        spec: StackSpec,
        existing: Texts,
        stack: Stack,
        nodes: Sequence[MachineFacts],
        inspections: Mapping[str, StackInspection],
    ) -> None:
        self._spec = spec
        self._stack = stack
        self._node_count = len(nodes)
        self._inspections = {name: facts for name, facts in inspections.items() if not facts.fault}
        self._unchecked = {
            node.name: _explain_silence(inspections.get(node.name))
            for node in nodes
            if node.name not in self._inspections
        }
        """Why each of the other nodes has not described the stack."""
        self._volume_dir = existing.get("volume_dir") or f"{STACKS_DIRECTORY}/{stack.project}"

        # Only the active node sees the files inside of a directory that is already mirrored.
        seeing = self._list_running() or self._inspections
        self._bind_mounts = placement.survey_bind_mounts(
            stack, (node for node in nodes if node.name in seeing)
        )

        self.directories = self._list_directories()
        """The entries of the key `data`, with the stack's directories instead of `all`."""
        self.volume_dir = self._volume_dir if self._volume_dir in self.directories else ""
        self.import_source = ""
        self.import_bytes = 0
        """The node from which the first start copies the named volumes, and their size."""
        if self.volume_dir and not existing.get("volume_dir"):
            self._plan_import()

        self.first_node = "" if existing else self._choose_first_node()
        """The node on which a stack that the cluster adopts has been running."""
        self.findings = [*self._check_left_behind(is_new=not existing)]

    def _list_directories(self) -> list[str]:
        entries = split_directories(",".join(self._spec.data))
        for path in filter(_ENGINE_VOLUME.fullmatch, entries):
            text = (
                f"{path} belongs to the engine, so down -v and volume prune would delete the data"
            )
            raise invalid_value(
                "data", text, "Use data=all, which mirrors the named volumes safely."
            )
        if ALL not in entries:
            return entries

        entries.remove(ALL)
        entries += placement.list_mirrorable(self._bind_mounts)
        # It is mirrored even without volumes, so that one which is added later follows too.
        entries.append(self._volume_dir)

        unique = [*dict.fromkeys(entries)]
        return [
            path
            for path in unique
            if not any(other != path and is_within(path, other) for other in unique)
        ]

    def _plan_import(self) -> None:
        """Choose the node whose named volumes the stack keeps."""
        id = self._spec.id
        if self._unchecked and self._stack.volumes:
            nodes = listed([f"{name} ({reason})" for name, reason in self._unchecked.items()])
            text = f"the recipe cannot look for the stack's volumes on {nodes}"
            hint = "Try again when that is fixed, or exclude the node with nodes=."
            raise Refused([Finding.error("not-checked", id, text, hint=hint)])

        holders = self._list_holders()
        running = self._list_running()
        candidates = [name for name in running if name in holders] or holders or running
        source = self._spec.source or "".join(candidates[:1])

        is_ambiguous = len(candidates) > 1 or (running and source not in running)
        if is_ambiguous and not self._spec.source:
            text = f"the stack has data on {listed(sorted({*holders, *running}))}"
            hint = "Add source=NODE to choose the node whose volumes it keeps. Nothing is deleted."
            raise Refused([Finding.error("data-differs", id, text, hint=hint)])
        if not source:
            return

        by_name = {name.lower(): facts for name, facts in self._inspections.items()}
        size = sum(by_name.get(source.lower(), StackInspection()).volume_bytes.values())
        self.import_source = source
        self.import_bytes = size

    def _choose_first_node(self) -> str:
        # The node of a volume decides where the stack runs.
        if any(entry.startswith("/") for entry in self.directories):
            return ""

        used = [name for name, facts in self._inspections.items() if facts.has_containers]
        candidates = self._list_running() or self._list_holders() or used
        return candidates[0] if len(candidates) == 1 else ""

    def _list_running(self) -> list[str]:
        return [name for name, facts in self._inspections.items() if facts.is_running]

    def _list_holders(self) -> list[str]:
        return [name for name, facts in self._inspections.items() if facts.volume_bytes]

    def _check_left_behind(self, *, is_new: bool) -> Iterator[Finding]:
        choice = placement.MirrorChoice(
            self.directories,
            has_volumes=bool(self.volume_dir),
            is_all=ALL in self._spec.data,
            is_rest_dispensable="none" in self.directories,
        )
        places = placement.find_left_behind(self._stack, self._bind_mounts, choice)

        # An existing stack is held on its node instead, and its playbook keeps working.
        refuses = is_new and self._node_count > 1
        return placement.check_left_behind(self._spec.id, places, choice, refuses=refuses)


def _explain_silence(inspection: StackInspection | None) -> str:
    return inspection.fault.text if inspection and inspection.fault else "it has not responded"
