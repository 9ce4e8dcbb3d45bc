"""Plan and carry out the copying of a service's configuration files from one node to others.

The agent `ocf:pcsx:config-files` reads and writes them. Their content passes only through this
process, the daemon's socket and the ring, which is encrypted. It is never printed or stored.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple, TypeVar

from pcsx.agents.bundled.config_files import FileEffect, FileReading, FileWriting, SentVersion
from pcsx.client import Client
from pcsx.errors import Failed
from pcsx.protocol import RunAgent
from pcsx.readiness.drift import is_accepted
from pcsx.readiness.machine.config_sources import belongs_to_machine
from pcsx.replies import AgentReply
from pcsx.text.typed_json import decode

_AGENT: Final = "ocf:pcsx:config-files"
_TIMEOUT_S: Final = 60
_PART_CHARACTERS: Final = 100_000
"""The length of one parameter. The kernel allows 128 KiB for an environment variable."""
_LINKS_MAX: Final = 8

_Reply = TypeVar("_Reply")
AgentCaller = Callable[[RunAgent], AgentReply]


class PlannedCopy(NamedTuple):
    """Putting *version* on *node* will have this *effect*."""

    node: str
    effect: FileEffect
    version: SentVersion

    @property
    def path(self) -> str:
        return self.version["path"]

    def __repr__(self) -> str:
        return f"PlannedCopy({self.node}, {self.effect}, {self.path})"  # without the content


class PathLeftAlone(Exception):
    """A path must not be the same on all nodes. The text says why."""


def call_daemon(request: RunAgent) -> AgentReply:
    """Run an agent through the local daemon."""
    with Client(timeout_s=_TIMEOUT_S + 10) as client:
        return client.call(request)


class ConfigCopier:
    """Copies files from the node *source*. Its methods raise `Failed` for a file that fails."""

    def __init__(self, source: str, call: AgentCaller) -> None:
        self._source = source
        self._call = call
        self._readings: dict[str, FileReading] = {}

    def plan(self, node: str, path: str, accepted: Sequence[str]) -> list[PlannedCopy]:
        """Return what makes *path* on *node* the same as on the source. Nothing is changed.

        Raise `PathLeftAlone` if that involves a file that belongs to a machine, or matches one of
        the *accepted* patterns.
        """
        copies = []
        for reading in self._follow_links(path, accepted):
            version = reading["version"]
            writing = self._ask(FileWriting, node, version["path"], "preview", version)
            # A link to a directory may lead elsewhere on that node.
            _require_shared(writing["real_path"], accepted)
            if writing["effect"] != "none":
                copies.append(PlannedCopy(node, writing["effect"], version))
        return copies[::-1]  # a link's target first, so that the link never dangles

    def apply(self, copy: PlannedCopy, backup_directory: str) -> None:
        """Write a file, and keep what it replaces below *backup_directory* on its node."""
        self._ask(FileWriting, copy.node, copy.path, "write", copy.version, backup_directory)

    def reload_systemd(self, node: str) -> None:
        """Have systemd on *node* read its units again."""
        self._run(node, "systemd was not reloaded:", "reload-systemd")

    def _follow_links(self, path: str, accepted: Sequence[str]) -> Iterator[FileReading]:
        """Yield *path*, and if it is a link, what that leads to."""
        for _ in range(_LINKS_MAX):
            _require_shared(path, accepted)
            reading = self._read(path)
            _require_shared(reading["real_path"], accepted)
            yield reading

            # A masked or packaged unit is only a link, to something that each node has itself.
            path = reading["target"]
            if not path or belongs_to_machine(path):
                return
        raise Failed(f"on {self._source}, {path} is reached through too many symbolic links")

    def _read(self, path: str) -> FileReading:
        if path in self._readings:
            return self._readings[path]

        reading = self._ask(FileReading, self._source, path, "read", path, 0)
        content = base64.b64decode(reading["version"]["content"])
        while len(content) < reading["size"]:
            chunk = self._ask(FileReading, self._source, path, "read", path, len(content))
            if chunk["stamp"] != reading["stamp"] or not chunk["version"]["content"]:
                raise Failed(f"on {self._source}, {path} was changed while it was being read")
            content += base64.b64decode(chunk["version"]["content"])

        reading["version"]["content"] = base64.b64encode(content).decode()
        self._readings[path] = reading
        return reading

    def _ask(
        self, kind: type[_Reply], node: str, path: str, action: str, *arguments: object
    ) -> _Reply:
        output = self._run(node, path, action, *arguments)
        try:
            return decode(kind, json.loads(output))
        except ValueError:  # its message might quote the file
            raise Failed(f"the response of {node} about {path} is invalid") from None

    def _run(self, node: str, subject: str, action: str, *arguments: object) -> str:
        request = json.dumps(arguments)
        offsets = range(0, len(request), _PART_CHARACTERS)
        params = tuple(
            (f"part{number}", request[offset : offset + _PART_CHARACTERS])
            for number, offset in enumerate(offsets)
        )

        reply = self._call(
            RunAgent(_AGENT, action, "config-files", params, (), _TIMEOUT_S * 1000, node)
        )
        if reply["rc"] or reply["status"]:
            raise Failed(f"on {node}, {subject} {reply['reason'] or 'could not be handled'}")
        return reply["stdout"]


def _require_shared(path: str, accepted: Sequence[str]) -> None:
    if is_accepted(path, accepted):
        raise PathLeftAlone(f"{path} may differ between the nodes")
    if belongs_to_machine(path):
        raise PathLeftAlone(f"{path} belongs to the machine or its packages")
