"""What the address agent needs from the cluster: the fence device's settings, and a lock."""

import fcntl
import os
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple
from xml.etree import ElementTree

from pcsx.services.hetzner.config import (
    ADDRESS_AGENT_TYPE,
    FENCE_AGENT,
    HOST_MAP,
    TOKEN,
    URL,
    parse_server_ids,
)
from pcsx.services.ocf.tools import call_tool
from pcsx.system.interpreter import python_command

_LOCK: Final = "pcsx-hetzner-aliases"
_LOCK_WAIT_S: Final = 60
_HELD: Final = "held"


class CloudSettings(NamedTuple):
    """The parameters of the fence *device*, and all *addresses* that the cluster moves with it."""

    device: str
    url: str
    token: str
    server_ids: dict[str, int]
    addresses: list[str]


def read_settings() -> CloudSettings | None:
    """Return the settings, or None if there is no device. Raises `ActionFailed`."""
    return parse_settings(call_tool("cibadmin", "--query", "--scope=resources"))


def parse_settings(xml: str) -> CloudSettings | None:
    """Return the settings in the *xml* of the cluster's resources."""
    resources = ElementTree.fromstring(xml)
    device = resources.find(f".//primitive[@class='stonith'][@type='{FENCE_AGENT}']")
    if device is None:
        return None

    params: dict[str, str] = {}
    for pair in device.iterfind("instance_attributes/nvpair"):
        params.setdefault(pair.get("name", ""), pair.get("value", ""))

    movers = f".//primitive[@provider='pcsx'][@type='{ADDRESS_AGENT_TYPE}']"
    ips = resources.iterfind(f"{movers}/instance_attributes/nvpair[@name='ip']")
    return CloudSettings(
        device=device.get("id", ""),
        url=params.get(URL, ""),
        token=params.get(TOKEN, ""),
        server_ids=parse_server_ids(params.get(HOST_MAP, "")),
        addresses=[pair.get("value", "") for pair in ips],
    )


@contextmanager
def alias_lock() -> Iterator[str]:
    """Keep the cluster's other addresses from changing any list of alias IPs meanwhile.

    Yield why the cluster has not granted the lock, as without quorum, or "" if it has. The block
    runs anyway, because the service must come back, and then excludes only this node's other
    addresses. The monitor of an address that is dropped in a race restores it.
    """
    directory = f"{os.environ.get('PCSX_RUN_DIR') or '/run/pcsx'}/agents"
    os.makedirs(directory, exist_ok=True)

    with open(f"{directory}/hetzner-aliases.lock", "w") as local_lock:
        fcntl.flock(local_lock, fcntl.LOCK_EX)
        with _cluster_lock() as refusal:
            yield refusal


@contextmanager
def _cluster_lock() -> Iterator[str]:
    # The command ends with its stdin, so the lock is released even if this process is killed.
    hold = ("/bin/sh", "-c", f"echo {_HELD}; read _")
    lock = ("lock", "run", _LOCK, f"--wait={_LOCK_WAIT_S}")
    argv = [*python_command(), "-m", "pcsx", *lock, "--", *hold]

    pipe = subprocess.PIPE
    with subprocess.Popen(
        argv, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True, errors="replace"
    ) as holder:
        assert holder.stdout is not None
        try:
            yield _await_grant(holder.stdout)
        finally:
            holder.terminate()  # a stop of the resource must not wait for a grant


def _await_grant(output: Iterable[str]) -> str:
    """Return "" once the *output* of `pcsx lock run` shows the grant, or else its error."""
    errors = []
    for line in map(str.strip, output):
        if line == _HELD:
            return ""
        if line:
            errors.append(line.removeprefix("Error: "))
    return errors[0] if errors else "pcsx lock has exited"
