"""Nodes that follow real files in one process. Each sees its own directory at the same path."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pcsx.file_service.follow.installer import Installer
from pcsx.file_service.follow.local_state import LocalFollowState, list_followed_digests
from pcsx.file_service.follow.model import FilesSnapshot
from pcsx.file_service.follow.watch import PeerView, ResourceWatch
from pcsx.files.places import StorePlaces
from pcsx.readiness.round_model import FileCoverage
from pcsx.text.typed_json import decode


def pass_kernel_tick() -> None:
    """The times of files advance only that often, and events must have an order."""
    time.sleep(0.011)


class Node:
    def __init__(self, place: Path, name: str) -> None:
        self.name = name
        self.home = place / name
        self.files = self.home / "etc"
        self.files.mkdir(parents=True, mode=0o755)
        (self.home / "state").mkdir()
        (self.home / "run").mkdir()

        self.is_online = True
        self.places = StorePlaces(self.home / "state")
        self.local = LocalFollowState(self.places, str(self.home / "run"), "shop", name)
        self._shared_path = place / "etc"
        self._record = self.home / "started"
        self.boot()

    def boot(self) -> None:
        self.is_online = True
        self.watch = ResourceWatch(self.local, str(self._record))
        self.watch.coverage = FileCoverage((str(self._shared_path),), ignored=("*/own.conf",))

    @contextmanager
    def acting(self) -> Iterator[Installer]:
        self.files.rename(self._shared_path)
        try:
            yield Installer(self.local)
        finally:
            self._shared_path.rename(self.files)

    def write(self, text: str, name: str = "shop.conf") -> None:
        pass_kernel_tick()
        (self.files / name).write_text(text)

    def read(self, name: str = "shop.conf") -> str:
        return (self.files / name).read_text()

    def start(self, parameters: str = "") -> str:
        """Return the configuration with which the resource starts."""
        with self.acting() as installer:
            installer.prepare_start(parameters)
        pass_kernel_tick()
        self._record.touch()
        return self.read()

    def stop(self) -> None:
        self._record.unlink(missing_ok=True)

    def fail(self) -> str:
        """Return the configuration with which it starts again."""
        self.stop()
        with self.acting() as installer:
            installer.fall_back()
        return self.start()

    def die(self) -> None:
        self.stop()
        self.is_online = False

    @property
    def warning(self) -> str:
        return " ".join(self.watch.remarks.risks)


def exchange(*nodes: Node) -> None:
    """Let the online ones of *nodes* read their files, and tell each other."""
    online = [node for node in nodes if node.is_online]
    for node in online * 3:
        peers = [peer for peer in online if peer is not node and peer.watch.snapshot]
        snapshots = {peer.name: _send(peer, node) for peer in peers}
        has_all_online = len(peers) == len(online) - 1

        node.watch.is_outdated = True
        with node.acting():
            has_all_nodes = has_all_online and len(online) == len(nodes)
            node.watch.poll(PeerView(snapshots, has_all_online, has_all_nodes))


def _send(sender: Node, receiver: Node) -> FilesSnapshot:
    for digest in list_followed_digests(sender.places):
        if sender.local.store.has(digest) and not receiver.local.store.has(digest):
            receiver.local.store.add(sender.local.store.read(digest))
    return decode(FilesSnapshot, json.loads(json.dumps(sender.watch.snapshot)))
