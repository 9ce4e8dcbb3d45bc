"""A client of libcpg, by ctypes: says messages to a group and hears each of its own back.

`python3 cpg.py SECONDS SIZE WINDOW` prints a JSON list: how long it ran, then each latency, in
seconds. It stands alone, so that it runs in a namespace with nothing but Python and the library.

So that no sender is measured while another one is still loading or already ending, it prints an
empty line when it has joined and when it is done, and goes on at a line of its input.
"""

from __future__ import annotations

import ctypes
import json
import os
import sys
import time

OK = 1
AGAIN = 6
AGREED = 2
ALL = 2
ONE = 1
LIBRARY = "libcpg.so.4"


class Name(ctypes.Structure):
    """`struct cpg_name`."""

    _fields_ = (("length", ctypes.c_size_t), ("value", ctypes.c_char * 128))


class Piece(ctypes.Structure):
    """`struct iovec`."""

    _fields_ = (("base", ctypes.c_char_p), ("length", ctypes.c_size_t))


DELIVER = ctypes.CFUNCTYPE(
    None,
    ctypes.c_uint64,
    ctypes.POINTER(Name),
    ctypes.c_uint32,
    ctypes.c_uint32,
    ctypes.c_void_p,
    ctypes.c_size_t,
)
CHANGED = ctypes.CFUNCTYPE(
    None,
    ctypes.c_uint64,
    ctypes.POINTER(Name),
    ctypes.c_void_p,
    ctypes.c_size_t,
    ctypes.c_void_p,
    ctypes.c_size_t,
    ctypes.c_void_p,
    ctypes.c_size_t,
)


class Callbacks(ctypes.Structure):
    """`cpg_callbacks_t`."""

    _fields_ = (("deliver", DELIVER), ("changed", CHANGED))


def send_all(seconds: float, size: int, window: int) -> list[float]:
    """Say messages of *size* for *seconds*, *window* of them under way at a time."""
    library = ctypes.CDLL(LIBRARY)
    handle = ctypes.c_uint64()
    me = os.getpid()
    here = ctypes.c_uint32()
    sent_at: dict[int, float] = {}
    found: list[float] = []

    def deliver(_h: int, _n: object, node: int, pid: int, text: int, length: int) -> None:
        if pid == me and node == here.value:
            number = int(ctypes.string_at(text, min(length, 20)).split(b" ", 1)[0])
            found.append(time.perf_counter() - sent_at.pop(number))

    callbacks = Callbacks(DELIVER(deliver), CHANGED(lambda *_: None))
    _must(library.cpg_initialize(ctypes.byref(handle), ctypes.byref(callbacks)), "initialize")
    _must(library.cpg_local_get(handle, ctypes.byref(here)), "local_get")
    group = Name(5, b"bench")
    _must(library.cpg_join(handle, ctypes.byref(group)), "join")
    dispatch = library.cpg_dispatch
    multicast = library.cpg_mcast_joined
    _wait_for_the_others()
    began = time.monotonic()
    sent = 0
    while time.monotonic() - began < seconds or sent_at:
        while len(sent_at) < window and time.monotonic() - began < seconds:
            text = b"%d " % sent
            piece = Piece(text + bytes(size - len(text)), size)
            sent_at[sent] = time.perf_counter()
            ended = multicast(handle, AGREED, ctypes.byref(piece), 1)
            if ended == AGAIN:
                del sent_at[sent]
                break
            _must(ended, "mcast")
            sent += 1
        _must(dispatch(handle, ONE if sent_at else ALL), "dispatch")
    took = time.monotonic() - began
    _wait_for_the_others()
    library.cpg_finalize(handle)
    return [took, *found]


def _wait_for_the_others() -> None:
    print(flush=True)
    sys.stdin.readline()


def _must(ended: int, what: str) -> None:
    if ended != OK:
        raise SystemExit(f"cpg_{what}: {ended}")


if __name__ == "__main__":
    print(json.dumps(send_all(float(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]))))
