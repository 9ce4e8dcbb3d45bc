"""Copy objects between stores. Both ends of each request are here, and a transfer resumes."""

import os
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Final, TypedDict

from pcsx.errors import Failed
from pcsx.files.channel import Channel, ConnectionLost
from pcsx.files.peers import FilePeers
from pcsx.files.store import FileStore, MissingObject, read_chunks

GET: Final = "get"
PUT: Final = "put"
_ATTEMPTS: Final = 3
_RETRY_S: Final = 1.0
_PROGRESS_S: Final = 2.0

type Progress = Callable[[str], None]


def ignore_progress(_text: str) -> None:
    pass


class GetRequest(TypedDict):
    digest: str
    offset: int


class PutRequest(TypedDict):
    digest: str
    size: int


class _Size(TypedDict):
    size: int | None
    """None if the node lacks the object."""


class _Offset(TypedDict):
    offset: int | None
    """None if the node has the object."""


# Fetching from another node


def fetch(
    store: FileStore, peers: FilePeers, digest: str, progress: Progress = ignore_progress
) -> None:
    """Get an object from any online node, unless it is here. Raise `Failed` if none has it."""
    for attempt in range(_ATTEMPTS):
        if attempt:
            time.sleep(_RETRY_S)

        failures = []
        for node in peers.others:
            try:
                if store.has(digest) or _fetch_from(store, peers, node, digest, progress):
                    return
            except (ConnectionLost, MissingObject) as error:
                failures.append(error)

        if store.has(digest):
            return
        if not failures:
            raise MissingObject(f"no online node has the stored file {digest[:12]}")

    raise Failed(f"the stored file {digest[:12]} cannot be fetched, because {failures[0]}")


def _fetch_from(
    store: FileStore, peers: FilePeers, node: str, digest: str, progress: Progress
) -> bool:
    with store.receiving(digest) as incoming:
        if store.has(digest):  # another process has fetched it meanwhile
            return True

        with peers.request(node, GET, GetRequest(digest=digest, offset=incoming.offset)) as channel:
            size = channel.receive(_Size)["size"]
            if size is None:
                return False

            chunks = _with_progress(channel.receive_stream(), incoming.offset, size, progress)
            incoming.complete(size, chunks)
    return True


def download(peers: FilePeers, digest: str) -> bytes | None:
    """Return a small object from this node's store to a command; None if it is not there."""
    with peers.request(peers.me, GET, GetRequest(digest=digest, offset=0)) as channel:
        if channel.receive(_Size)["size"] is None:
            return None
        return b"".join(channel.receive_stream())


def serve_get(store: FileStore, channel: Channel, request: GetRequest) -> None:
    try:
        file = store.open(request["digest"])
    except MissingObject:
        channel.send(_Size(size=None))
        return

    with file:
        channel.send(_Size(size=file.seek(0, os.SEEK_END)))
        file.seek(request["offset"])
        channel.send_stream(read_chunks(file))


# Uploading from a command


def upload(
    peers: FilePeers,
    request: PutRequest,
    read: Callable[[], Iterable[bytes]],
    progress: Progress = ignore_progress,
) -> bool:
    """Put an object into this node's store, and return whether it was missing there.

    *read* returns all of its content.
    """
    with peers.request(peers.me, PUT, request) as channel:
        offset = channel.receive(_Offset)["offset"]
        if offset is None:
            return False

        chunks = _with_progress(_skip(read(), offset), offset, request["size"], progress)
        try:
            channel.send_stream(chunks)
        except ConnectionLost:
            channel.receive(_Offset)  # the node may have said why it has stopped reading
            raise
        channel.receive(_Offset)
    return True


def serve_put(store: FileStore, channel: Channel, request: PutRequest) -> None:
    digest = request["digest"]
    with store.receiving(digest) as incoming:
        store.mark_used([digest])
        if not store.has(digest):
            channel.send(_Offset(offset=incoming.offset))
            incoming.complete(request["size"], channel.receive_stream())
    channel.send(_Offset(offset=None))


def _skip(chunks: Iterable[bytes], count: int) -> Iterator[bytes]:
    for chunk in chunks:
        yield chunk[count:]
        count = max(0, count - len(chunk))


def _with_progress(
    chunks: Iterable[bytes], done: int, size: int, progress: Progress
) -> Iterator[bytes]:
    due_s = time.monotonic() + _PROGRESS_S
    for chunk in chunks:
        yield chunk

        done += len(chunk)
        if time.monotonic() >= due_s:
            progress(f"{done >> 20} of {size >> 20} MiB")
            due_s = time.monotonic() + _PROGRESS_S
