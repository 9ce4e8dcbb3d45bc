"""The entry points of `pcsx daemon`, `pcsx panic` and `pcsx witness`.

The daemon is a supervisor with two children: the *heart* sends heartbeats and feeds the watchdog,
and the *brain* does everything else.

Exit status: 0 after a clean shutdown; 2 for invalid settings, or an unusable file or port; 64 for
an invalid command line; 70 or 71 after five crashes within five minutes (70 for an exception),
after which nothing is restarted; 72 if an operation cannot be killed.
"""

import argparse
import asyncio
import gc
import os
import random
import socket
import sys
from collections.abc import Callable
from dataclasses import fields
from pathlib import Path

from pcsx import __version__
from pcsx.agents.invoke import Host
from pcsx.daemon.io import journal, panic, process_groups
from pcsx.daemon.io.fips_mode import usable_suites
from pcsx.daemon.io.heart import HeartSettings, run_heart
from pcsx.daemon.io.lease.deadline import SharedDeadline, open_machine_deadline
from pcsx.daemon.io.state import REPAIR_HINT, StateDirectory
from pcsx.daemon.io.supervisor import ProcessGroupNames, supervise
from pcsx.daemon.settings import Settings, read_settings
from pcsx.errors import Failed, PcsxError
from pcsx.ring.cipher_suites import CipherSuite
from pcsx.ring.port import Priority
from pcsx.system.fencing_hardware import TEST_WATCHDOG_VARIABLE, hardware_root
from pcsx.system.own_address import require_possible_address
from pcsx.system.watchdog import allow_reset
from pcsx.text.saved_text import text_of
lazy from pcsx.daemon.io import containers, environment, started
lazy from pcsx.daemon.io.world import World, log
lazy from pcsx.daemon.node import Brain
lazy from pcsx.daemon.remote.node_side.remote_node import RemoteNode
lazy from pcsx.system import handover_file
lazy from pcsx.tools.local.directory import place

EXIT_SETTINGS = 2
EXIT_USAGE = 64
DEFAULT_CONFIG = "/etc/pcsx/pcsx.toml"

_HELP = {
    "name": "this node's name (default: the short host name)",
    "state_dir": "the directory for the node's identity, keys and replicated log",
    "run_dir": "the directory for the local socket and agent state",
    "socket": "the local socket (default: pcsx.sock in the run directory)",
    "address": "the address to listen on while waiting to join a cluster (default: all)",
    "port": "the UDP and TCP port of the first link (default: 5450)",
    "bootstrap_key": "the file with the 32-byte key that authenticates a cluster setup",
    "watchdog": "the watchdog device to feed (default: none)",
    "watchdog_timeout": "the watchdog timeout in seconds (default: that of the cluster, or 10)",
    "panic_file": (
        "the file used by `pcsx panic`; the crash kernel must be able to read it (default: none)"
    ),
    "discovery": "announce this node and discover others by mDNS (yes or no)",
    "group": "the group whose members can open the local socket",
    "realtime": ("use real-time priority and locked memory for the heartbeat process (yes or no)"),
    "requests_max": "the maximum number of pending requests (default: 4096)",
    "ready_dir": "the directory for custom readiness checks (default: /etc/pcsx/ready)",
    "agents_root": "the root directory for OCF agents (default: /usr/lib/ocf)",
}


def parse_options(arguments: list[str]) -> tuple[str | None, dict[str, str]]:
    """Return the file given by `--config`, or None, and the values of the other options."""
    parser = argparse.ArgumentParser(
        prog="pcsx daemon",
        description=(
            "Run the cluster daemon in the foreground. If this node is not in a cluster, the "
            "daemon waits for `pcsx cluster setup` or `pcsx cluster join`. You can also set every "
            f"option in {DEFAULT_CONFIG}, or with an environment variable such as PCSX_NAME."
        ),
        epilog=(
            "Example: pcsx daemon --name n1 --state-dir /tmp/n1 --run-dir /tmp/n1 --address "
            "127.0.0.1. Variables in /etc/default/pcsx, such as proxies and credentials, are "
            "passed to all agents. Exit status: 0 after a clean shutdown, 2 for invalid settings, "
            "70 or 71 after five crashes within five minutes (70 if the last one was an unhandled "
            "exception), 72 if an operation cannot be killed."
        ),
        allow_abbrev=False,
    )

    parser.add_argument(
        "--config", metavar="FILE", help=(f"the settings file (default: {DEFAULT_CONFIG})")
    )
    for setting in fields(Settings):
        flag = "--" + setting.name.replace("_", "-")
        parser.add_argument(flag, metavar="VALUE", help=_HELP[setting.name])

    parsed = vars(parser.parse_args(arguments))
    return parsed.pop("config"), {name: text for name, text in parsed.items() if text is not None}


