"""`pcsx install-unit`: install what a distribution package would, such as the systemd units."""

import atexit
import os
import shlex
import shutil
import sys
from pathlib import Path

import click

from pcsx.change.intent import Intent
from pcsx.cib.security.subject import OBSERVER
from pcsx.client import Client
from pcsx.corosync.lockspaces import holds_locks
from pcsx.errors import Failed, Finding, NoCluster, Refused, TimedOut
from pcsx.protocol import GetStatus
from pcsx.shell.commands import compat
from pcsx.shell.core.run import Run
from pcsx.shell.install import installing, restarting, runtimes, standalone, trust
from pcsx.shell.procedures.leaving import QUORUM_LOST, review_stop
from pcsx.shell.procedures.lock import one_disruption_at_a_time
from pcsx.shell.sources.live import LiveSource
from pcsx.system.programs import run_attached, run_program

INTENT = Intent.LOCAL

UNITS = (
    "pcsx.service",
    "pcsx-corosync.service",
    "pcsx-witness.service",
    "pcsx-exporter.service",
    "pcsx-metrics.timer",
    "pcsx-web.service",
    "pcsx-sbd.service",
)
_PAUSE_UNIT = "pcsx-upgrading.service"
"""Keeps this node in maintenance while its files are replaced (`contrib/packaging/pause`)."""
_REMOTE_CREDENTIALS = "/var/lib/pcsx/remote.json"
"""The file that makes this machine a remote node."""
_START_RECORDS = Path("/run/pcsx/started")
_ANSWER_S = 60
_NEXT_STEPS = """To create a cluster, install pcsx on every node, and then run:
  on the first node   pcsx cluster setup NAME NODE... --fencing watchdog
  on the others       pcsx cluster accept"""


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
@click.option("--now", is_flag=True, help="Also start the daemon, now and at every boot.")
@click.option("--force", is_flag=True, help="Allow a downgrade, or a removal that is refused.")
@click.pass_obj
def command(run: Run, remove: bool, root: str, restart: bool, now: bool, force: bool) -> None:
    """Install systemd units, man pages and completions for a pip or standalone installation.

    This creates /etc/pcsx/pcsx.toml if it does not exist, links the command into /usr/local/bin and
    /usr/bin, and creates the pcsx group and the pcsx-metrics account. Distribution packages already
    do all of this. --remove also undoes `pcsx compat install`, but keeps the settings and the
    cluster state. Like `pcsx cluster stop`, it is refused if the other nodes would lose quorum.

    The standalone binary copies itself to /usr/local/bin, and --remove deletes that copy. Any other
    installation is refused if a user other than root could change its files.

    If the daemon is running, it is restarted with the installed version. The node is in maintenance
    for those few seconds, so its resources keep running. The restart waits while another node
    restarts, and is refused if the other nodes would lose quorum. If the daemon is stopped, it is
    started only with --now.

    \b
    Example: as root
        pcsx install-unit --now
    """
    if force:
        run.take({"force": True})
    if run.flag("dry-run"):
        hint = "To see the effect of stopping this node, run: pcsx cluster stop --dry-run"
        text = "install-unit does not support --dry-run"
        raise Refused([Finding.error("dry-run", "install-unit", text, hint=hint)])
    is_this_machine = os.path.realpath(root) == "/"
    if now and (remove or restart or not is_this_machine):
        raise click.UsageError("--now cannot be combined with --remove, --restart or --root")

    if restart:
        _restart(run)
        if runtimes.is_packaged():
            runtimes.remove_unused(Path("/"), runtimes.OF_PACKAGES, keep=runtimes.running_build())
        return

    files = installing.shipped()
    if not files:
        raise Failed(
            "this installation does not include unit files",
            "The units were already installed by the package. Run: systemctl enable --now pcsx",
        )
    program = installing.program()
    if is_this_machine and os.geteuid() != 0:
        raise Failed("only root can install units", f"sudo {shlex.join(program)} install-unit")
    if standalone.running_binary():
        program = [f"/{standalone.BINARY}"]

    change_files = _remove if remove else _install
    try:
        paths = change_files(run, files, Path(root).resolve(), program)
    except OSError as error:
        raise Failed(f"{error.filename or 'cannot write a file'}: {error.strerror}") from error
    if is_this_machine:
        _systemctl("daemon-reload")
    _report_paths(run, paths, "removed" if remove else "installed")
    if remove:
        return

    if is_this_machine:
        _restart_other_services(run, program)
    is_running = False
    if is_this_machine:
        is_running = _restart(run)
    if standalone.running_binary():
        runtimes.remove_unused(Path(root), runtimes.OF_BINARY, keep=runtimes.running_build())

    if now:
        _enable_daemon(run, was_running=is_running)
    elif not is_running:
        run.print("To start the daemon now and at every boot, run: systemctl enable --now pcsx")


def _report_paths(run: Run, paths: list[Path], verb: str) -> None:
    """Report the changed *paths*; the text leaves out the many man pages."""
    run.mark_changed_if(bool(paths))
    run.give({verb: [str(path) for path in paths]})
    for path in paths:
        if path.suffix not in (".5", ".7", ".8"):
            run.print(f"{verb} {path}")


def _enable_daemon(run: Run, *, was_running: bool) -> None:
    """Start the daemon now and at every boot."""
    if _systemctl("--quiet", "enable", "--now", "pcsx.service") != 0:
        raise Failed("systemd did not start the daemon", "To see why, run: journalctl -u pcsx")
    run.mark_changed_if(not was_running)
    run.print("The daemon is running, and starts at every boot.")
    if not was_running:
        run.print(_NEXT_STEPS)


