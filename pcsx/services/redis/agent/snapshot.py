"""Save the server's snapshot, read its position, and turn it into an AOF without `CONFIG`."""

import contextlib
import os
import re
import time

from pcsx.system.polling import wait_until

from .client import LocalClient, NoAnswer, Rejected
from .process import ServerProcess


def saves_at_shutdown(client: LocalClient) -> bool:
    """Return whether the running server would save a snapshot when it is told to exit."""
    settings = client.settings | client.running_settings("save", "shutdown-on-sigterm")
    options = " ".join(settings.get("shutdown-on-sigterm", ())).lower().split()
    return settings.get("save") != [""] and "nosave" not in options


def save_snapshot(client: LocalClient, seconds: float) -> bool:
    """Return whether a snapshot of the present data was saved within *seconds*."""

    def is_idle() -> bool:
        with contextlib.suppress(NoAnswer):
            info = client.info()
            return info["rdb_bgsave_in_progress"] == info["aof_rewrite_in_progress"] == "0"
        return False

    if not wait_until(is_idle, seconds / 2):
        return False
    for command in ("BGSAVE", "SAVE"):  # a hardened server may lack either
        with contextlib.suppress(Rejected):
            with contextlib.suppress(NoAnswer):  # it is busy saving
                client.call(command)
            return (
                wait_until(is_idle, seconds / 2) and client.info()["rdb_last_bgsave_status"] == "ok"
            )
    return False


def read_position(server: ServerProcess) -> tuple[str, int]:
    """Return the replication ID and offset in the snapshot's header; empty and 0 without them."""
    with open(server.snapshot, "rb") as file:
        header = file.read(512)
    replid = re.search(rb"\xfa\x07repl-id\x28([0-9a-f]{40})", header)
    # A number is stored in one, two or four bytes, or else as its length and its digits.
    offset = re.search(rb"\xfa\x0brepl-offset(?:\xc0(.)|\xc1(..)|\xc2(....)|.(\d+))", header, re.S)
    if not offset:
        return "", 0
    binary = offset[1] or offset[2] or offset[3]
    number = int.from_bytes(binary, "little") if binary else int(offset[4])
    return replid[1].decode() if replid else "", number


def copy_to_aof(server: ServerProcess, seconds: float) -> None:
    """Make the snapshot the AOF of the stopped server; raise `OSError` if that takes *seconds*.

    An AOF may begin with a snapshot. Redis 7 moves such a single file into its AOF directory.
    """
    partial = f"{server.aof}.partial"
    deadline_s = time.monotonic() + seconds
    try:
        with open(server.snapshot, "rb") as source, open(partial, "wb") as target:
            os.chmod(partial, 0o660)
            while block := source.read(16 << 20):
                target.write(block)
                target.flush()
                os.fsync(target.fileno())
                if time.monotonic() > deadline_s:
                    raise TimeoutError

        # Redis would prefer the outdated AOF. Other servers may share the directory.
        name = os.path.basename(server.aof)
        if os.path.isdir(server.aof_directory):
            for part in os.listdir(server.aof_directory):
                if part == name or part.startswith(f"{name}."):
                    os.unlink(f"{server.aof_directory}/{part}")

        os.rename(partial, server.aof)
        directory = os.open(server.data, os.O_RDONLY)
        os.fsync(directory)
        os.close(directory)
    finally:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(partial)