def load_settings(config: str | None, options: dict[str, str]) -> Settings:
    """Return the settings from the file, the environment and *options*. A named file must exist."""
    path = config or DEFAULT_CONFIG
    text = None
    try:
        text = text_of(Path(path).read_bytes(), path, "surrogateescape")
    except OSError as error:
        # Only the default file is optional.
        if config is not None or not isinstance(error, FileNotFoundError | PermissionError):
            raise Failed(f"{path}: {error.strerror}") from error
    return read_settings(text, os.environ, options, hostname=socket.gethostname(), source=path)


def main(arguments: list[str]) -> int:
    """Run the daemon until it is told to stop; return its exit status."""
    if not __debug__:
        sys.stderr.write("Error: the daemon relies on assertions; do not run it with python -O\n")
        return EXIT_SETTINGS

    try:
        config, options = parse_options(arguments)
    except SystemExit as stop:
        return 0 if not stop.code else EXIT_USAGE

    try:
        usable_suites()  # fails if no cipher suite works on this machine
        settings = load_settings(config, options)
        require_possible_address(settings.address)
        os.makedirs(settings.run_dir, mode=0o755, exist_ok=True)
        state = StateDirectory(settings.state_dir, settings.run_dir)
        state.identity()  # creates the node's key, or fails if it is damaged
    except PcsxError as error:
        sys.stderr.write(f"Error: {error}\n" + (f"  {error.hint}\n" if error.hint else ""))
        return EXIT_SETTINGS
    except OSError as error:
        sys.stderr.write(f"Error: {error.filename}: {error.strerror}\n")
        return EXIT_SETTINGS

    journal.make_nonblocking()
    # Only the brain reports to systemd, so `run_brain` sets this variable again.
    notify = os.environ.pop("NOTIFY_SOCKET", "")
    deadline = _open_deadline(settings)

    def heart(brain: socket.socket, supervisor: socket.socket) -> int:
        return run_heart(
            brain,
            supervisor,
            HeartSettings(
                settings.realtime,
                settings.watchdog,
                settings.watchdog_timeout,
                watchdog_untimed=TEST_WATCHDOG_VARIABLE in os.environ,
                hardware_root=hardware_root(settings.run_dir),
                run_dir=settings.run_dir,
                state_dir=settings.state_dir,
                deadline=deadline,
            ),
        )

    def brain(heart_end: socket.socket, supervisor: socket.socket) -> int:
        return run_brain(settings, state, heart_end, supervisor, notify)

    return supervise(
        heart,
        brain,
        panic_file=settings.panic_file,
        crash_file=f"{settings.state_dir}/crashes.json",
        groups_dir=f"{settings.run_dir}/{process_groups.PLACE}",
    )


def _is_system_daemon(settings: Settings) -> bool:
    return os.geteuid() == 0 and settings.run_dir == Settings().run_dir


def _open_deadline(settings: Settings) -> SharedDeadline | None:
    """Return the deadline that heart and brain inherit, or None if there can be no filters."""
    if not _is_system_daemon(settings):
        return None

    try:
        return open_machine_deadline()
    except OSError as error:
        text = f"this machine cannot enforce a node lease: {error.strerror}"
        sys.stderr.write(journal.line("main", text, Priority.NOTICE))
        return None


def report_panic(path: str | None, config: str | None, *, force: bool) -> tuple[int, int]:
    """Report a kernel panic of this machine to the other nodes; return (packets sent, all packets).

    Raise `Failed` outside of a crash kernel, unless *force*, and if no packets were stored.
    """
    path = path or load_settings(config, {}).panic_file
    if not path:
        raise Failed(
            "panic_file is not set, so there is nothing to send",
            'Set panic_file = "/var/lib/pcsx/panic" in pcsx.toml, and restart the daemon.',
        )

    if not force and not os.path.exists(panic.CRASHED):
        raise Failed(
            f"this is not a crash kernel ({panic.CRASHED} does not exist), so sending the message "
            "would cause the other nodes to fence a running node",
            "Nothing was sent. Use --force to send it anyway.",
        )

    try:
        lines = panic.read(path)
    except panic.Unreadable as error:
        raise Failed(
            str(error), "The daemon writes this file after it has connected to other nodes."
        ) from None
    return panic.send(lines), len(lines)


