"""Starts and stops the reader's systemd unit on this machine, and changes places with sbd."""

from __future__ import annotations

import os
import stat
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from pcsx.errors import Failed
from pcsx.sbd.disk import SbdDisk
from pcsx.sbd.program import sbd_command
from pcsx.sbd.settings import (
    options_in,
    read_variables,
    settings_file,
    settings_of,
    with_variables,
)
from pcsx.watchdog import offer

UNIT: Final = "pcsx-sbd.service"
_SBD: Final = "sbd.service"
_WAS_ENABLED: Final = Path("/var/lib/pcsx-takeover/sbd.enabled")


def check(changed: Mapping[str, str]) -> None:
    """Raise `Failed` unless a reader can start here, with the variables *changed*."""
    settings = settings_of({**read_variables(), **changed})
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
    if not _holds("cat", UNIT):
        raise Failed(f"{UNIT} is not installed")


def check_enable(changed: Mapping[str, str]) -> None:
    """Raise `Failed` unless `enable` can work."""
    if runs_sbd():
        raise Failed("sbd runs here for Pacemaker; to replace it: pcsx cluster takeover")
    check(changed)


def enable(changed: Mapping[str, str], node: str) -> None:
    """Store the variables *changed*, and have a reader for *node* run now and at each boot."""
    variables, file = read_variables(), settings_file()
    if "-n" not in dict(options_in(variables)):
        changed = {**changed, "SBD_OPTS": f"{variables.get('SBD_OPTS', '')} -n {node}".strip()}
    if {**variables, **changed} != variables:
        old = file.read_text(errors="surrogateescape") if file.exists() else ""
        new = file.with_name(f".{file.name}.new")
        with new.open("w", errors="surrogateescape") as opened:
            opened.write(with_variables(old, changed))
            opened.flush()
            os.fsync(opened.fileno())
        new.replace(file)
        disable()
    _start()


def disable() -> None:
    """Stop the reader. First the daemon ceases to require it, or it would be stopped too."""
    if _holds("is-enabled", UNIT):
        _systemctl("disable", UNIT)
    if _holds("is-active", UNIT):
        _systemctl("stop", UNIT)


def check_takeover() -> None:
    """Raise `Failed` unless a reader can take the place of sbd."""
    if not runs_sbd() and not _holds("is-active", UNIT):
        raise Failed("sbd does not run here")
    check({})


def take_over() -> None:
    """Start the reader, which ends sbd and opens the watchdog at once."""
    _start()
    if _holds("is-enabled", _SBD):
        _WAS_ENABLED.parent.mkdir(parents=True, exist_ok=True)
        _WAS_ENABLED.touch()
        _systemctl("disable", _SBD)


def give_back() -> None:
    """End the reader, so that sbd can start with Corosync."""
    if _WAS_ENABLED.exists():
        _systemctl("enable", _SBD)
        _WAS_ENABLED.unlink()
    disable()
    offer(settings_of(read_variables()).watchdog)


def runs_sbd() -> bool:
    """Return whether sbd itself runs on this machine."""
    return _holds("is-active", _SBD)


def _start() -> None:
    if not _holds("start", UNIT):
        words = ("journalctl", "--unit", UNIT, "--output=cat", "--lines=10")
        log = subprocess.run(words, capture_output=True, text=True, check=False).stdout
        errors = [line[7:] for line in log.splitlines() if line.startswith("Error: ")]
        raise Failed(errors[-1] if errors else f"the reader did not start: journalctl -u {UNIT}")
    _systemctl("enable", UNIT)


def _holds(verb: str, unit: str) -> bool:
    try:
        _systemctl(verb, unit)
    except Failed:
        return False
    return True


def _systemctl(verb: str, unit: str) -> None:
    try:
        ran = subprocess.run(["systemctl", verb, unit], capture_output=True, text=True, check=False)
    except OSError as error:
        raise Failed(f"systemctl: {error.strerror}") from error
    if ran.returncode:
        raise Failed(f"systemctl {verb} {unit}: {ran.stderr.strip()}")
