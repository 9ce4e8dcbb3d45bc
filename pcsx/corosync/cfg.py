"""The server side of Corosync's libcfg: node addresses, link status, and kill or shutdown requests.

Message ids and layouts are those of Corosync's `ipc_cfg.h`. A *tracker* is a connection that has
asked to be consulted before a shutdown, which it can veto.
"""

import ipaddress
import struct
from enum import IntEnum
from typing import Final

from pcsx.corosync.facts import ClusterFacts, NodeFact
from pcsx.corosync.processes import ProcessGroups
from pcsx.corosync.service import (
    CallDaemon,
    CorosyncService,
    SendEvent,
    SendResponse,
    ServiceEffect,
)
from pcsx.corosync.wire import (
    REQUEST_HEADER_SIZE,
    RESPONSE_HEADER_SIZE,
    CsError,
    pack_aligned,
    pack_response,
    read_number,
)

MTU: Final = 1400
"""Largest payload of a packet on common networks, in bytes."""
_LINKS_MAX: Final = 8
_LINK_STATUS: Final = struct.Struct("<BBBxI256s256s")
_NODE_STATUS: Final = struct.Struct("<IIBBBB4x")
_AF_INET: Final = 2
_AF_INET6: Final = 10
_SHUTDOWN_REQUEST: Final = 0
_SHUTDOWN_IMMEDIATE: Final = 2
_SHUTDOWN_APPROVED: Final = 1
_KILL_REASON_LENGTH_AT: Final = 24
_KILL_REASON_AT: Final = 26
_ERROR_RESPONSE_SIZE: Final = 32


class _Request(IntEnum):
    """Corosync's `req_lib_cfg_types`."""

    RINGREENABLE = 1
    KILLNODE = 2
    TRYSHUTDOWN = 3
    REPLYTOSHUTDOWN = 4
    GET_NODE_ADDRS = 5
    LOCAL_GET = 6
    RELOAD_CONFIG = 7
    REOPEN_LOG_FILES = 8
    NODESTATUSGET = 9
    TRACKSTART = 10
    TRACKSTOP = 11


class _Response(IntEnum):
    """Corosync's `res_lib_cfg_types`."""

    RINGREENABLE = 1
    STATETRACKSTART = 2
    STATETRACKSTOP = 3
    KILLNODE = 8
    TRYSHUTDOWN = 9
    TESTSHUTDOWN = 10
    GET_NODE_ADDRS = 11
    LOCAL_GET = 12
    REPLYTOSHUTDOWN = 13
    RELOAD_CONFIG = 14
    REOPEN_LOG_FILES = 15
    NODESTATUSGET = 16


