"""Keep clients on other machines away from a migrated application, until its trial has passed.

It drops their packets, so they retry as during a restart. The kernel's IPsec policies do that,
because volumes need those anyway, and a firewall's reload leaves them alone.
"""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TypedDict

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove, write
from pcsx.services.volume.settings import run_directory
from pcsx.system.programs import run_program


class _Closure(TypedDict):
    migration: int
    entries: list[str]


def list_policies(entries: Sequence[str]) -> Iterator[tuple[list[str], str]]:
    """Yield the selector and the action for each policy of the parameter `gate`."""
    for entry in entries:
        direction, _, target = entry.partition(":")
        protocol, is_port, port = target.partition("/")
        for address in ("0.0.0.0/0", "::/0") if is_port else (target,):
            ports = ["proto", protocol, "dport", port] if is_port else []
            yield ["dst", address, *ports, "dir", direction], "block"

        # The health check must pass. Only for IPv4 is the loopback interface exempt anyway.
        if is_port or ":" in target:
            own = "::1" if is_port else target
            yield ["src", own, "dst", own, "dir", direction], "allow"


class ClientGate:
    """That of the application on the *volume*, on this node."""

    def __init__(self, volume: str) -> None:
        self._file = f"{run_directory(volume)}/gate"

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

    def close(self, migration: int, entries: Sequence[str]) -> None:
        """Raise `ActionFailed` or `OSError` unless all *entries* are blocked."""
        self.open()
        write(self._file, json.dumps(_Closure(migration=migration, entries=list(entries))))

        for selector, action in list_policies(entries):
            priority = "1" if action == "allow" else "2"
            words = ("update", *selector, "action", action, "priority", priority)
            result = run_program(["ip", "xfrm", "policy", *words])
            if result.returncode:
                raise ActionFailed(f"clients cannot be held back ({result.stderr.strip()})")

    def open(self) -> None:
        if not os.path.exists(self._file):
            return

        # One that is missing has never been added.
        for selector, _ in list_policies(self._read()["entries"]):
            run_program(["ip", "xfrm", "policy", "delete", *selector])
        remove(self._file)
