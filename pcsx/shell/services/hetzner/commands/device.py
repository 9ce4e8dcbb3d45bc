"""Creates the fence device for Hetzner Cloud, and keeps its token and server IDs current."""

import getpass
import os
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import field
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit import read, resources
from pcsx.cib.edit.properties import set_properties
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.common.lean import dataclass
from pcsx.common.status_model import DaemonNode, StatusReply
from pcsx.errors import Failed, Finding, PcsxError
from pcsx.protocol import GetStatus, ProbeDevices
from pcsx.services.hetzner.agent.api import HetznerApi, HetznerError, TokenRejected
from pcsx.services.hetzner.agent.identity import LocalMachine, match_servers
from pcsx.services.hetzner.agent.project import CloudServer, HetznerProject
from pcsx.services.hetzner.agent.secret import resolve_token
from pcsx.services.hetzner.config import (
    ENABLE_COMMAND,
    FENCE_AGENT,
    HOST_MAP,
    TOKEN,
    URL,
    format_server_ids,
    parse_server_ids,
)
from pcsx.shell.core.run import Run

DEVICE_ID: Final = "hetzner"
DEFAULT_URL: Final = "https://api.hetzner.cloud/v1"
MONITOR_INTERVAL_S: Final = 120

_AGENT: Final = ("stonith", "", FENCE_AGENT)
_PATIENCE_S: Final = 10.0
_TEST_TIMEOUT_S: Final = 180.0
_TOKEN_HINT: Final = (
    "In the Hetzner Console, open the servers' project, and create a token with Read & Write "
    "permission under Security, API tokens."
)


@dataclass(frozen=True, slots=True)
class HetznerCredentials:
    """The API's *url* and a *token*. *is_stored* says that the device has them already."""

    url: str
    token: str = field(repr=False)
    is_stored: bool = False


def find_device(cib: Cib) -> str | None:
    """Return the id of the cluster's fence device for Hetzner Cloud."""
    return next((id for id, _ in read.parameters_of_agent(cib, _AGENT)), None)


def read_credentials(run: Run) -> HetznerCredentials | None:
    """Return the credentials that the device has, if there is one."""
    if (device := find_device(run.cib())) is None:
        return None
    params = read.every_parameter(run.cib(), device)
    with _as_command_error():
        token = resolve_token(device, params.get(TOKEN, ""))
    return HetznerCredentials(params.get(URL, ""), token, is_stored=True)


def ask_for_credentials(url: str = "") -> HetznerCredentials:
    """Read a token. It is never an argument, which `ps` and the shell's history would show."""
    token = os.environ.get("HCLOUD_TOKEN", "")
    if not token and sys.stdin.isatty():
        try:
            token = getpass.getpass("API token for Hetzner Cloud: ")
        except EOFError:
            token = ""
    elif not token:
        token = sys.stdin.buffer.readline(1024).decode(errors="replace")

    if not token.strip():
        raise Failed(
            "no API token for Hetzner Cloud was given",
            f"Enter it at the prompt, pass it on stdin, or set HCLOUD_TOKEN. {_TOKEN_HINT}",
        )
    return HetznerCredentials(
        url or os.environ.get("HCLOUD_ENDPOINT") or DEFAULT_URL, token.strip()
    )


def ask_for_new_token(run: Run) -> HetznerCredentials:
    """Read a token for the API that the device uses."""
    if (device := find_device(run.cib())) is None:
        raise Failed("this cluster does not use Hetzner Cloud", f"Run: {ENABLE_COMMAND}")
    return ask_for_credentials(read.every_parameter(run.cib(), device).get(URL, ""))


@contextmanager
def _as_command_error(*, is_new_token: bool = False) -> Iterator[None]:
    try:
        yield
    except HetznerError as error:
        if is_new_token and isinstance(error, TokenRejected):
            raise Failed(error.fault, _TOKEN_HINT) from None
        raise Failed(str(error)) from None


def survey_project(credentials: HetznerCredentials) -> tuple[CloudServer, list[CloudServer]]:
    """Return this machine's server and all servers, once the token has proved that it can write."""
    with _as_command_error(is_new_token=not credentials.is_stored):
        api = HetznerApi(credentials.url, credentials.token, patience_s=_PATIENCE_S)
        with closing(HetznerProject(api)) as project:
            servers = project.list_servers()
            own = [*filter(LocalMachine().is_server, servers)]
            if len(own) != 1:
                raise Failed(
                    "this machine is not a server in the token's project at Hetzner Cloud",
                    f"No single server has its public address or MAC address. {_TOKEN_HINT}",
                )
            project.check_write_access(own[0]["id"])
    return own[0], servers