class CfgService(CorosyncService):
    """Handles the requests of libcfg's clients."""

    def __init__(self, me: int, groups: ProcessGroups) -> None:
        self.facts = ClusterFacts(me)
        self._groups = groups
        self._trackers: set[int] = set()
        self._pending_shutdown: tuple[int, set[int]] | None = None
        """The connection that asked for a shutdown, and the trackers that have not answered."""

    def closed(self, connection: int) -> list[ServiceEffect]:
        """Remove a connection; a shutdown no longer waits for its answer."""
        self._trackers.discard(connection)
        if self._pending_shutdown is not None and connection in self._pending_shutdown[1]:
            return self._approve_shutdown(connection)
        return []

    def request(self, connection: int, message: bytes) -> list[ServiceEffect]:
        """Handle a request of libcfg."""

        def reply(
            id: int, error: int = CsError.OK, body: bytes = b"", size: int = 0
        ) -> SendResponse:
            return SendResponse(connection, pack_response(id, error, body, size=size))

        match read_number(message, 0, "i"):
            case _Request.RINGREENABLE:
                return [reply(_Response.RINGREENABLE, CsError.UNSUPPORTED)]
            case _Request.KILLNODE:
                target = read_number(message, REQUEST_HEADER_SIZE)
                if target not in self.facts.members:
                    return [reply(_Response.KILLNODE, CsError.UNKNOWN)]
                length = min(read_number(message, _KILL_REASON_LENGTH_AT, "H"), 255)
                reason = (
                    message[_KILL_REASON_AT : _KILL_REASON_AT + length]
                    .partition(b"\0")[0]
                    .decode(errors="replace")
                )
                return [*self._groups.kill(target, reason), reply(_Response.KILLNODE)]
            case _Request.TRYSHUTDOWN:
                return self._request_shutdown(
                    connection,
                    read_number(message, REQUEST_HEADER_SIZE),
                    reply(_Response.TRYSHUTDOWN),
                    reply(_Response.TRYSHUTDOWN, CsError.EXISTS),
                )
            case _Request.REPLYTOSHUTDOWN:
                if self._pending_shutdown is None or connection not in self._pending_shutdown[1]:
                    return [reply(_Response.REPLYTOSHUTDOWN, CsError.ACCESS)]
                if read_number(message, REQUEST_HEADER_SIZE) == _SHUTDOWN_APPROVED:
                    return [reply(_Response.REPLYTOSHUTDOWN), *self._approve_shutdown(connection)]
                requester = self._pending_shutdown[0]
                self._pending_shutdown = None
                return [
                    reply(_Response.REPLYTOSHUTDOWN),
                    SendResponse(requester, pack_response(_Response.TRYSHUTDOWN, CsError.BUSY)),
                ]
            case _Request.GET_NODE_ADDRS:
                node = self.facts.node(read_number(message, REQUEST_HEADER_SIZE))
                if node is None:
                    return [
                        reply(_Response.GET_NODE_ADDRS, CsError.UNKNOWN, size=_ERROR_RESPONSE_SIZE)
                    ]
                return [reply(_Response.GET_NODE_ADDRS, body=_pack_addresses(node))]
            case _Request.LOCAL_GET:
                return [reply(_Response.LOCAL_GET, body=pack_aligned(self.facts.me))]
            case _Request.RELOAD_CONFIG:
                return [reply(_Response.RELOAD_CONFIG)]
            case _Request.REOPEN_LOG_FILES:
                return [reply(_Response.REOPEN_LOG_FILES)]
            case _Request.NODESTATUSGET:
                node = self.facts.node(read_number(message, REQUEST_HEADER_SIZE))
                if node is None:
                    return [
                        reply(_Response.NODESTATUSGET, CsError.FAILED, size=_ERROR_RESPONSE_SIZE)
                    ]
                return [reply(_Response.NODESTATUSGET, body=self._pack_link_status(node))]
            case _Request.TRACKSTART:
                self._trackers.add(connection)
                return [reply(_Response.STATETRACKSTART)]
            case _Request.TRACKSTOP:
                self._trackers.discard(connection)
                return [reply(_Response.STATETRACKSTOP)]
            case id:
                return [reply(id, CsError.UNSUPPORTED)]

    def _request_shutdown(
        self, connection: int, flags: int, accepted: SendResponse, in_progress: SendResponse
    ) -> list[ServiceEffect]:
        if flags == _SHUTDOWN_IMMEDIATE:
            return [accepted, CallDaemon("leave")]
        if self._pending_shutdown is not None:
            return [in_progress]
        undecided = self._trackers - {connection} if flags == _SHUTDOWN_REQUEST else set[int]()
        if not undecided:
            return [accepted, CallDaemon("stop")]
        self._pending_shutdown = connection, undecided
        event = pack_response(_Response.TESTSHUTDOWN, body=pack_aligned(flags))
        return [SendEvent(tracker, event) for tracker in sorted(undecided)]

    def _approve_shutdown(self, connection: int) -> list[ServiceEffect]:
        assert self._pending_shutdown is not None
        requester, undecided = self._pending_shutdown
        undecided.discard(connection)
        if undecided:
            return []
        self._pending_shutdown = None
        return [SendResponse(requester, pack_response(_Response.TRYSHUTDOWN)), CallDaemon("stop")]

    def _pack_link_status(self, node: NodeFact) -> bytes:
        """Return the state of each link from this node to *node*."""
        local_node = self.facts.node(0)
        local_addresses = local_node.addresses if local_node is not None else ()
        is_reachable = node.id in self.facts.members
        header = _NODE_STATUS.pack(1, node.id, is_reachable, 0, 0, 0)
        links = [
            _LINK_STATUS.pack(1, is_reachable, 0, MTU, local.encode(), remote.encode())
            for local, remote in zip(local_addresses, node.addresses, strict=False)
        ]
        return (
            header
            + b"".join(links[:_LINKS_MAX])
            + _LINK_STATUS.pack(0, 0, 0, 0, b"", b"") * (_LINKS_MAX - len(links))
        )


def _pack_addresses(node: NodeFact) -> bytes:
    packed = [ipaddress.ip_address(address).packed for address in node.addresses]
    family = _AF_INET if all(len(address) == 4 for address in packed) else _AF_INET6
    body = struct.pack("<II", family, len(packed))
    return body + b"".join(address.ljust(16, b"\0") for address in packed)


# The size of `res_lib_cfg_nodestatusget_v1`.
assert RESPONSE_HEADER_SIZE + _NODE_STATUS.size + _LINKS_MAX * _LINK_STATUS.size == 4200
