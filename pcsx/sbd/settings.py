"""Parses sbd's settings in /etc/default/sbd or /etc/sysconfig/sbd, for pcsx's own SBD reader."""

import contextlib
import getopt
import os
import re
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.errors import Failed
from pcsx.sbd.disk import DISKS_MAX, DiskMessage
from pcsx.values import parse_bool, parse_count, parse_duration_ms

FILES: Final = (Path("/etc/sysconfig/sbd"), Path("/etc/default/sbd"))

_LINE: Final = re.compile(r"\s*(?:export\s+)?(SBD_\w+)=(.*)")
_OPTIONS: Final = "czC:DPRTWZhvw:d:n:p:1:2:3:4:5:t:I:F:S:s:r:"
_TIMEOUT_ACTIONS: Final = {
    "reboot": DiskMessage.RESET,
    "off": DiskMessage.OFF,
    "crashdump": DiskMessage.CRASHDUMP,
}


@dataclass(frozen=True, slots=True)
class SbdSettings:
    """The disks and the watchdog of this node, and the *name* of its slot."""

    disks: tuple[str, ...]
    name: str
    watchdog: str = "/dev/watchdog"
    needs_clean_slot: bool = False
    """Whether a message from before this boot prevents startup."""
    delay_s: int | None = 0
    """The startup delay at boot. None means the disks' `msgwait`."""
    startup_s: int = 120
    """How long to wait for the disks at startup."""
    trusts_quorum: bool = True
    """Whether a node with quorum survives the loss of the disks."""
    timeout_action: DiskMessage = DiskMessage.RESET


def settings_file() -> Path:
    """Return this distribution's settings file, which might not exist."""
    return next((file for file in FILES if file.exists()), FILES[not FILES[0].parent.is_dir()])


def read_variables() -> dict[str, str]:
    """Return the variables of this node's file; none if it does not exist."""
    file = settings_file()
    try:
        return parse_variables(file.read_text(errors="surrogateescape"))
    except FileNotFoundError:
        return {}
    except OSError as error:
        raise Failed(f"cannot read {file}: {error.strerror}") from error


def parse_variables(text: str) -> dict[str, str]:
    """Return the variables `SBD_*` in the *text* of a file."""
    variables = {}
    for line in text.replace("\\\n", "").splitlines():
        if match := _LINE.fullmatch(line):
            with contextlib.suppress(ValueError):
                variables[match[1]] = " ".join(shlex.split(match[2], comments=True))
    return variables


def with_variables(text: str, overrides: Mapping[str, str]) -> str:
    """Return the *text* of a file with *overrides* applied, keeping all other lines."""
    lines = []
    unwritten = dict(overrides)
    for line in text.replace("\\\n", "").splitlines():
        name = match[1] if (match := _LINE.fullmatch(line)) else ""
        if name not in overrides:
            lines.append(line)
        elif name in unwritten:
            lines.append(f"{name}={shlex.quote(unwritten.pop(name))}")
    lines += [f"{name}={shlex.quote(value)}" for name, value in unwritten.items()]
    return "\n".join(lines) + "\n"


def parse_disks(text: str) -> tuple[str, ...]:
    """Return the paths in a list of disks, which sbd separates by `;` and fence_sbd by `,`.

    A comma separates only before an absolute path, because the names in /dev/disk may have commas.
    """
    return tuple(dict.fromkeys(filter(None, map(str.strip, re.split(r";|,\s*(?=/|$)", text)))))


def parse_options(variables: Mapping[str, str]) -> list[tuple[str, str]]:
    """Return the options of `SBD_OPTS`, each with its value."""
    try:
        return getopt.gnu_getopt(variables.get("SBD_OPTS", "").split(), _OPTIONS)[0]
    except getopt.GetoptError as error:
        raise Failed(f"SBD_OPTS is invalid: {error}") from error


def parse_settings(variables: Mapping[str, str]) -> SbdSettings:
    """Return the settings for *variables*; raise `Failed` if a reader cannot work with them."""
    pairs = parse_options(variables)
    options = dict(pairs)

    devices = ";".join(value for name, value in pairs if name == "-d")
    disks = parse_disks(devices or variables.get("SBD_DEVICE", ""))
    if not 1 <= len(disks) <= DISKS_MAX:
        raise Failed(f"SBD_DEVICE must list 1 to {DISKS_MAX} disks, not {len(disks)}")

    watchdog = options.get("-w") or variables.get("SBD_WATCHDOG_DEV", "").strip() or "/dev/watchdog"
    if watchdog == "/dev/null":
        raise Failed("SBD_WATCHDOG_DEV is /dev/null: without a watchdog, a hung node is not fenced")

    mode = variables.get("SBD_STARTMODE") or "always"
    if mode not in ("always", "clean"):
        raise Failed(f"SBD_STARTMODE must be always or clean, not '{mode}'")

    action = options.get("-r") or variables.get("SBD_TIMEOUT_ACTION") or "reboot"
    actions = [word for word in action.split(",") if word not in ("flush", "noflush")] or ["reboot"]
    if actions[1:] or actions[0] not in _TIMEOUT_ACTIONS:
        raise Failed(f"SBD_TIMEOUT_ACTION must be reboot, off or crashdump, not '{action}'")

    return SbdSettings(
        disks,
        options.get("-n") or os.uname().nodename,
        watchdog,
        needs_clean_slot=options["-S"] != "0" if "-S" in options else mode == "clean",
        delay_s=_parse_delay_s(variables.get("SBD_DELAY_START") or "no"),
        startup_s=parse_count(options.get("-s", "")) or 120,
        trusts_quorum=parse_bool(variables.get("SBD_PACEMAKER", "")) is not False,
        timeout_action=_TIMEOUT_ACTIONS[actions[0]],
    )


def _parse_delay_s(text: str) -> int | None:
    if (is_on := parse_bool(text)) is not None:
        return None if is_on else 0
    if (delay_ms := parse_duration_ms(text)) is None:
        raise Failed(f"SBD_DELAY_START must be yes, no or a duration, not '{text}'")
    return delay_ms // 1000
