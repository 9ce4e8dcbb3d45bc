"""What the address agent needs from the cluster: the fence device's settings, and a lock."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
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
def alias_lock() -> Iterator[None]:
    """Keep the cluster's other addresses from changing any list of alias IPs meanwhile.

    If the lock is not granted, the block runs anyway. The service must come back, and the monitor
    of an address that is dropped in a race restores it.
    """
    # The command ends with its stdin, so the lock is released even if this process is killed.
    hold = ("/bin/sh", "-c", "echo held; read _")
    argv = [
        *python_command(),
        "-m",
        "pcsx",
        "lock",
        "run",
        _LOCK,
        f"--wait={_LOCK_WAIT_S}",
        "--",
        *hold,
    ]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        holder.stdout.readline()
        yield
