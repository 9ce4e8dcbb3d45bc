"""The non-blocking socket between the heartbeat process (*heart*) and main process (*brain*).

A large frame is split into pieces that fit a SOCK_SEQPACKET message. The small frames of one loop
iteration are combined into one piece. Frames that the kernel cannot accept yet are queued here, up
to a limit. Beyond it, whole frames are dropped and counted.
"""

import contextlib
import socket
import struct
from array import array
from collections import deque
from typing import Final

from pcsx.ring.codec import decode, encode
from pcsx.ring.config import MAX_LINKS
from pcsx.ring.transport.frames import PeerMessage, ToBrain, ToHeart, Transmit

BUFFER: Final = 4 << 20
"""Requested size of the kernel's buffer, in bytes."""
BACKLOG: Final = 8 << 20
"""The maximum bytes of frames that may be queued here."""
RESERVE: Final = 1 << 20
"""Bytes of the backlog reserved for frames that, unlike peer messages, are never retransmitted."""
FRAME_MAX: Final = 2 << 20
_PIECE: Final = 32 << 10
_LAST: Final = b"\x01"
"""The first byte of a piece is its kind. This one is a whole frame, or the end of a split one."""
_MORE: Final = b"\x02"
_BATCH: Final = b"\x03"
"""Several whole frames follow, each after its length."""
_LENGTH: Final = struct.Struct(">H")
_WITH_SOCKETS: Final = b"\x04"
"""One whole frame follows, and descriptors come with it."""
_DESCRIPTORS: Final = socket.CMSG_SPACE(MAX_LINKS * array("i").itemsize)
_CLOSED_AT_EXEC: Final = int(socket.MSG_CMSG_CLOEXEC)
_READS_MAX: Final = 64
_RETRANSMITTED: Final = (PeerMessage, Transmit)
"""Frames whose contents the sender retransmits if they are lost."""


def pair() -> tuple[socket.socket, socket.socket]:
    """Return the two ends, for heart and brain."""
    ends = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    for end in ends:
        _enlarge_buffer(end)
    return ends


def _enlarge_buffer(end: socket.socket) -> None:
    """Enlarge the kernel's buffer, as far as it allows."""
    force = 32  # SO_SNDBUFFORCE, which the socket module does not name
    try:
        end.setsockopt(socket.SOL_SOCKET, force, BUFFER)
    except OSError:
        with contextlib.suppress(OSError):
            end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER)


