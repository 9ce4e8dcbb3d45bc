"""Reads and writes `remote.json`, the file that makes this machine a remote node.

The file holds a `RemoteCredentials`: the node's registration with the cluster, including its
credentials and its boot counter.
"""

from pathlib import Path

from pcsx.daemon.io.state import REMOTE, unusable_remote_error
from pcsx.daemon.remote.credentials import RemoteCredentials
from pcsx.system.files import sync, write_atomically


def store(state_dir: Path, data: bytes) -> None:
    """Write *data* durably, or remove the file if *data* is empty."""
    file = state_dir / REMOTE
    if data:
        write_atomically(file, data)
        return
    file.unlink(missing_ok=True)
    sync(state_dir)


def credentials_for_next_boot(state_dir: Path) -> RemoteCredentials | None:
    """Increment the stored boot counter and return the registration, or None if there is none."""
    file = state_dir / REMOTE
    if not file.exists():
        return None
    try:
        credentials = RemoteCredentials.from_bytes(file.read_bytes()).next_boot
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise unusable_remote_error(f"{file} is damaged: {error}", state_dir) from error
    write_atomically(file, credentials.to_bytes())
    return credentials
