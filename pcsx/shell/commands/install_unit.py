"""`pcsx install-unit`: install what a distribution package would, such as the systemd units."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
from pathlib import Path

import click

from pcsx.corosync.lockspaces import holds_locks
from pcsx.errors import Failed, NoCluster
from pcsx.shell import installing, restarting
from pcsx.shell.commands import compat
from pcsx.shell.core.run import Run

UNITS = (
    "pcsx.service", "pcsx-corosync.service", "pcsx-witness.service", "pcsx-exporter.service",
    "pcsx-metrics.timer", "pcsx-web.service", "pcsx-sbd.service",
)  # fmt: skip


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
    for those few seconds, so its resources keep running. If the daemon is stopped, it is not
    started.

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
    is_this_machine, program = root == "/", installing.program()
    if is_this_machine and os.geteuid() != 0:
        raise Failed("only root can install units", f"sudo {shlex.join(program)} install-unit")
    try:
        if remove:
            if is_this_machine:
                _systemctl("disable", "--now", *UNITS)
                compat.remove(run, [])
                shutil.rmtree("/var/lib/pcsx-tools", ignore_errors=True)
            paths = installing.remove(files, Path(root), program)
        else:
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


def _restart(run: Run) -> bool:
    """Restart the daemon if it is running, and return whether it was restarted."""
    if _systemctl("--quiet", "is-active", "pcsx.service"):
        return False
    program = installing.program()

    def query(*words: str) -> restarting.Status | None:
        result = subprocess.run([*program, "--json", *words], capture_output=True, check=False)
        if result.returncode == NoCluster.exit_status:
            return None
        if result.returncode:
            raise Failed(f"cannot restart the daemon: {result.stderr.decode().strip()}")
        data: restarting.Status = json.loads(result.stdout)["data"]
        return data

    def set_maintenance(node: str, on: bool) -> None:
        word = "maintenance" if on else "unmaintenance"
        result = subprocess.run(
            [*program, "node", word, node], capture_output=True, text=True, check=False
        )
        if result.returncode:
            raise Failed(f"cannot restart the daemon: {result.stderr.strip()}")

    def restart_daemon() -> None:
        if _systemctl("restart", "pcsx.service"):
            raise Failed("the daemon did not start again", "To see why, run: journalctl -u pcsx")

    def outdated() -> list[str]:
        ring = query("ring", "status")
        return list(ring["feature"]["held_back"]) if ring is not None else []

    is_kept = restarting.restart(
        lambda: query("status"), set_maintenance, restart_daemon,
        holds_locks=holds_locks(), outdated=outdated,
    )  # fmt: skip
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