class FrameSocket:
    """One end of the socket, without blocking calls.

    Call `flush` when frames are queued (`has_backlog`) and the socket is writable.
    """

    def __init__(self, end: socket.socket, *, backlog: int = BACKLOG) -> None:
        end.setblocking(False)
        self._end = end
        self._backlog = backlog
        self._queued: deque[bytes] = deque()
        self._queued_bytes = 0
        self._batch: list[bytes] = []
        """Small frames that the next `flush` sends."""
        self._batch_space = _PIECE
        self._parts: list[bytes] = []
        self.descriptors: deque[list[int]] = deque()
        """The received descriptors of each `send_with`. The caller takes and closes them."""
        self.dropped = 0
        """Number of frames that did not fit."""
        self.closed = False
        """Whether the other side has closed, and all its frames were received."""

    def fileno(self) -> int:
        """Return the descriptor to wait on."""
        return self._end.fileno()

    @property
    def has_backlog(self) -> bool:
        """Return whether frames are queued, waiting for the socket to become writable."""
        return bool(self._queued)

    def send(self, frame: ToBrain | ToHeart) -> bool:
        """Send *frame*, now or soon; return False if it was dropped for lack of space."""
        fits = self.put(frame)
        self.flush()
        return fits

    def send_with(self, frame: ToBrain, descriptors: list[int]) -> bool:
        """Send the small *frame* with copies of *descriptors*; return False if not possible now."""
        data = encode(frame)
        assert len(data) <= _PIECE, "a long frame with descriptors"
        if self._queued:
            return False
        rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array("i", descriptors))]
        try:
            self._end.sendmsg([_WITH_SOCKETS + data], rights, socket.MSG_NOSIGNAL)
        except OSError:
            return False
        return True

    def put(self, frame: ToBrain | ToHeart) -> bool:
        """Queue *frame* for the next `flush`; return False if it was dropped."""
        data = encode(frame)
        limit = self._backlog - RESERVE if isinstance(frame, _RETRANSMITTED) else self._backlog
        # `_PIECE - _batch_space` is the size of the unfinished batch.
        if self._queued_bytes + _PIECE - self._batch_space + len(data) > limit:
            self.dropped += 1
            return False

        size = _LENGTH.size + len(data)
        if size > self._batch_space:
            self._finish_batch()
        if size <= _PIECE:
            self._batch.append(data)
            self._batch_space -= size
            return True

        # The frame is too large for one piece.
        pieces = [data[offset : offset + _PIECE] for offset in range(0, len(data), _PIECE)]
        for piece in pieces[:-1]:
            self._enqueue(_MORE + piece)
        self._enqueue(_LAST + pieces[-1])
        return True

    def _enqueue(self, piece: bytes) -> None:
        self._queued.append(piece)
        self._queued_bytes += len(piece) - 1  # without the byte for its kind

    def _finish_batch(self) -> None:
        """Combine the queued small frames into one piece."""
        batch = self._batch
        if len(batch) == 1:
            self._enqueue(_LAST + batch[0])
        elif batch:
            parts = [_BATCH]
            for data in batch:
                parts += (_LENGTH.pack(len(data)), data)
            self._enqueue(b"".join(parts))
        self._batch = []
        self._batch_space = _PIECE

    def flush(self) -> None:
        """Send the waiting pieces, as many as the kernel accepts."""
        if self._batch:
            self._finish_batch()
        while self._queued:
            try:
                self._end.send(self._queued[0], socket.MSG_NOSIGNAL)
            except BlockingIOError, InterruptedError:
                return
            except BrokenPipeError, ConnectionResetError:
                # The other side has closed, but its last frames may still wait to be read.
                self._queued.clear()
                break
            self._queued_bytes -= len(self._queued.popleft()) - 1
        self._queued_bytes = 0

    def receive(self) -> list[ToBrain | ToHeart]:
        """Return some or all of the frames that have arrived. Set `closed` at end of file."""
        frames: list[ToBrain | ToHeart] = []
        for _ in range(_READS_MAX):
            try:
                piece, rights, _, _ = self._end.recvmsg(_PIECE + 1, _DESCRIPTORS, _CLOSED_AT_EXEC)
            except BlockingIOError, InterruptedError:
                break
            except ConnectionResetError:
                continue  # the peer closed with unread data; its own frames can still be read
            if not piece:
                self.closed = True
                break

            if piece[:1] == _MORE:
                self._parts.append(piece[1:])
                assert len(self._parts) * _PIECE <= FRAME_MAX, "a frame without an end"
                continue
            if piece[:1] == _BATCH:
                frames += _decode_batch(piece)
                continue

            if piece[:1] == _WITH_SOCKETS:
                self.descriptors.append([fd for right in rights for fd in array("i", right[2])])
            data = piece[1:]
            if self._parts:
                data = b"".join((*self._parts, data))
                self._parts.clear()
            frames.append(decode(data))
        return frames

    def close(self) -> None:
        """Close the socket."""
        self._end.close()


def _decode_batch(piece: bytes) -> list[ToBrain | ToHeart]:
    """Return the frames in a combined *piece*."""
    frames: list[ToBrain | ToHeart] = []
    offset = 1
    while offset < len(piece):
        (size,) = _LENGTH.unpack_from(piece, offset)
        offset += _LENGTH.size
        frames.append(decode(piece[offset : offset + size]))
        offset += size
    return frames