def configure(run: Run, credentials: HetznerCredentials) -> None:
    """Store *credentials* and the server of each node in the device, and test it."""
    status = run.source.call(GetStatus())
    own, servers = survey_project(credentials)
    server_ids = _find_server_ids(run, status, own, servers)

    params = {HOST_MAP: format_server_ids(server_ids)}
    if not credentials.is_stored:
        params |= {URL: credentials.url, TOKEN: credentials.token}
    run.change(lambda cib: _with_device(cib, params))

    names = {server["id"]: server["name"] for server in servers}
    run.give({"device": find_device(run.cib()), "servers": server_ids})
    for node, server_id in sorted(server_ids.items()):
        run.print(f"{node} is the server {names[server_id]} (ID {server_id}).")

    if not run.flag("dry-run"):
        _test_device(run, status)


def recorded_server_ids(cib: Cib) -> dict[str, int]:
    """Return the server ID that the device has for each node."""
    if (device := find_device(cib)) is None:
        return {}
    return parse_server_ids(read.every_parameter(cib, device).get(HOST_MAP, ""))


def with_server_ids(cib: Cib, server_ids: dict[str, int]) -> Cib:
    """Return *cib* with *server_ids* in its device."""
    return _with_device(cib, {HOST_MAP: format_server_ids(server_ids)})


def _find_server_ids(
    run: Run, status: StatusReply, own: CloudServer, servers: list[CloudServer]
) -> dict[str, int]:
    me = status["cluster"]["me"]
    recorded = recorded_server_ids(run.cib())
    if recorded.get(me, own["id"]) != own["id"]:
        recorded = {}  # they are those of another cluster, whose configuration was restored

    # Remote nodes, and nodes that use the addresses of a VPN, keep what is recorded for them.
    existing = {server["id"] for server in servers}
    nodes = {*read.node_names(run.cib()), *(node["name"] for node in status["nodes"])}
    server_ids = {name: id for name, id in recorded.items() if name in nodes and id in existing}
    server_ids[me] = own["id"]

    findings = []
    for node in status["nodes"]:
        matches = match_servers(servers, own, _hosts_of(node))
        if node["name"] != me and len(matches) == 1:
            server_ids[node["name"]] = matches[0]["id"]
        elif node["name"] not in server_ids:
            findings.append(_unknown_server(node))
    run.judge(findings)
    return server_ids


def _hosts_of(node: DaemonNode) -> list[str]:
    return [address.rpartition(":")[0].strip("[]") for address in node["addresses"]]


def _unknown_server(node: DaemonNode) -> Finding:
    name = node["name"]
    return Finding.error(
        "cannot-fence",
        name,
        f"no single server in the token's project has the address of {name} "
        f"({', '.join(_hosts_of(node))}), so it could not be fenced",
        hint=f"If that is the address of a VPN, run {ENABLE_COMMAND} --force on each node.",
        force="cannot-fence",
    )


def _with_device(cib: Cib, params: dict[str, str]) -> Cib:
    if (device := find_device(cib)) is not None:
        return resources.update(cib, device, instance=params, meta={})

    draft = resources.PrimitiveDraft(
        DEVICE_ID,
        _AGENT,
        params,
        # An outage of the API is not a fault that an administrator must clean up.
        meta={"failure-timeout": f"{MONITOR_INTERVAL_S}s"},
        operations=[{"name": "monitor", "interval": f"{MONITOR_INTERVAL_S}s", "timeout": "60s"}],
    )
    cib = resources.create(cib, draft)
    if cluster_options(cib).fencing_enabled:
        return cib
    return set_properties(cib, {"stonith-enabled": "true"})


def _test_device(run: Run, status: StatusReply) -> None:
    """Have each online node query the device, since each has its own path to the API."""
    device = find_device(run.cib()) or DEVICE_ID
    run.settle()

    faults = {}
    for name in (node["name"] for node in status["nodes"] if node["online"]):
        try:
            reply = run.source.call(ProbeDevices(name, device), timeout_s=_TEST_TIMEOUT_S)
        except PcsxError as error:
            faults[name] = str(error)
            continue
        for probe in reply["asked"]:
            if not probe["ok"]:
                faults[name] = probe["reason"]

    if faults:
        lines = "".join(f"\n  {name}: {reason}" for name, reason in faults.items())
        raise Failed(
            f"the fence device {device} is configured, but does not work on every node:{lines}",
            f"Fix that, and then run: pcsx stonith test {device}",
        )
    run.print(f"The fence device {device} works on every online node. It is experimental.")
