"""Run a BPF program first for each packet that leaves an interface.

Linux 6.6 added the hook tcx, which `tc` and network managers cannot clear. Older kernels have only
filters on the qdisc clsact. In both, the program outlives the process that has attached it, and the
programs of others stay as they are. Every function raises `OSError` if the kernel refuses.
"""

import errno
import os
import socket
import struct
from contextlib import suppress
from typing import Final, NamedTuple

from pcsx.system import bpf
from pcsx.system.interfaces import LOOPBACK_INDEX
from pcsx.system.netlink import (
    NLM_F_ACK,
    NLM_F_CREATE,
    NLM_F_DUMP,
    NLM_F_EXCL,
    decode_attributes,
    encode_attribute,
    request,
)

_TCX_EGRESS: Final = 47
_F_BEFORE: Final = 8

_RTM_NEWQDISC: Final = 36
_RTM_DELQDISC: Final = 37
_RTM_GETQDISC: Final = 38
_RTM_NEWTFILTER: Final = 44
_RTM_DELTFILTER: Final = 45
_RTM_GETTFILTER: Final = 46
_TCA_KIND: Final = 1
_TCA_OPTIONS: Final = 2
_TCA_CHAIN: Final = 11
_TCA_BPF_FD: Final = 6
_TCA_BPF_NAME: Final = 7
_TCA_BPF_FLAGS: Final = 8
_TCA_BPF_ID: Final = 11
_DIRECT_ACTION: Final = 1

_QDISC_HANDLE: Final = 0xFFFF0000
_QDISC_PARENT: Final = 0xFFFFFFF1
_INGRESS: Final = 0xFFFFFFF2
_EGRESS: Final = 0xFFFFFFF3
_FIRST_FOR_ALL_PROTOCOLS: Final = 1 << 16 | socket.htons(socket.ETH_P_ALL)
_HANDLE_BASE: Final = 0x70000000
"""Other programs use low handles, and replace whichever filter has theirs."""

_TCMSG: Final = struct.Struct("=4xiIII")
_WORD: Final = struct.Struct("=I")
_BPF: Final = encode_attribute(_TCA_KIND, b"bpf\0")
_CLSACT: Final = b"clsact\0"


class TcxHook:
    """The hook tcx, for the programs with this *name*."""

    def __init__(self, name: str) -> None:
        self._name = name

    def is_first(self, index: int, id: int) -> bool:
        """Return whether the program *id* runs first on the interface *index*."""
        return bpf.list_attached(index, _TCX_EGRESS)[:1] == [id]

    def attach(self, index: int, program: int) -> None:
        """Put *program* in front, and only then remove its predecessors of the same name."""
        earlier = bpf.list_attached(index, _TCX_EGRESS)
        attributes = struct.pack("<4I", index, program, _TCX_EGRESS, _F_BEFORE)
        bpf.call_bpf(bpf.BpfCommand.PROG_ATTACH, attributes)
        self._detach_among(index, earlier)

    def detach(self, index: int) -> None:
        """Remove the programs with this name."""
        self._detach_among(index, bpf.list_attached(index, _TCX_EGRESS))

    def _detach_among(self, index: int, ids: list[int]) -> None:
        for id in ids:
            with suppress(FileNotFoundError):  # its owner has just removed it
                program = bpf.open_program(id)
                try:
                    if bpf.identify_program(program)[1] == self._name:
                        attributes = struct.pack("<3I", index, program, _TCX_EGRESS)
                        bpf.call_bpf(bpf.BpfCommand.PROG_DETACH, attributes)
                finally:
                    os.close(program)


class _Filter(NamedTuple):
    """A tc filter. *name* and *program* are empty and 0 unless it is a BPF program."""

    handle: int
    name: bytes
    program: int
    chain: int


