"""Print configured ids by kind, for the completion scripts of bash, zsh and fish.

This must start fast, so it never imports click, lxml or the scheduler: measure changes with `python
-X importtime`. It parses the CIB from the file or the daemon with expat, and prints nothing if that
fails.
"""

import os
import sys
from collections.abc import Iterator, Sequence
from typing import Final
from xml.parsers import expat
lazy import json
lazy import socket
lazy import struct

from pcsx.cib.elements import WORDS

_FILE_VARIABLE: Final = "CIB_file"
"""The same variable as in `shadows`, which would take too long to import."""


def main(words: Sequence[str]) -> int:
    """Print the ids of the kinds in *words*, which may begin with `-f FILE`."""
    rest = list(words)
    file = os.environ.get(_FILE_VARIABLE, "")
    while rest[:1] == ["-f"]:
        file = rest[1] if len(rest) > 1 else ""
        rest = rest[2:]
    kinds = set(rest)
    try:
        document = _read_file(file) if file else _read_from_daemon()
        ids = list(dict.fromkeys(_parse_ids(document, kinds)))
    except OSError, ValueError, expat.ExpatError:
        return 0
    sys.stdout.write("".join(f"{id}\n" for id in ids))
    return 0


def _read_file(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read(80 << 20)


def _read_from_daemon() -> bytes:
    """Return the configuration from the local daemon, with a timeout of 1 s."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(1.0)
        connection.connect(os.environ.get("PCSX_SOCKET") or "/run/pcsx/pcsx.sock")
        request = json.dumps({"id": 1, "do": "cib", "bare": True}).encode()
        connection.sendall(struct.pack(">I", len(request)) + request)

        stream = connection.makefile("rb")
        while True:
            (length,) = struct.unpack(">I", stream.read(4).rjust(4, b"\0"))
            if not length:
                return b""
            response = json.loads(stream.read(length))
            if "error" in response:
                return b""
            if "ok" in response:
                return str(response["ok"]["cib"]).encode()


def _parse_ids(document: bytes, kinds: set[str]) -> Iterator[str]:
    ids: list[str] = []
    depth_of_status = 0

    def begin(tag: str, attributes: dict[str, str]) -> None:
        nonlocal depth_of_status
        if tag == "status" or depth_of_status:
            depth_of_status += 1
            return
        kind = WORDS.get(tag, "")
        if kind == "primitive" and attributes.get("class") == "stonith":
            kind = "device"
        if kind in kinds:
            id = attributes.get("uname") if kind == "node" else attributes.get("id")
            ids.append(id or "")

    def end(tag: str) -> None:
        nonlocal depth_of_status
        depth_of_status = max(depth_of_status - 1, 0)

    def reject_entity(*_: object) -> None:
        raise ValueError("XML entities are not allowed")

    parser = expat.ParserCreate()
    parser.StartElementHandler = begin
    parser.EndElementHandler = end
    parser.EntityDeclHandler = reject_entity
    parser.Parse(document, True)
    yield from (id for id in ids if id and not any(letter.isspace() for letter in id))
