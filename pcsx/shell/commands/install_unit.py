"""`pcsx install-unit`: install what a distribution package would, such as the systemd units."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from pathlib import Path

import click

from pcsx.change.intent import Intent
from pcsx.corosync.lockspaces import holds_locks
from pcsx.errors import Failed
from pcsx.shell.commands import compat
from pcsx.shell.core.run import Run
from pcsx.shell.install import installing, restarting, trust
from pcsx.shell.sources.live import LiveSource

INTENT = Intent.LOCAL

UNITS = (
    "pcsx.service", "pcsx-corosync.service", "pcsx-witness.service", "pcsx-exporter.service",
    "pcsx-metrics.timer", "pcsx-web.service", "pcsx-sbd.service",
)  # fmt: skip
_PAUSE_UNIT = "pcsx-upgrading.service"
"""Keeps this node in maintenance while its files are replaced (`contrib/packaging/pause`)."""
_REMOTE_CREDENTIALS = "/var/lib/pcsx/remote.json"
"""The file that makes this machine a remote node."""
_START_RECORDS = Path("/run/pcsx/started")
_ANSWER_S = 60


@click.command("install-unit", context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--remove", is_flag=True, help="Stop the daemon and remove the installed files.")
@click.option(
    "--root", metavar="DIR", default="/", help="Install under DIR, for building an image."
)
@click.option(
    "--restart",
    is_flag=True,
    help=("Restart the daemon if it is running, but do not install anything."),
)
@click.pass_obj
def command(run: Run, remove: bool, root: str, restart: bool) -> None:
    """Install systemd units, man pages and completions for a pip or standalone installation.

    This creates /etc/pcsx/pcsx.toml if it does not exist, links the command into /usr/local/bin and
    /usr/bin, and creates the pcsx group and the pcsx-metrics account. Distribution packages already
    do all of this. --remove also undoes `pcsx compat install`, but keeps the settings and the
    cluster state.

    If the daemon is running, it is restarted with the installed version. The node is in maintenance
    for those few seconds, so its resources keep running. The restart waits while another node
    restarts, and is refused if the other nodes would lose quorum. If the daemon is stopped, it is
    not started.

    \b
    Example: as root, after installing with pip
        pcsx install-unit
    """
    if restart:
        _restart(run)
        return
    files = installing.shipped()
    if not files:
        raise Failed(
            "this installation does not include unit files",
            "The units were already installed by the package. Run: systemctl enable --now pcsx",
        )
    is_this_machine, program = os.path.realpath(root) == "/", installing.program()
    if is_this_machine and os.geteuid() != 0:
        raise Failed("only root can install units", f"sudo {shlex.join(program)} install-unit")
    try:
        if remove:
            if is_this_machine:
                _stop_daemon()
                _systemctl("disable", "--now", *UNITS)
                compat.remove(run, [])
                shutil.rmtree("/var/lib/pcsx-tools", ignore_errors=True)
            paths = installing.remove(files, Path(root), program)
        else:
            if is_this_machine:
                _check_location(run, program[0], files)
            paths = installing.install(files, Path(root), program)
            if is_this_machine:
                _add_accounts()
    except OSError as error:
        raise Failed(f"{error.filename}: {error.strerror}") from error
    if is_this_machine:
        _systemctl("daemon-reload")
    run.changed = bool(paths or run.changed)
    run.give({"removed" if remove else "installed": [str(path) for path in paths]})
    for path in paths:
        if path.suffix not in (".5", ".7", ".8"):
            run.print(f"{'removed' if remove else 'installed'} {path}")
    if remove:
        return
    if not is_this_machine or not _restart(run):
        run.print("To start the daemon now and at every boot, run: systemctl enable --now pcsx")


def _check_location(run: Run, program: str, files: list[installing.File]) -> None:
    """Refuse a program that others can replace, and warn about one that they cannot run."""
    paths = trust.code_paths(program)
    hint = "To install pcsx in /opt/pcsx, run this in the source directory: sudo make install"
    trust.require_root_only([*paths, *(file.source for file in files)], hint)
    if private := trust.find_private_directory(paths):
        run.warn(
            f"only root can enter {private}, so the exporter, the web UI and the witness cannot "
            f"start. {hint}"
        )


def _add_accounts() -> None:
    """Create the group that may use the daemon's socket, and the account of the exporter."""
    from pcsx.cib.subject import OBSERVER

    if groupadd := shutil.which("groupadd"):
        subprocess.run([groupadd, "--system", "--force", "pcsx"], check=False)
    if useradd := shutil.which("useradd"):
        account = ["--system", "--user-group", "--home-dir=/", "--shell=/usr/sbin/nologin"]
        subprocess.run([useradd, *account, OBSERVER], check=False, capture_output=True)


def _systemctl(*words: str) -> int:
    """Call systemctl and return its exit status, or 1 if systemd is not running."""
    if not os.path.isdir("/run/systemd/system"):
        return 1
    return subprocess.run(["systemctl", *words], check=False).returncode


def _may_run_resources() -> bool:
    """Return whether the daemon has started a resource that it has not stopped since."""
    return any(_START_RECORDS.glob("*.json"))


def _stop_daemon() -> None:
    """Stop the daemon, or raise `Failed`. The packages have the same check in their `hooks`."""
    if not os.path.isdir("/run/systemd/system"):
        return
    _systemctl("--quiet", "stop", "pcsx-corosync.service", "pcsx.service")
    # `systemctl stop` also succeeds if the unit fails or times out while it stops.
    words = ["systemctl", "show", "--property=MainPID,Result", "pcsx.service"]
    shown = subprocess.run(words, capture_output=True, text=True, check=False).stdout.split()
    has_failed = "Result=success" not in shown and _may_run_resources()
    if has_failed or "MainPID=0" not in shown or "Result=timeout" in shown:
        raise Failed(
            "nothing was removed, because the daemon or its resources might still be running",
            "To see why, run: journalctl -u pcsx\n"
            "Once they are stopped, run this and try again: systemctl reset-failed pcsx",
        )


def _restart(run: Run) -> bool:
    """Restart the daemon if it is running, and return whether it was restarted."""
    if _systemctl("--quiet", "is-active", "pcsx.service"):
        return False
    # The restart may be put off or have to wait, and the resources must be monitored meanwhile.
    # A reload ends the maintenance. If that fails, the unit stays and tries again later.
    is_paused = not _systemctl("--quiet", "is-active", _PAUSE_UNIT)
    if is_paused and not _systemctl("reload", _PAUSE_UNIT):
        _systemctl("stop", _PAUSE_UNIT)

    def restart_daemon() -> None:
        if _systemctl("restart", "pcsx.service"):
            raise Failed("the daemon did not start again", "To see why, run: journalctl -u pcsx")

    is_kept = restarting.DaemonRestart(
        LiveSource(_ANSWER_S), restart_daemon, run.note, holds_locks=holds_locks(),
        is_busy_remote=os.path.exists(_REMOTE_CREDENTIALS) and _may_run_resources(),
    ).run()  # fmt: skip
    outcome = (
        "kept running"
        if is_kept
        else (
            "were first moved to other nodes, because another node is running an older version of "
            "pcsx"
        )
    )
    run.print(f"The daemon was restarted. Its resources {outcome}.")
    return True