class ClsactHook:
    """The egress filters of the qdisc clsact, for the programs with this *name*."""

    def __init__(self, name: str) -> None:
        self._name = f"{name}\0".encode()
        self._name_with_qdisc = f"{name}+clsact\0".encode()
        """Tells the next process that the qdisc was created for this filter."""

    def is_first(self, index: int, id: int) -> bool:
        """Return whether the program *id* runs first on the interface *index*."""
        running = [filter for filter in _list_filters(index, _EGRESS) if filter.chain == 0]
        return bool(running) and running[0].program == id

    def attach(self, index: int, program: int) -> None:
        """Put *program* in front, and only then remove its predecessors of the same name."""
        is_new_qdisc = _create_qdisc(index)
        earlier = self._list_own(index)
        name = self._name_with_qdisc if is_new_qdisc or self._has_qdisc(earlier) else self._name

        # Among the BPF filters of one priority, the newest runs first.
        id, _ = bpf.identify_program(program)
        header = _TCMSG.pack(index, _HANDLE_BASE | id, _EGRESS, _FIRST_FOR_ALL_PROTOCOLS)
        options = (
            encode_attribute(_TCA_BPF_FD, _WORD.pack(program))
            + encode_attribute(_TCA_BPF_NAME, name)
            + encode_attribute(_TCA_BPF_FLAGS, _WORD.pack(_DIRECT_ACTION))
        )
        body = header + _BPF + encode_attribute(_TCA_OPTIONS, options)
        try:
            request(_RTM_NEWTFILTER, body, NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL)
        except OSError:
            if is_new_qdisc:
                _delete_unused_qdisc(index)
            raise

        _delete_filters(index, earlier)

    def detach(self, index: int) -> None:
        """Remove the programs with this name, and their qdisc unless somebody else uses it."""
        own = self._list_own(index)
        _delete_filters(index, own)
        if self._has_qdisc(own):
            _delete_unused_qdisc(index)

    def _list_own(self, index: int) -> list[_Filter]:
        names = (self._name, self._name_with_qdisc)
        return [filter for filter in _list_filters(index, _EGRESS) if filter.name in names]

    def _has_qdisc(self, filters: list[_Filter]) -> bool:
        return any(filter.name == self._name_with_qdisc for filter in filters)


type EgressHook = TcxHook | ClsactHook


def choose_egress_hook(name: str) -> EgressHook:
    """Return the hook that this kernel runs first. A program on tcx can skip all tc filters."""
    try:
        bpf.list_attached(LOOPBACK_INDEX, _TCX_EGRESS)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        return ClsactHook(name)
    return TcxHook(name)


def _create_qdisc(index: int) -> bool:
    """Give the interface the qdisc clsact, and return False if it had one already."""
    try:
        request(_RTM_NEWQDISC, _encode_qdisc(index), NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL)
    except FileExistsError:
        # The qdisc ingress has the same place, and would run our filter on incoming packets.
        if not _has_clsact(index):
            raise OSError(errno.EBUSY, "it has the qdisc ingress in place of clsact") from None
        return False
    return True


def _has_clsact(index: int) -> bool:
    for message in request(_RTM_GETQDISC, _TCMSG.pack(0, 0, 0, 0), NLM_F_DUMP):
        interface, _, parent, _ = _TCMSG.unpack_from(message)
        if (interface, parent) == (index, _QDISC_PARENT):
            return decode_attributes(message[_TCMSG.size :])[_TCA_KIND] == _CLSACT
    return False


def _delete_unused_qdisc(index: int) -> None:
    if not _list_filters(index, _EGRESS) and not _list_filters(index, _INGRESS):
        request(_RTM_DELQDISC, _encode_qdisc(index))


def _encode_qdisc(index: int) -> bytes:
    header = _TCMSG.pack(index, _QDISC_HANDLE, _QDISC_PARENT, 0)
    return header + encode_attribute(_TCA_KIND, _CLSACT)


def _list_filters(index: int, direction: int) -> list[_Filter]:
    """Return the filters of the interface, in the order in which they run."""
    filters = []
    for message in request(_RTM_GETTFILTER, _TCMSG.pack(index, 0, direction, 0), NLM_F_DUMP):
        _, handle, _, _ = _TCMSG.unpack_from(message)
        if not handle:  # the heading of a priority
            continue

        attributes = decode_attributes(message[_TCMSG.size :])
        is_bpf = attributes[_TCA_KIND] == b"bpf\0"
        options = decode_attributes(attributes.get(_TCA_OPTIONS, b"")) if is_bpf else {}
        (program,) = _WORD.unpack(options.get(_TCA_BPF_ID, bytes(4)))
        (chain,) = _WORD.unpack(attributes.get(_TCA_CHAIN, bytes(4)))
        filters.append(_Filter(handle, options.get(_TCA_BPF_NAME, b""), program, chain))
    return filters


def _delete_filters(index: int, filters: list[_Filter]) -> None:
    for filter in filters:
        header = _TCMSG.pack(index, filter.handle, _EGRESS, _FIRST_FOR_ALL_PROTOCOLS)
        request(_RTM_DELTFILTER, header + _BPF)
