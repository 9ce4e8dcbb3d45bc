"""Call bpf(2): create maps, load programs, pin them, and attach them to cgroups.

Every function raises `OSError` if the kernel refuses. The descriptors are closed on exec. The
structures are those of `union bpf_attr` in `linux/bpf.h`, on a little-endian machine.
"""

import ctypes
import errno
import mmap
import os
import struct
from collections.abc import Iterable
from enum import IntEnum
from typing import Final

FILE_SYSTEM: Final = "/sys/fs/bpf"
"""Where objects are pinned. Each mount of it is separate, and its names cannot contain dots."""

_SYSCALL_NUMBERS: Final = {"x86_64": 321, "aarch64": 280}
_ATTRIBUTES_BYTES: Final = 144
_LIBC: Final = ctypes.CDLL(None, use_errno=True)

_MAP_TYPE_ARRAY: Final = 2
_F_MMAPABLE: Final = 1 << 10
_F_ALLOW_MULTI: Final = 2
_CGROUP_INET_EGRESS: Final = 1
_CGROUP_PROGRAMS_MAX: Final = 64
_PSEUDO_MAP_VALUE: Final = 2
_MOUNT_FLAGS: Final = 2 | 4 | 8
"""MS_NOSUID, MS_NODEV and MS_NOEXEC."""

KTIME_GET_BOOT_NS: Final = 125
"""The number of the helper function that returns CLOCK_BOOTTIME in register 0."""


class BpfCommand(IntEnum):
    """The first argument of bpf(2)."""

    MAP_CREATE = 0
    PROG_LOAD = 5
    OBJ_PIN = 6
    OBJ_GET = 7
    PROG_ATTACH = 8
    PROG_DETACH = 9
    PROG_GET_FD_BY_ID = 13
    OBJ_GET_INFO_BY_FD = 15
    PROG_QUERY = 16


class ProgramType(IntEnum):
    """Where a program can be attached."""

    SCHED_CLS = 3
    CGROUP_SKB = 8


class Opcode(IntEnum):
    """The first byte of an instruction. All of these work on 64 bits."""

    LOAD_CONSTANT = 0x18
    LOAD = 0x79
    """target = *(source + offset)"""
    SET = 0xB7
    """target = value"""
    SKIP_IF_NOT_BELOW = 0x3D
    """Skip *offset* instructions if target >= source, without sign."""
    SKIP_IF_EQUALS_VALUE = 0x15
    CALL = 0x85
    EXIT = 0x95


def encode_instruction(
    code: int, *, target: int = 0, source: int = 0, offset: int = 0, value: int = 0
) -> bytes:
    """Return one instruction. *target* and *source* are the numbers of registers."""
    return struct.pack("<BBhi", code, source << 4 | target, offset, value)


def encode_load_word(target: int, array: int) -> bytes:
    """Return the three instructions that read the first word of *array* into register *target*."""
    return (
        encode_instruction(
            Opcode.LOAD_CONSTANT, target=target, source=_PSEUDO_MAP_VALUE, value=array
        )
        + encode_instruction(0)
        + encode_instruction(Opcode.LOAD, target=target, source=target)
    )


def call_bpf(command: int, attributes: bytes) -> tuple[int, bytes]:
    """Return the result of the system call, and the attributes as the kernel has left them."""
    number = _SYSCALL_NUMBERS.get(os.uname().machine)
    # A 32-bit program on a 64-bit kernel would make a different system call with that number.
    if number is None or ctypes.sizeof(ctypes.c_void_p) != 8:
        raise OSError(errno.ENOSYS, os.strerror(errno.ENOSYS))

    buffer = ctypes.create_string_buffer(attributes, _ATTRIBUTES_BYTES)
    result = _LIBC.syscall(
        ctypes.c_long(number), ctypes.c_long(command), buffer, ctypes.c_long(_ATTRIBUTES_BYTES)
    )
    if result < 0:
        raise _last_error()
    return result, buffer.raw


def _last_error() -> OSError:
    number = ctypes.get_errno()
    return OSError(number, os.strerror(number))


# --- maps and programs ---


