"""Keep clients away from a migrated application, until its trial has passed.

It drops their packets, so they retry as during a restart. For other machines, the kernel's IPsec
policies do that, because a firewall's reload leaves them alone. They do not apply on loopback, so
nftables holds back a reverse proxy on this node.
"""

import fcntl
import ipaddress
import json
import os
import socket
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TypedDict

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove, write
from pcsx.services.volume.agent.encryption import TRUST_FILE
from pcsx.services.volume.settings import gate_file
from pcsx.system import nftables
from pcsx.system.nftables import Chain, FilterTable
from pcsx.system.programs import run_program


class _Closure(TypedDict):
    migration: int
    entries: list[str]


def list_policies(entries: Sequence[str]) -> Iterator[tuple[list[str], str]]:
    """Yield the selector and the action for each policy of the parameter `gate`."""
    for entry in entries:
        direction, _, target = entry.partition(":")
        protocol, is_port, port = target.partition("/")
        if is_port:
            for address in ("0.0.0.0/0", "::/0"):
                yield ["dst", address, "proto", protocol, "dport", port, "dir", direction], "block"
        else:
            yield ["dst", target, "dir", direction], "block"

        # The health check must pass. Only for IPv4 is the loopback interface exempt anyway.
        if is_port or ":" in target:
            own = "::1" if is_port else target
            yield ["src", own, "dst", own, "dir", direction], "allow"


def _list_local_rules(entries: Sequence[str], address_bytes: int) -> Iterator[bytes]:
    """Yield the conditions for the packets that this node sends to the same *entries*."""
    for target in dict.fromkeys(entry.partition(":")[2] for entry in entries):
        protocol, is_port, port = target.partition("/")
        if is_port:
            number = socket.IPPROTO_UDP if protocol == "udp" else socket.IPPROTO_TCP
            yield nftables.match_local_destination() + nftables.match_port(number, int(port))
        elif len(address := ipaddress.ip_address(target).packed) == address_bytes:
            yield nftables.match_address(address)


def hold_back_local_users(table: str, entries: Sequence[str], uid: int) -> None:
    """Let only root and *uid* pass, as which the health checks and the program itself run."""
    is_client = nftables.match_other_user(0) + nftables.match_other_user(uid)
    for address_bytes in nftables.ADDRESS_SIZES:
        rules = [is_client + rule for rule in _list_local_rules(entries, address_bytes)]

        # A container engine would change the destination first.
        chain = Chain("output", nftables.OUTPUT, rules, nftables.BEFORE_NAT)
        FilterTable(table, address_bytes).replace([chain])


class ClientGate:
    """That of the application on the *volume*, on this node."""

    def __init__(self, volume: str) -> None:
        self._file = gate_file(volume)
        self._table = f"pcsx-gate-{volume}"

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Without this, a start could close it for a copy that has just been given up."""
        with open(f"{self._file}.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield

    @property
    def migration(self) -> int:
        """The migration after which it was closed; 0 if it is open."""
        return self._read()["migration"]

    def _read(self) -> _Closure:
        closure: _Closure = json.loads(read(self._file) or '{"migration": 0, "entries": []}')
        return closure

    def close(self, migration: int, entries: Sequence[str], uid: int) -> None:
        """Raise `ActionFailed` or `OSError` unless all *entries* are blocked, except for *uid*."""
        # Its clients come another way, such as a queue or a Unix socket.
        if not entries:
            raise ActionFailed("clients cannot be held back without an ip or a port")

        self.open()
        write(self._file, json.dumps(_Closure(migration=migration, entries=list(entries))))

        for selector, action in list_policies(entries):
            priority = "1" if action == "allow" else "2"
            words = ("update", *selector, "action", action, "priority", priority)
            result = run_program(["ip", "xfrm", "policy", *words])
            if result.returncode:
                raise ActionFailed(f"clients cannot be held back ({result.stderr.strip()})")

        try:
            hold_back_local_users(self._table, entries, uid)
        except OSError:
            if not os.path.exists(TRUST_FILE):
                raise

    def open(self) -> None:
        if not os.path.exists(self._file):
            return

        # One that is missing has never been added.
        for selector, _ in list_policies(self._read()["entries"]):
            run_program(["ip", "xfrm", "policy", "delete", *selector])
        nftables.delete_tables(self._table)
        remove(self._file)