def run_brain(
    settings: Settings,
    state: StateDirectory,
    heart: socket.socket,
    supervisor: socket.socket,
    notify: str,
) -> int:
    """Run the brain, in the cluster whose state is on this disk, if any. Return its exit status."""
    # The supervisor and the heart stay small: modules that only the brain needs are imported here.
    from pcsx.daemon.io import preload, stored_node  # noqa: F401
    from pcsx.daemon.io.worker import WorkerProcess
    from pcsx.daemon.io.world import World, log
    from pcsx.daemon.node import Brain
    from pcsx.daemon.ports.dialogue import LocalEndpoint
    from pcsx.daemon.remote.credentials import RemoteCredentials
    from pcsx.daemon.remote.node_side.remote_node import RemoteNode
    from pcsx.status.build import state_of
    from pcsx.system.priority import raise_priority, raise_session_priority

    # Later garbage collections skip what is loaded by now, which keeps their pauses short.
    gc.collect()
    gc.freeze()

    sys.setswitchinterval(0.0005)  # a busy thread yields to the event loop within 0.5 ms
    worker = WorkerProcess(state_of)
    if settings.realtime:
        raise_priority()
        if os.getsid(0) == os.getppid():  # otherwise the session may be a user's terminal
            raise_session_priority()

    if notify:
        os.environ["NOTIFY_SOCKET"] = notify
    groups = ProcessGroupNames(supervisor, f"{settings.run_dir}/{process_groups.PLACE}")
    allow_reset(settings.run_dir)
    host = _build_host(settings)

    def local_endpoint() -> LocalEndpoint:
        """Return this node's identity. It is reread each time, because the key may have changed."""
        return LocalEndpoint(
            settings.name,
            settings.address,
            settings.port,
            state.identity(),
            __version__,
            suites=usable_suites(),
        )

    def remote_node(credentials: RemoteCredentials) -> RemoteNode:
        """Return the daemon of the remote node that has these *credentials*."""
        nonce = int.from_bytes(os.urandom(7), "big")
        return RemoteNode(local_endpoint(), credentials, nonce, host=host, entropy=os.urandom)

    world = World(
        settings,
        state,
        heart,
        worker,
        group_begins=groups.begin,
        group_ends=groups.end,
        remote_node=remote_node,
    )

    try:
        stored = stored_node.read(state, log)
    except PcsxError as error:
        log("main", f"{error}. {error.hint}", Priority.ERROR)
        return EXIT_SETTINGS
    except OSError as error:
        path = error.filename or settings.state_dir
        log("main", f"{path} cannot be used: {error.strerror}. {REPAIR_HINT}", Priority.ERROR)
        return EXIT_SETTINGS

    if stored.credentials is not None:  # this machine is a remote node
        return _run(world, remote_node(stored.credentials), cluster="")

    # A member has a `boot_record`. A stopped node has `away`, its cluster's last configuration.
    node = Brain(
        local_endpoint(),
        host=host,
        random=random.Random(os.urandom(16)),
        entropy=os.urandom,
        boot_record=stored.boot_record,
        away=stored.away,
        copy_reason=stored.copy_reason,
        away_cib=state.last_cib(state.cluster()) if stored.away is not None else None,
        discovery=settings.discovery,
    )
    return _run(world, node, state.cluster() if stored.boot_record is not None else "")


def _run(world: World, node: Brain | RemoteNode, cluster: str) -> int:
    """Run *node* until it exits. *cluster* is the UUID of the cluster that it enters, or empty."""
    try:
        return asyncio.run(world.run(node, cluster))
    except OSError as error:
        # Only errors from opening the local socket or the TCP port arrive here.
        log("main", f"{error}")
        return EXIT_SETTINGS


def _build_host(settings: Settings) -> Host:
    """Prepare the agents' directories and tools; return what agents need to know of this node."""
    agents_dir = os.path.join(settings.run_dir, "agents")
    os.makedirs(agents_dir, exist_ok=True)

    # The tools go into the first of these directories that works; /run may be mounted noexec.
    tool_dirs = [os.path.join(path, "compat") for path in (settings.run_dir, settings.state_dir)]
    if settings.state_dir == Settings().state_dir:
        # Only root may enter the state directory, and booth calls the tools as hacluster.
        tool_dirs.insert(1, f"{settings.state_dir}-tools/compat")
    tools, fault = place(tuple(map(os.path.abspath, tool_dirs)), node=settings.name)
    if fault:
        log("main", f"agents cannot call crm_attribute and other tools: {fault}")

    is_system_daemon = _is_system_daemon(settings)
    return Host(
        node=settings.name,
        ocf_root=settings.agents_root,
        run_dir=settings.run_dir,
        rsc_tmp="/run/resource-agents" if is_system_daemon else agents_dir,
        var_run="" if is_system_daemon else agents_dir,
        compat_dir=tools,
        compat_fault=fault,
        containers=os.path.abspath(os.path.join(settings.state_dir, containers.PLACE)),
        container_pipes=os.path.abspath(os.path.join(settings.run_dir, containers.PLACE)),
        started=started.read(settings.run_dir),
        saved_attributes=handover_file.read(settings.run_dir),
        environment=environment.read(os.environ),
        extra=(("PCSX_SOCKET", os.path.abspath(settings.socket_path)),),
    )


