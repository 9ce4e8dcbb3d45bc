"""Find out whether the agent could manage this node's Redis, and what it would adopt.

A *scratch server* runs for a moment with the configuration file, but without data and TCP ports. It
shows what the next start would yield, whatever the release's defaults and ACL rules are.
"""

import contextlib
import os
import re
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.services.ocf.call import get_parameter
from pcsx.services.ocf.handover import ExistingServer, no_server
from pcsx.services.ocf.server_unit import describe_start_at_boot
from pcsx.services.ocf.tls import wants_tls
from pcsx.services.redis.config import renamed_commands, value_of
from pcsx.system.polling import wait_until

from .access import find_lockout
from .client import Info, LocalClient, NoAnswer, Rejected
from .encryption import MANAGED_SETTINGS
from .history import is_claimed
from .ownership import has_keys, has_stored_data
from .process import NOBODY, ServerProcess

_VERSION_MIN: Final = (6, 2)
"""Earlier releases cannot pause only the writes, which a switchover without loss needs."""
_NOT_COMPARED: Final = (
    "dir",
    "port",
    "tls-port",
    *MANAGED_SETTINGS,
    "unixsocket",
    "pidfile",
    "logfile",
    "syslog-enabled",
    "daemonize",
    "supervised",
    "replicaof",
    "slaveof",
    "maxclients",
    "client-output-buffer-limit",
)
"""The scratch server has its own values for these, or they depend on the process's limits."""


def describe_existing(server: ServerProcess, client: LocalClient) -> ExistingServer:
    """Return what is running on this node, and why the agent could not manage it."""
    report = no_server()
    if value_of(server.settings, "cluster-enabled").lower() == "yes":
        report["errors"].append("cluster-enabled is set, but Redis Cluster is not supported")
        return report
    if value_of(server.settings, "tls-replication").lower() == "yes" and not is_claimed(server):
        report["errors"].append("tls-replication is set; remove it, since the cluster manages it")

    configured: Mapping[str, str] = {}
    try:
        with _scratch_server(server) as scratch:
            report["errors"] += _find_unsupported(scratch.info(), scratch)
            configured = _read_configuration(scratch)
    except Rejected as error:
        report["errors"].append(_describe_login(server, error))
    except (NoAnswer, OSError) as error:
        report["leftovers"].append(f"{server.config} could not be tried out ({error})")

    try:
        _ask_running_server(server, client, configured, report)
    except Rejected as error:
        report["errors"].append(_describe_login(server, error))
    except NoAnswer as error:
        if server.is_running():
            report["errors"].append(
                f"a server is running, but {error}. If you have changed bind in {server.config}, "
                "apply that with CONFIG SET too"
            )
        report["has_unloaded_data"] = has_stored_data(server)
        report["was_managed"] = is_claimed(server) and server.is_guarded
    return report


def _describe_login(server: ServerProcess, error: Rejected) -> str:
    return (
        f"the agent cannot query Redis ({error}). It logs in with requirepass, or with masteruser "
        f"and masterauth, from {server.config}"
    )


def _ask_running_server(
    server: ServerProcess,
    client: LocalClient,
    configured: Mapping[str, str],
    report: ExistingServer,
) -> None:
    info = client.info()
    if not server.is_running() or os.path.realpath(info["config_file"]) != os.path.realpath(
        server.config
    ):
        report["errors"].append(
            f"the server on port {server.port} does not use {server.config} and {server.data}. "
            "Stop it, or specify its file with config= and give that an absolute dir"
        )
        return

    is_primary = info["role"] == "master"
    report["is_running"] = True
    if is_primary and not has_keys(info) and info["connected_slaves"] == "0":
        # It may merely have come with the package, so its faults must not stop the recipe.
        trial = no_server()
        _check_adoption(server, client, info, configured, trial)
        if not trial["errors"]:
            report["identity"] = info["master_replid"]
            report["changes"] = trial["changes"]
        return

    report["role"] = "primary" if is_primary else "replica"
    report["identity"] = info["master_replid"]
    _check_adoption(server, client, info, configured, report)


def _check_adoption(
    server: ServerProcess,
    client: LocalClient,
    info: Info,
    configured: Mapping[str, str],
    report: ExistingServer,
) -> None:
    errors = report["errors"]
    errors += _find_unsupported(info, client)
    if lockout := find_lockout(info, client):
        errors.append(f"the server {lockout}")
    if (owner := server.owner()) != server.user:
        errors.append(
            f"the server is running as {owner}, but the cluster would start it as {server.user}"
        )

    # The cluster restarts the server from its file, so what only the running one has would be lost.
    running = _read_configuration(client)
    names = sorted(running.keys() & configured.keys() - {*_NOT_COMPARED})
    if changed := [name for name in names if running[name] != configured[name]]:
        errors.append(
            f"a restart would change {', '.join(changed)}, because {server.config} has other "
            "values than the running server. Apply the file's values with CONFIG SET, or "
            "discard them with CONFIG REWRITE"
        )
    elif not running:
        report["leftovers"].append(
            "without CONFIG, the server cannot be compared with its file. A masterauth that was "
            "added after its start takes effect only with a restart"
        )

    _check_sentinel(client, report)
    _check_other_starts(server, report)
    if get_parameter("persistence") == "aof" and not server.uses_aof:
        report["changes"].append("appendonly: yes, unless you specify persistence=none")
    if info["role"] != "master":
        report["changes"].append("replicaof: set by the cluster")


