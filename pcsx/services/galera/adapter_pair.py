"""Let one of two Galera servers go on alone, once the cluster has fenced or demoted the other.

Left to itself, the survivor drops out of the primary component after 5 s. At that moment it
discards the other's last write sets, whose commits may have been acknowledged, so a later
`pc.bootstrap` could lose them. It must therefore never drop out. While there are two servers, each
is told to wait much longer for the other, and commits block meanwhile. When the other is `GONE`,
the survivor ends the wait with `pc.ignore_sb`, applies those write sets, and stays primary.
"""

import contextlib
import json
import os
import time
from collections.abc import Mapping
from typing import Final

from pcsx.services.galera.adapter_client import GaleraClient, ServerState
from pcsx.services.ocf.instance import ObservedInstance, OtherPrimaries

_WAITING: Final = {"evs.suspect_timeout": "PT2M", "evs.inactive_timeout": "PT2M"}
"""If fencing takes longer than this, the survivor drops out after all."""
_IGNORE_SPLIT: Final = "pc.ignore_sb"
_POLL_S: Final = 0.25


def has_half_of_votes(server: ServerState) -> bool:
    """Return whether the other members would lack a majority without this server."""
    total = server.get("wsrep_cluster_weight", server["wsrep_cluster_size"])
    return 2 * int(server.get("pc.weight", "1")) >= int(total)


def _is_even_pair(server: ServerState) -> bool:
    # With unequal weights, the other server may have gone on committing without this one.
    is_even = str(2 * int(server.get("pc.weight", "1"))) == server.get("wsrep_cluster_weight")
    is_pair = server["wsrep_cluster_status"] == "Primary" and server["wsrep_cluster_size"] == "2"
    return is_pair and is_even


def adjust_pair(
    client: GaleraClient, server: ServerState, instance: ObservedInstance
) -> tuple[ServerState, bool]:
    """Set the server's options; return its new state, and whether it waits for the cluster."""
    file = f"{os.environ['PCSX_RUN_DIR']}/galera-{os.environ['OCF_RESOURCE_INSTANCE']}.json"
    original = _read_original(file, server)

    if original and instance.peers is OtherPrimaries.GONE and _is_even_pair(server):
        _set_options(client, server, {_IGNORE_SPLIT: "true"} | original)
        deadline_s = time.monotonic() + instance.timeout_s
        while _is_even_pair(server := client.read_state()) and time.monotonic() < deadline_s:
            time.sleep(_POLL_S)
        if _is_even_pair(server):
            return server, True

    if instance.peers is OtherPrimaries.UNMANAGED or not _is_even_pair(server):
        if original:
            # If `pc.ignore_sb` stayed on, a later split could leave two primary components.
            _set_options(client, server, {_IGNORE_SPLIT: "false"} | original)
            os.unlink(file)
        return server, False

    if not original:
        if server[_IGNORE_SPLIT] != "false":
            return server, False  # the administrator has chosen another way
        _write_original(file, server)

    try:
        # The inactive timeout comes first, because it may not be shorter than the other.
        _set_options(client, server, {_IGNORE_SPLIT: "false"} | dict(reversed(_WAITING.items())))
    except OSError:
        return server, False  # no login has the privilege, and readiness shows the consequence
    return server, True


def _set_options(client: GaleraClient, server: ServerState, options: Mapping[str, str]) -> None:
    changed = (pair for pair in options.items() if server[pair[0]] != pair[1])
    if sql := "".join(f"SET GLOBAL wsrep_provider_options = '{n}={v}';" for n, v in changed):
        client.query(sql)


def _read_original(file: str, server: ServerState) -> dict[str, str]:
    """Return the timeouts that the server had before they were raised; empty if they were not."""
    with contextlib.suppress(FileNotFoundError, ValueError), open(file) as stream:
        saved = json.load(stream)
        if saved["wsrep_gcomm_uuid"] == server.get("wsrep_gcomm_uuid"):
            return {name: saved[name] for name in _WAITING}
    return {}


def _write_original(file: str, server: ServerState) -> None:
    with open(file, "w") as stream:
        json.dump({name: server[name] for name in ("wsrep_gcomm_uuid", *_WAITING)}, stream)