def create_array(name: str, words: int) -> int:
    """Return the descriptor of a new map with one element: *words* zeros of 64 bits each."""
    attributes = struct.pack(
        "<7I16s", _MAP_TYPE_ARRAY, 4, 8 * words, 1, _F_MMAPABLE, 0, 0, name.encode()
    )
    return call_bpf(BpfCommand.MAP_CREATE, attributes)[0]


def map_words(array: int) -> memoryview:
    """Return the words of *array* in shared memory. Programs see each store whole, and at once."""
    return memoryview(mmap.mmap(array, mmap.PAGESIZE, trackfd=False)).cast("Q")


def load_program(type_: ProgramType, name: str, instructions: Iterable[bytes]) -> int:
    """Return the descriptor of a new program. It keeps the maps that it uses alive."""
    code = b"".join(instructions)
    code_buffer = ctypes.create_string_buffer(code)
    licence = ctypes.create_string_buffer(b"Apache-2.0")

    attributes = struct.pack(
        "<IIQQ24x16s",
        type_,
        len(code) // 8,
        ctypes.addressof(code_buffer),
        ctypes.addressof(licence),
        name.encode(),
    )
    return call_bpf(BpfCommand.PROG_LOAD, attributes)[0]


def open_program(id: int) -> int:
    """Return a descriptor of the program that has this *id*."""
    return call_bpf(BpfCommand.PROG_GET_FD_BY_ID, struct.pack("<I", id))[0]


def identify_program(program: int) -> tuple[int, str]:
    """Return the id and the name of *program*."""
    info = ctypes.create_string_buffer(80)
    attributes = struct.pack("<IIQ", program, len(info), ctypes.addressof(info))
    call_bpf(BpfCommand.OBJ_GET_INFO_BY_FD, attributes)

    id, name = struct.unpack("<4xI56x16s", info.raw)
    return id, name.rstrip(b"\0").decode()


# --- pinned objects ---


def mount_file_system(path: str) -> None:
    """Mount a new, empty file system for pinned objects, which only root can enter."""
    flags = ctypes.c_ulong(_MOUNT_FLAGS)
    if _LIBC.mount(b"bpf", os.fsencode(path), b"bpf", flags, b"mode=700"):
        raise _last_error()


def pin(descriptor: int, path: str | os.PathLike[str]) -> None:
    """Keep a map or a program alive until the new file *path* is removed."""
    name = ctypes.create_string_buffer(os.fsencode(path))
    call_bpf(BpfCommand.OBJ_PIN, struct.pack("<QI", ctypes.addressof(name), descriptor))


def open_pinned(path: str | os.PathLike[str]) -> int:
    """Return a descriptor of the map or program at *path*."""
    name = ctypes.create_string_buffer(os.fsencode(path))
    return call_bpf(BpfCommand.OBJ_GET, struct.pack("<Q", ctypes.addressof(name)))[0]


# --- cgroups ---


def attach_egress(cgroup: int, program: int) -> None:
    """Run *program* for each IP packet of the sockets that were created in or below *cgroup*.

    No program of a cgroup further down can override it. It stays until the last of those sockets is
    gone, even if the cgroup is removed.
    """
    attributes = struct.pack("<4I", cgroup, program, _CGROUP_INET_EGRESS, _F_ALLOW_MULTI)
    call_bpf(BpfCommand.PROG_ATTACH, attributes)


def detach_egress(cgroup: int, program: int) -> None:
    """Undo `attach_egress`."""
    call_bpf(BpfCommand.PROG_DETACH, struct.pack("<3I", cgroup, program, _CGROUP_INET_EGRESS))


def list_egress_programs(cgroup: int) -> list[int]:
    """Return the ids of the programs that are attached to *cgroup* itself."""
    ids = (ctypes.c_uint32 * _CGROUP_PROGRAMS_MAX)()
    attributes = struct.pack(
        "<4IQI", cgroup, _CGROUP_INET_EGRESS, 0, 0, ctypes.addressof(ids), len(ids)
    )
    _, answer = call_bpf(BpfCommand.PROG_QUERY, attributes)

    (count,) = struct.unpack_from("<I", answer, 24)
    return list(ids)[:count]