# --- the witness ----------------------------------------------------------------------------------

WITNESS_STATE = "/var/lib/pcsx-witness"
WITNESS_PORT = 5451


def witness_parser() -> argparse.ArgumentParser:
    """Return the parser of the arguments of `pcsx witness`."""
    parser = argparse.ArgumentParser(
        prog="pcsx witness",
        description=(
            "Run a witness, which provides a tie-breaking vote for clusters with an even number "
            "of nodes, such as two-node clusters. Run it on a machine outside the cluster. One "
            "witness can serve any number of clusters."
        ),
        epilog=(
            "Example: run pcsx witness and pcsx witness token on this machine, and then run pcsx "
            "quorum witness add TOKEN on a cluster node. Exit status: 0 for success, 1 for "
            "failure, 2 for invalid settings, 64 for an invalid command line."
        ),
        allow_abbrev=False,
    )

    parser.add_argument(
        "do",
        nargs="?",
        default="run",
        choices=("run", "token", "tokens", "revoke", "status", "forget", "can-restart"),
        help=(
            "run: run the witness in the foreground (default); token: print a token that enrolls "
            "one cluster; tokens: list the valid tokens; revoke: revoke a token; status: list the "
            "clusters; forget: delete a cluster's state while the witness is stopped; "
            "can-restart: fail if a cluster needs the vote of the witness now"
        ),
    )
    cluster_help = "the cluster's UUID (for forget), or a token id or 'all' (for revoke)"
    parser.add_argument("cluster", nargs="?", default="", help=cluster_help)

    state_dir_help = (
        f"the directory for the witness's identity and votes (default: {WITNESS_STATE})"
    )
    parser.add_argument("--state-dir", metavar="DIR", default=WITNESS_STATE, help=state_dir_help)
    address_help = "the address to listen on and to include in tokens (default: all)"
    parser.add_argument("--address", metavar="ADDRESS", default="", help=address_help)
    port_help = f"the TCP port (default: {WITNESS_PORT})"
    parser.add_argument("--port", metavar="N", type=int, default=WITNESS_PORT, help=port_help)

    parser.add_argument(
        "--for", metavar="TIME", dest="ttl", default="1h", help="a token's lifetime"
    )
    cipher_help = (
        "the cipher suite of the cluster that will use the token (default: 'fips' in FIPS mode, "
        "otherwise 'default')"
    )
    parser.add_argument(
        "--cipher", choices=[suite.value for suite in CipherSuite], help=cipher_help
    )

    parser.add_argument(
        "--json", action="store_true", help=("print the output of status and token as JSON")
    )
    return parser


def witness_main(arguments: list[str], acts: Callable[[str], bool] = lambda _what: True) -> int:
    """Run the witness daemon or the given subcommand; return the exit status.

    *acts* is asked before any change, and returns False in a dry run.
    """
    try:
        options = witness_parser().parse_args(arguments)
    except SystemExit as stop:
        return 0 if not stop.code else EXIT_USAGE
    only_reads = options.do in ("tokens", "status", "can-restart")
    if not only_reads and not acts(" ".join(["run pcsx witness", *arguments])):
        return 0
    try:
        return _run_witness_command(options)
    except PcsxError as error:
        sys.stderr.write(f"Error: {error}\n" + (f"  {error.hint}\n" if error.hint else ""))
        return EXIT_SETTINGS if options.do == "run" else 1
    except OSError as error:
        sys.stderr.write(f"Error: {error.filename or options.address}: {error.strerror or error}\n")
        return EXIT_SETTINGS if options.do == "run" else 1


def _run_witness_command(options: argparse.Namespace) -> int:
    from pcsx.daemon.io import preload, witness, witness_commands  # noqa: F401

    suites = usable_suites()
    if not 0 < options.port < 65536:
        raise Failed(f"{options.port} is not a valid port", "Use a port between 1 and 65535.")

    if options.do == "run":
        journal.make_nonblocking()
        settings = witness.WitnessSettings(options.state_dir, options.address, options.port)
        return asyncio.run(witness.WitnessDaemon(settings).run())

    witness_commands.run(options, suites)
    return 0
