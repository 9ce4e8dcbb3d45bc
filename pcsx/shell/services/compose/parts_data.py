"""Name a stack's data, and turn `data=all` into the directories of a volume."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from pcsx.errors import Finding, PcsxError, Refused
from pcsx.readiness.machine.data_files import FileSystems, parse_mounts
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import is_within
from pcsx.services.compose.config import STACKS_DIRECTORY
from pcsx.services.compose.config_stack import Stack, StackInspection, may_be_data
from pcsx.services.compose.stack_facts import list_anonymous_volumes, list_data_mounts
from pcsx.services.volume.paths import find_unsuitable, split_directories
from pcsx.shell.services.recipes.template import Values, invalid_value
from pcsx.text.listing import listed

ALL: Final = "all"
_ENGINE_VOLUME: Final = re.compile(r".*/(docker|storage)/volumes/[^/]+(/_data)?")
_COPIED_BYTES_PER_S: Final = 5 << 20


class StackData:
    """The data of *stack*, of which the value `data` selects what is to follow it.

    *existing* are the parameters that an earlier run has given the resource.
    """

    def __init__(
        self,
        values: Values,
        existing: Values,
        stack: Stack,
        nodes: Sequence[MachineFacts],
        inspections: Mapping[str, StackInspection],
    ) -> None:
        self._values = values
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
        self._bind_mounts: dict[str, bool] = {}
        """The bind mounts with local data, each with whether it is a directory."""
        self._find_bind_mounts(nodes)

        self.params: dict[str, str] = {}
        """Further parameters of the stack's resource."""
        self.variables: dict[str, str] = {}
        """The values for the part that creates the volume."""
        self.copy_s = 0
        """How long the first start may take to copy the named volumes."""

        self._directories = self._list_directories()
        self.variables["data"] = ",".join(self._directories)
        if self._volume_dir in self._directories:
            self.params = {"volume_dir": self._volume_dir, "source": existing.get("source", "")}
            if not existing.get("volume_dir"):
                self._plan_import()

        self.first_node = "" if existing else self._choose_first_node()
        """The node on which a stack that the cluster adopts has been running."""
        self.findings = [*self._check_left_behind(is_new=not existing), *self._check_anonymous()]

    def _find_bind_mounts(self, nodes: Sequence[MachineFacts]) -> None:
        # Only the active node sees the files inside of a directory that is already mirrored.
        running = self._list_running()
        for node in nodes:
            if node.name not in (running or self._inspections):
                continue
            with suppress(PcsxError):
                mounts = parse_mounts(node.lines("/proc/self/mounts"))
                # A volume's own directories must stay in the list when the recipe runs again.
                others = [mount for mount in mounts if not mount.source.startswith("/dev/drbd")]
                storage = FileSystems(others, fstab=[], moving=(), has_providers=False)
                for path in list_data_mounts(self._stack, node):
                    if storage.is_local(node.real_path(path)):
                        is_directory = node.kind(path) in ("", "directory")
                        self._bind_mounts[path] = is_directory and self._bind_mounts.get(path, True)

    def _list_directories(self) -> list[str]:
        """Return the entries of the value `data`, with the stack's directories instead of `all`."""
        entries = split_directories(self._values["data"])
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
        entries += (
            path
            for path, is_directory in sorted(self._bind_mounts.items())
            if is_directory and not any(find_unsuitable([path]))
        )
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
        id = self._values["id"]
        if self._unchecked and self._stack.volumes:
            nodes = listed([f"{name} ({reason})" for name, reason in self._unchecked.items()])
            text = f"the recipe cannot look for the stack's volumes on {nodes}"
            hint = "Try again when that is fixed, or exclude the node with nodes=."
            raise Refused([Finding.error("not-checked", id, text, hint=hint)])

        holders = self._list_holders()
        running = self._list_running()
        candidates = [name for name in running if name in holders] or holders or running
        source = self._values.get("source") or "".join(candidates[:1])

        is_ambiguous = len(candidates) > 1 or (running and source not in running)
        if is_ambiguous and not self._values.get("source"):
            text = f"the stack has data on {listed(sorted({*holders, *running}))}"
            hint = "Add source=NODE to choose the node whose volumes it keeps. Nothing is deleted."
            raise Refused([Finding.error("data-differs", id, text, hint=hint)])
        if not source:
            return

        by_name = {name.lower(): facts for name, facts in self._inspections.items()}
        size = sum(by_name.get(source.lower(), StackInspection()).volume_bytes.values())
        self.params["source"] = source
        self.variables |= {"source": source, "extra_bytes": str(size)}
        self.copy_s = size // _COPIED_BYTES_PER_S

    def _choose_first_node(self) -> str:
        # The node of a volume decides where the stack runs.
        if any(entry.startswith("/") for entry in self._directories):
            return ""

        used = [name for name, facts in self._inspections.items() if facts.has_containers]
        candidates = self._list_running() or self._list_holders() or used
        return candidates[0] if len(candidates) == 1 else ""

    def _list_running(self) -> list[str]:
        return [name for name, facts in self._inspections.items() if facts.is_running]

    def _list_holders(self) -> list[str]:
        return [name for name, facts in self._inspections.items() if facts.volume_bytes]

    def _check_left_behind(self, *, is_new: bool) -> Iterator[Finding]:
        if "none" in self._directories:
            return

        mounts = (mount for service in self._stack.services for mount in service.mounts)
        sources = {
            mount.source
            for mount in mounts
            if may_be_data(mount.source, mount.target) and mount.is_writable
        }
        places = [
            path
            for path in sorted(self._bind_mounts.keys() & sources)
            if not any(is_within(path, directory) for directory in self._directories)
        ]
        volumes = [] if self.params else sorted(sources.intersection(self._stack.volumes))
        places += (f"the volume {name}" for name in volumes)
        if not places:
            return

        id = self._values["id"]
        # The list is never shortened, because the user has to decide about each place.
        text = f"the stack keeps data in {', '.join(places)}, which would not follow it"
        advice = "To mirror it, add data=all. If it is dispensable, add data=none."
        if ALL in self._values["data"].split(","):
            advice = "Mount a directory of its own. If it is dispensable, write data=all,none."
        if self._bind_mounts.keys() & places:
            advice += " If nothing writes to a bind mount, add :ro to it."

        # An existing stack is held on its node instead, and its playbook keeps working.
        if is_new and self._node_count > 1:
            yield Finding.error("recipe-value", "data", text, hint=advice)
        else:
            yield Finding.warning("recipe-value", id, f"{text}. {advice}")

    def _check_anonymous(self) -> Iterator[Finding]:
        if "none" in self._directories:
            return

        places = {
            f"{path} of {service}"
            for facts in self._inspections.values()
            for service, path in list_anonymous_volumes(self._stack, facts)
        }
        if places:
            text = (
                f"the data in an anonymous volume stays on its node ({listed(sorted(places))}). "
                "Mount a named volume there, or a tmpfs if the data is dispensable."
            )
            yield Finding.warning("recipe-value", self._values["id"], text)


def _explain_silence(inspection: StackInspection | None) -> str:
    return inspection.fault.text if inspection and inspection.fault else "it has not responded"
