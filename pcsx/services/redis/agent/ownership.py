"""Tell the cluster's copy of the data from an independent database, which must not be overwritten.

A replica discards whatever it has. A node can get the resource without the recipe's checks, by
joining the cluster or through a changed constraint, so the agent checks for itself.
"""

import glob
import os
import re
from typing import Final

from .client import Info, LocalClient, NoAnswer, Rejected
from .cluster import SharedState
from .process import ServerProcess

_EMPTY_BYTES_MAX: Final = 512
"""The snapshot of an empty server has only a header, which is shorter than this."""


def has_keys(info: Info) -> bool:
    """Return whether a running server has any keys, or is still loading."""
    return info["loading"] == "1" or any(re.fullmatch(r"db\d+", name) for name in info)


def has_stored_data(server: ServerProcess) -> bool:
    """Return whether the server's files have more than a newly installed package leaves behind."""
    prefix = glob.escape(f"{server.aof_directory}/{os.path.basename(server.aof)}")
    return any(map(_has_content, (server.snapshot, server.aof, *glob.glob(f"{prefix}.*"))))


def _has_content(path: str) -> bool:
    try:
        with open(path, "rb") as file:
            head = file.read(_EMPTY_BYTES_MAX)
    except OSError:
        return os.path.exists(path)
    # A database in a snapshot begins with SELECTDB and RESIZEDB. An AOF has commands.
    return len(head) == _EMPTY_BYTES_MAX or bool(re.search(rb"(?s)\xfe..?\xfb|\r\n\$", head[:-8]))


def is_independent(
    server: ServerProcess, client: LocalClient, cluster: SharedState, node: str
) -> bool:
    """Return whether a server that the agent has never managed has data of its own."""
    if server.is_running():
        try:
            info = client.info()
            has_data = info["role"] == "master" and has_keys(info)
        except NoAnswer, Rejected:
            has_data = True
    else:
        has_data = has_stored_data(server)
    if not has_data:
        return False
    record, chosen = cluster.read_record()
    # A restore replaces a member's whole data directory, and the agent's note with it.
    is_member = node in (record.primary, chosen) or (node in record.durable and server.is_guarded)
    # Before the first promotion, this data is what the cluster starts from.
    return record.term > 0 and not is_member
