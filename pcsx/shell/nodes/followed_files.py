"""Ask the nodes' file services about the files that follow a service, and have them copied."""

from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.errors import Failed
from pcsx.file_service.follow import model, remarks
from pcsx.file_service.follow.model import FilesSnapshot, InstalledFile
from pcsx.files.channel import ConnectionLost
from pcsx.files.peers import FilePeers
from pcsx.readiness.drift import find_drift
from pcsx.shell.agents.precheck import collect_reports
from pcsx.text.listing import listed

_CHECK_TIMEOUT_S: Final = 120.0


class FollowedFiles:
    """The files of the resource *id*, which consists of the *primitives*."""

    def __init__(self, id: str, primitives: Sequence[str]) -> None:
        self.id = id
        self._primitives = primitives
        self._peers = FilePeers()

        self.refresh()
        self.unreached = [*self._peers.offline]
        self._snapshots: dict[str, dict[str, FilesSnapshot]] = {}
        """By primitive and node."""
        for node in self._peers.online:
            try:
                self._read_node(node)
            except ConnectionLost:
                self.unreached.append(node)

        if not self._snapshots:
            raise Failed(
                f"{id} has no configuration files that pcsx knows of",
                "pcsx finds those of resources that are not cloned. The meta attribute "
                "pcsx-compare-files adds paths.",
            )

    def refresh(self) -> None:
        """Have all nodes look for the files again, and update their readiness reports."""
        self._reports, _ = collect_reports(None, (), _CHECK_TIMEOUT_S)

    def _read_node(self, node: str) -> None:
        request = model.DescribeRequest(resources=[*self._primitives])
        with self._peers.request(node, model.DESCRIBE, request) as channel:
            for resource, snapshot in channel.receive(model.NodeSnapshots)["resources"].items():
                self._snapshots.setdefault(resource, {})[node] = snapshot

    def find_reference(self) -> str:
        return remarks.find_reference(next(iter(self._snapshots.values())))

    def find_active_node(self) -> str:
        active = {
            node
            for by_node in self._snapshots.values()
            for node, snapshot in by_node.items()
            if snapshot.started_s
        }
        if len(active) != 1:
            raise Failed(
                f"{self.id} is not running on exactly one node, so the right files are unknown",
                f"pcsx resource copy-config {self.id} --from NODE",
            )
        return active.pop()

    def _list_pairs(
        self, source: str, node: str
    ) -> Iterator[tuple[str, FilesSnapshot, FilesSnapshot]]:
        """Yield each primitive that both nodes may run, with their snapshots."""
        if not any(source in by_node for by_node in self._snapshots.values()):
            raise Failed(f"{source} is not online, or cannot run {self.id}")

        for resource, by_node in self._snapshots.items():
            if source in by_node and node in by_node:
                yield resource, by_node[source], by_node[node]

    def list_newer(self, node: str, source: str) -> list[str]:
        """Return the paths at which *node* has a newer version than *source*."""
        pairs = self._list_pairs(source, node)
        return [path for _, theirs, own in pairs for path in remarks.list_newer_paths(own, theirs)]

    def compare(self, reference: str) -> list[tuple[str, list[str], list[str]]]:
        """Return each path, the nodes that have staged it, and those on which it conflicts."""
        rows: dict[str, tuple[list[str], list[str]]] = {}
        for node in self._peers.online:
            for _, theirs, own in self._list_pairs(reference, node):
                conflicts = remarks.list_conflicts(own, theirs)
                for path, state in own.paths.items():
                    staged, different = rows.setdefault(path, ([], []))
                    if state.is_staged:
                        staged.append(node)
                    if path in conflicts:
                        different.append(node)
        return [(path, *rows[path]) for path in sorted(rows)]

    def copy(self, source: str, node: str, *, is_preview: bool) -> list[InstalledFile]:
        changes: list[InstalledFile] = []
        for resource, snapshot, _ in self._list_pairs(source, node):
            request = model.CopyRequest(resource=resource, source=snapshot, is_preview=is_preview)
            try:
                with self._peers.request(node, model.COPY, request) as channel:
                    changes += channel.receive(model.CopyReply)["changes"]
            except Failed as error:
                hint = "Correct that, or accept the difference with pcsx-ignore-files."
                raise Failed(f"on {node}, {error}", hint) from None
        return [*dict.fromkeys(changes)]

    def list_omissions(self, source: str, targets: Sequence[str]) -> list[str]:
        """Return a sentence for each thing that a copy from *source* leaves as it is."""
        texts = [
            f"{drift.node} still differs from {drift.reference} in {listed(drift.paths)}"
            for drift in find_drift(self._reports)
            if drift.resource in self._primitives and drift.paths
        ]
        for by_node in self._snapshots.values():
            if source in by_node:
                texts += (f"on {source}, {failure}" for failure in by_node[source].failures)

        if unreached := [node for node in targets if node in self.unreached]:
            texts.append(f"{listed(unreached)} did not respond; run this command again later")
        return texts
