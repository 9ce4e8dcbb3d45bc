"""A program that uses Debian's own libcpg: joins a group, sends, and prints what it is told.

`python cpg_client.py GROUP COUNT SECONDS`: a line of JSON for each message and membership change.
"""

import ctypes
import json
import os
import select
import sys
import time
from ctypes import (
    CFUNCTYPE,
    POINTER,
    Structure,
    c_char,
    c_int,
    c_size_t,
    c_uint32,
    c_uint64,
    c_void_p,
)


class Name(Structure):
    _fields_ = (("length", c_uint32), ("value", c_char * 128))


class Address(Structure):
    _fields_ = (("node", c_uint32), ("pid", c_uint32), ("reason", c_uint32))


class Ring(Structure):
    _fields_ = (("node", c_uint32), ("seq", c_uint64))


DELIVER = CFUNCTYPE(None, c_uint64, POINTER(Name), c_uint32, c_uint32, c_void_p, c_size_t)
CHANGE = CFUNCTYPE(
    None,
    c_uint64,
    POINTER(Name),
    POINTER(Address),
    c_size_t,
    POINTER(Address),
    c_size_t,
    POINTER(Address),
    c_size_t,
)


class Callbacks(Structure):
    _fields_ = (("deliver", DELIVER), ("change", CHANGE))


def report(**fields):
    print(json.dumps(fields), flush=True)


def deliver(_handle, _group, node, pid, data, size):
    text = ctypes.string_at(data, size)
    report(message=text.decode() if size < 100 else size, node=node, pid=pid)


def change(_handle, _group, members, count, left, left_count, joined, joined_count):
    def people(listed, size):
        return sorted([listed[i].node, listed[i].pid] for i in range(size))

    reasons = {
        each[i].reason for each, n in ((left, left_count), (joined, joined_count)) for i in range(n)
    }
    report(
        members=people(members, count),
        left=people(left, left_count),
        joined=people(joined, joined_count),
        reasons=sorted(reasons),
    )


def main():
    group = sys.argv[1].encode()
    count = int(sys.argv[2])
    seconds = float(sys.argv[3])
    size = int(sys.argv[4]) if len(sys.argv) > 4 else 0
    cpg = ctypes.CDLL("libcpg.so.4")
    callbacks = Callbacks(DELIVER(deliver), CHANGE(change))
    handle = c_uint64()
    for _ in range(50):
        result = cpg.cpg_initialize(ctypes.byref(handle), ctypes.byref(callbacks))
        if result != 6:
            break
        time.sleep(0.1)
    assert result == 1, result
    name = Name(len(group), group)
    assert cpg.cpg_join(handle, ctypes.byref(name)) == 1
    descriptor = c_int()
    assert cpg.cpg_fd_get(handle, ctypes.byref(descriptor)) == 1
    until = time.monotonic() + seconds
    sent = 0
    while time.monotonic() < until:
        if sent < count:
            text = f"{os.getpid()}:{sent}".encode().ljust(size, b".")
            vector = (c_void_p * 2)(ctypes.cast(ctypes.c_char_p(text), c_void_p), len(text))
            result = cpg.cpg_mcast_joined(handle, 2, ctypes.byref(vector), 1)
            sent += result == 1
        while select.select([descriptor.value], [], [], 0 if sent < count else 0.1)[0]:
            assert cpg.cpg_dispatch(handle, 1) == 1
            if sent < count:
                break
    assert cpg.cpg_leave(handle, ctypes.byref(name)) == 1
    time.sleep(0.3)
    cpg.cpg_dispatch(handle, 2)


main()
