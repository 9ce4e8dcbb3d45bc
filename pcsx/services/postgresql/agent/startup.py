"""Compute the parameters for the server's command line, which override all configuration files.

They raise a standby's limits to those of its primary, or restore the previous values after a failed
start.
"""

import json
import os
import time
from collections.abc import Mapping
from typing import Final

from pcsx.services.ocf.files import read_exactly

from .config_files import replace_durably
from .configuration import ServerConfiguration
from .parameters import Parameters
from .server_report import checksum
from .settings import RESERVED, STANDBY_LIMITS, limit_in

_NEVER_PINNED: Final = RESERVED | {"hba_file"}
RECHECK_S: Final = 60
"""Keys, certificates and libraries can break while the configuration stays the same."""


def recorded_limits(control: Mapping[str, str]) -> dict[str, int]:
    """Return the limits of the last primary, from the output of pg_controldata."""
    return {name: int(control.get(label, 0)) for name, label in STANDBY_LIMITS.items()}


def raised_limits(settings: Mapping[str, str], control: Mapping[str, str]) -> dict[str, str]:
    """Return the limits in *settings* that must be raised, or the standby would refuse to start."""
    return {
        name: str(needed)
        for name, needed in recorded_limits(control).items()
        if needed > limit_in(settings, name)
    }


class PreviousValues:
    """The startup parameters with which the server last ran, as a fallback for a failed start.

    No check can predict every such failure; for example, there may not be enough memory.
    """

    def __init__(self, parameters: Parameters, configuration: ServerConfiguration) -> None:
        self._parameters = parameters
        self._configuration = configuration
        self._file = f"{parameters.state_dir}/previous-values.json"

    def remember(self, running: Mapping[str, str]) -> None:
        """Store the values of a server that is running with its current configuration."""
        content = [self._parameters.version, self._checksum(), running]
        replace_durably(self._file, json.dumps(content))
        os.utime(self._file)

    def is_current(self) -> bool:
        """Return whether the stored values belong to this configuration, and are recent."""
        is_same = self._load()[0] == self._checksum()
        return is_same and abs(time.time() - os.stat(self._file).st_mtime) < RECHECK_S

    def recall(self) -> dict[str, str]:
        """Return the values to fall back on; none if the configuration has not changed."""
        settings_checksum, running = self._load()
        if settings_checksum == self._checksum():
            return {}
        return {name: value for name, value in running.items() if name not in _NEVER_PINNED}

    def _load(self) -> tuple[str, dict[str, str]]:
        try:
            version, settings_checksum, running = json.loads(read_exactly(self._file))
        except ValueError:
            return "", {}
        return (settings_checksum, running) if version == self._parameters.version else ("", {})

    def _checksum(self) -> str:
        return checksum(repr(sorted(self._configuration.values().items())))