def _check_other_starts(server: ServerProcess, report: ExistingServer) -> None:
    """Report how the server is kept from restarting as a primary, with less data than it had."""
    if server.can_guard():
        report["changes"].append(f"{server.config} gets an include that makes each start read-only")
    elif "replicaof" not in server.settings:
        report["errors"].append(
            f"{server.user} cannot write to {server.config} or its directory, so a start outside "
            "the cluster would be writable, and could overwrite the replicas. Change the owner, "
            f"or add the line `replicaof {' '.join(NOBODY)}`"
        )

    if error := server.unit.find_error(server.pid):
        report["errors"].append(error)
    elif unit := server.unit.of_process(server.pid):
        report["changes"].append(f"{unit} is stopped, and the server keeps running without it")
        report["leftovers"] += server.unit.describe_dependents(unit)

    # The recipe checks the package's own unit, also on nodes without a running server.
    enabled = server.unit.find_start_at_boot(server.pid)
    if enabled and not re.fullmatch(r"(redis|valkey)(-server)?\.service", enabled):
        report["errors"].append(describe_start_at_boot(enabled))


def _check_sentinel(client: LocalClient, report: ExistingServer) -> None:
    try:
        reply = client.call("PUBSUB", "NUMSUB", "__sentinel__:hello")
        if not reply.endswith("\x000"):  # a NUL, and then 0 as the number of subscribers
            report["errors"].append("Sentinel still monitors this server. Stop and disable it")
    except Rejected:
        report["leftovers"].append("without PUBSUB, it is unknown whether Sentinel is running")


def _find_unsupported(info: Info, client: LocalClient) -> Iterator[str]:
    version = tuple(map(int, re.findall(r"\d+", info["redis_version"])))
    if version < _VERSION_MIN:
        yield f"Redis {info['redis_version']} is not supported; 6.2 or later is required"
    for command in (("REPLICAOF", "nobody", "nowhere"), ("CLIENT", "PAUSE", "never")):
        if not client.is_allowed(*command):
            yield f"the agent needs the command {command[0]}, which is disabled or forbidden"
    for name in sorted(renamed_commands(client.settings).keys() & {"PSYNC", "REPLCONF", "AUTH"}):
        yield f"replication needs the command {name}, which is renamed or disabled"
    if wants_tls() and not client.running_settings("tls-replication"):
        yield (
            "encrypted replication needs a Redis with TLS, and the command CONFIG, which may be "
            "renamed. To replicate in clear text, specify encryption=none"
        )
    if info.get("slave_read_only") == "0":
        yield "replica-read-only must be yes, or a demoted primary would accept writes"


def _read_configuration(client: LocalClient) -> dict[str, str]:
    with contextlib.suppress(Rejected):
        words = client.call("CONFIG", "GET", "*").split("\0")
        return dict(zip(words[::2], words[1::2], strict=False))
    return {}


def _is_listening(client: LocalClient) -> bool:
    try:
        return bool(client.info())
    except NoAnswer:  # the socket exists a moment before it accepts connections
        return False


@contextlib.contextmanager
def _scratch_server(server: ServerProcess) -> Iterator[LocalClient]:
    with tempfile.TemporaryDirectory(prefix="pcsx-", dir=server.data) as directory:
        options = {
            "dir": directory,
            "port": "0",
            "unixsocket": "socket",
            "pidfile": "pid",
            "logfile": os.devnull,
            "syslog-enabled": "no",
            "daemonize": "no",
            "supervised": "no",
        }
        if "tls-port" in server.settings:
            options["tls-port"] = "0"

        words = [word for name, value in options.items() for word in (f"--{name}", value)]
        with subprocess.Popen(
            (server.program, server.config, *words, "--replicaof", *NOBODY),
            env={"PATH": os.defpath},
            cwd=server.data,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        ) as child:
            try:
                client = LocalClient(server.settings, "", f"{directory}/socket")
                wait_until(lambda: child.poll() is not None or _is_listening(client), 10)
                if child.poll() is not None:
                    raise NoAnswer(f"Redis has exited with status {child.returncode}")
                yield client
            finally:
                child.kill()
