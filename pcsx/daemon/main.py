"""The entry points of `pcsx daemon` and `pcsx panic`.

The daemon is a supervisor with two children: the *heart* sends heartbeats and feeds the watchdog,
and the *brain* does everything else.

Exit status: 0 after a clean shutdown; 2 for invalid settings, or an unusable file or port; 64 for
an invalid command line; 70 or 71 after five crashes within five minutes (70 for an exception),
after which nothing is restarted; 72 if an operation cannot be killed.
"""

import argparse
import os
import socket
import sys
from dataclasses import fields
from pathlib import Path

from pcsx.daemon.io import journal, panic, process_groups
from pcsx.daemon.io.fips_mode import usable_suites
from pcsx.daemon.io.heart import HeartSettings, run_heart
from pcsx.daemon.io.lease.deadline import SharedDeadline, open_machine_deadline
from pcsx.daemon.io.state_lock import lock_state_directory
from pcsx.daemon.io.supervisor import supervise
from pcsx.daemon.settings import Settings, read_settings
from pcsx.errors import Failed, PcsxError
from pcsx.ring.port import Priority
from pcsx.system.fencing_hardware import TEST_WATCHDOG_VARIABLE, hardware_root
from pcsx.system.imports import complete_imports
from pcsx.system.own_address import require_possible_address
from pcsx.text.saved_text import text_of
lazy from pcsx.daemon.io.brain import run_brain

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
        color=False,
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
        lock_state_directory(settings.state_dir)
    except PcsxError as error:
        sys.stderr.write(f"Error: {error}\n" + (f"  {error.hint}\n" if error.hint else ""))
        return EXIT_SETTINGS
    except OSError as error:
        sys.stderr.write(f"Error: {error.filename}: {error.strerror}\n")
        return EXIT_SETTINGS

    complete_imports()  # a failing disk must not stall the supervisor or the heart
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
        return run_brain(
            settings,
            heart_end,
            supervisor,
            notify,
            deadline=deadline,
            is_system_daemon=_is_system_daemon(settings),
        )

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
