"""Manages the systemd unit of the SBD reader (pcsx's `sbd watch`), and the takeover from sbd."""

import os
import stat
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from pcsx.errors import Failed
from pcsx.sbd.disk import SbdDisk
from pcsx.sbd.program import sbd_command
from pcsx.sbd.settings import (
    parse_options,
    parse_settings,
    read_variables,
    settings_file,
    with_variables,
)
from pcsx.system.files import write_atomically
from pcsx.system.programs import run_program
from pcsx.system.watchdog import offer

UNIT: Final = "pcsx-sbd.service"
_SBD: Final = "sbd.service"
_WAS_ENABLED: Final = Path("/var/lib/pcsx-takeover/sbd.enabled")


def check(overrides: Mapping[str, str]) -> None:
    """Raise `Failed` unless a reader can start here, with *overrides* applied to its settings."""
    settings = parse_settings({**read_variables(), **overrides})
    sbd_command(())
    for path in settings.disks:
        try:
            if not stat.S_ISBLK(os.stat(path).st_mode):
                raise Failed(f"{path} is not a block device")
            with SbdDisk(path):
                pass
        except OSError as error:
            raise Failed(f"{path}: {error.strerror}") from error
    if not Path(settings.watchdog).is_char_device():
        raise Failed(f"the watchdog {settings.watchdog} does not exist")
    if not _try_systemctl("cat", UNIT):
        raise Failed(f"{UNIT} is not installed")


def check_enable(overrides: Mapping[str, str]) -> None:
    """Raise `Failed` unless `enable` can work."""
    if is_sbd_running():
        raise Failed("Pacemaker's sbd is running here; to replace it, run pcsx cluster takeover")
    check(overrides)


def enable(overrides: Mapping[str, str], node: str) -> None:
    """Save the variables in *overrides*, and start and enable the reader for *node*."""
    variables = read_variables()
    file = settings_file()
    if "-n" not in dict(parse_options(variables)):
        overrides = {**overrides, "SBD_OPTS": f"{variables.get('SBD_OPTS', '')} -n {node}".strip()}
    if {**variables, **overrides} != variables:
        old = file.read_text(errors="surrogateescape") if file.exists() else ""
        write_atomically(file, with_variables(old, overrides), mode=0o644)
        disable()
    _start()


def disable() -> None:
    """Stop the reader. It is disabled first, or systemd would also stop the daemon."""
    if _try_systemctl("is-enabled", UNIT):
        _systemctl("disable", UNIT)
    if _try_systemctl("is-active", UNIT):
        _systemctl("stop", UNIT)


def check_takeover() -> None:
    """Raise `Failed` unless a reader can take the place of sbd."""
    if not is_sbd_running() and not _try_systemctl("is-active", UNIT):
        raise Failed("sbd is not running here")
    check({})


def take_over() -> None:
    """Start the reader, which stops sbd and opens the watchdog at once."""
    _start()
    if _try_systemctl("is-enabled", _SBD):
        _WAS_ENABLED.parent.mkdir(parents=True, exist_ok=True)
        _WAS_ENABLED.touch()
        _systemctl("disable", _SBD)


def give_back() -> None:
    """Stop the reader, so that sbd can start with Corosync."""
    if _WAS_ENABLED.exists():
        _systemctl("enable", _SBD)
        _WAS_ENABLED.unlink()
    disable()
    offer(parse_settings(read_variables()).watchdog)


def is_sbd_running() -> bool:
    """Return whether sbd itself is running on this machine."""
    return _try_systemctl("is-active", _SBD)


def _start() -> None:
    if not _try_systemctl("start", UNIT):
        last_error = ("--identifier=pcsx-sbd", "--priority=err", "--since=-2min", "--lines=1")
        command = ("journalctl", "--quiet", "--output=cat", *last_error)
        error = run_program(command).stdout.strip()
        raise Failed(error or f"the SBD reader did not start; see journalctl -u {UNIT}")
    _systemctl("enable", UNIT)


def _try_systemctl(verb: str, unit: str) -> bool:
    try:
        _systemctl(verb, unit)
    except Failed:
        return False
    return True


def _systemctl(verb: str, unit: str) -> None:
    try:
        result = run_program(["systemctl", verb, unit])
    except OSError as error:
        raise Failed(f"systemctl: {error.strerror}") from error
    if result.returncode:
        raise Failed(f"systemctl {verb} {unit}: {result.stderr.strip()}")