def _install(run: Run, files: list[installing.File], root: Path, program: list[str]) -> list[Path]:
    """Install pcsx below *root*, and return the changed paths."""
    paths = []
    is_this_machine = root == Path("/")

    mask = os.umask(0o022)  # other users must be able to enter the new directories
    try:
        if binary := standalone.running_binary():
            if is_this_machine:
                standalone.check_machine(allows_downgrade=run.force)
            paths = standalone.install(binary, runtimes.running_build(), root)
        elif is_this_machine:
            _check_location(run, program[0], files)
        paths += installing.install(files, root, program)
    finally:
        os.umask(mask)

    if is_this_machine:
        _add_accounts()
    return paths


def _remove(run: Run, files: list[installing.File], root: Path, program: list[str]) -> list[Path]:
    """Uninstall pcsx below *root*, and return the removed paths."""
    if root == Path("/"):
        if standalone.running_binary():
            standalone.require_no_package()
        if _is_witness_running() and _is_witness_needed(program):
            text = "a cluster could lose quorum without the witness on this machine"
            run.judge([Finding.error(QUORUM_LOST, "witness", text, force=QUORUM_LOST)])
        with one_disruption_at_a_time(run):
            _review_daemon_stop(run)
            _stop_daemon()
        _systemctl("disable", "--now", *UNITS)
        compat.remove(run, [])
        shutil.rmtree("/var/lib/pcsx-tools", ignore_errors=True)

    paths = installing.remove(files, root, program)
    if standalone.running_binary():
        if (binary := root / standalone.BINARY).exists():
            binary.unlink()
            paths.append(binary)
        # This process runs from one of them.
        atexit.register(runtimes.remove_all, root, runtimes.OF_BINARY)
    return paths


def _restart_other_services(run: Run, program: list[str]) -> None:
    """Restart the services that run no resources, as the packages' `hooks` do."""
    _systemctl("try-restart", "pcsx-exporter.service", "pcsx-web.service")
    if not _is_witness_running():
        return
    if _is_witness_needed(program) or _systemctl("try-restart", "pcsx-witness.service") != 0:
        run.warn("the witness is still running the previous version")


def _is_witness_running() -> bool:
    return _is_active("pcsx-witness.service")


def _is_witness_needed(program: list[str]) -> bool:
    # The survivor of two nodes loses quorum as soon as its witness is gone.
    result = run_program([*program, "witness", "can-restart"])
    sys.stderr.write(result.stderr)
    return result.returncode != 0


def _review_daemon_stop(run: Run) -> None:
    """Raise `Refused` if `pcsx cluster stop` would refuse to stop this node."""
    if os.path.exists(_REMOTE_CREDENTIALS):  # a remote node has no vote
        return
    try:
        client = Client(timeout_s=_ANSWER_S)
        review_stop(run, client, [client.call(GetStatus())["cluster"]["me"]])
    except NoCluster:
        pass  # the daemon or the node is stopped already, or is not in a cluster
    except TimedOut as error:
        text = f"the other nodes might lose quorum without this one ({error})"
        run.judge([Finding.error(QUORUM_LOST, "cluster", text, force=QUORUM_LOST)])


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
    if groupadd := shutil.which("groupadd"):
        run_attached([groupadd, "--system", "--force", "pcsx"])
    if useradd := shutil.which("useradd"):
        account = ["--system", "--user-group", "--home-dir=/", "--shell=/usr/sbin/nologin"]
        run_program([useradd, *account, OBSERVER])


def _systemctl(*words: str) -> int:
    """Call systemctl and return its exit status, or 1 if systemd is not running."""
    if not os.path.isdir("/run/systemd/system"):
        return 1
    return run_attached(["systemctl", *words])


def _is_active(unit: str) -> bool:
    return _systemctl("--quiet", "is-active", unit) == 0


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
    shown = run_program(words).stdout.split()
    has_failed = "Result=success" not in shown and _may_run_resources()
    if has_failed or "MainPID=0" not in shown or "Result=timeout" in shown:
        raise Failed(
            "nothing was removed, because the daemon or its resources might still be running",
            "To see why, run: journalctl -u pcsx\n"
            "Once they are stopped, run this and try again: systemctl reset-failed pcsx",
        )


def _restart(run: Run) -> bool:
    """Restart the daemon if it is running, and return whether it was restarted."""
    if not _is_active("pcsx.service"):
        return False
    # The restart may be put off or have to wait, and the resources must be monitored meanwhile.
    # A reload ends the maintenance. If that fails, the unit stays and tries again later.
    if _is_active(_PAUSE_UNIT):
        has_reloaded = _systemctl("reload", _PAUSE_UNIT) == 0
        if has_reloaded:
            _systemctl("stop", _PAUSE_UNIT)

    def restart_daemon() -> None:
        if _systemctl("restart", "pcsx.service") != 0:
            raise Failed("the daemon did not start again", "To see why, run: journalctl -u pcsx")

    restarting.DaemonRestart(
        LiveSource(_ANSWER_S),
        restart_daemon,
        run.note,
        holds_locks=holds_locks(),
        is_busy_remote=os.path.exists(_REMOTE_CREDENTIALS) and _may_run_resources(),
    ).run()
    run.print("The daemon was restarted. Its resources kept running.")
    return True
