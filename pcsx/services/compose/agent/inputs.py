"""The variables and secrets that Compose gets for one revision of a stack, which are in memory.

Each revision has its own directory, because the nodes check the next while the present one runs.
For the same reason, it has copies of the stack's changed files until those are installed.
"""

import hashlib
import json
import os
import shutil
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from pcsx.common.app_environment import app_directory
from pcsx.services.compose.agent.record import locate_run_directory
from pcsx.services.compose.config import StackSettings
from pcsx.system.files import write_atomically
from pcsx.text.typed_json import decode


class StackInputs:
    """Those that the parameter `inputs` of the stack with these *settings* refers to."""

    def __init__(self, settings: StackSettings) -> None:
        app, _, digest = settings.inputs.partition("/")
        directory = Path(app_directory(str(locate_run_directory()), app), "inputs", digest)
        self._settings = settings
        self._variables = directory / "variables.json"
        self._copies = directory / "copies"

    def write_variables(self, variables: Mapping[str, str]) -> None:
        self._variables.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_atomically(self._variables, json.dumps(variables), is_durable=False)

    def read_variables(self) -> dict[str, str] | None:
        """Return None if this node has not received them since it booted."""
        if not self._settings.inputs:
            return {}

        with suppress(FileNotFoundError):
            return decode(dict[str, str], json.loads(self._variables.read_bytes()))
        return None

    def write_copy(self, path: str, content: bytes) -> None:
        self._copies.mkdir(mode=0o700, exist_ok=True)
        write_atomically(self._locate_copy(path), content, is_durable=False)

    def remove_copies(self) -> None:
        with suppress(FileNotFoundError):
            shutil.rmtree(self._copies)

    def use_copies(self) -> StackSettings:
        """Return the settings with which Compose reads the files as the revision will have them."""
        settings = self._settings
        if not (settings.inputs and self._copies.exists()):
            return settings

        paths = {path: self._locate_copy(path) for path in settings.own_files}
        copies = {path: str(copy) for path, copy in paths.items() if copy.exists()}

        # Compose would look for .env beside the copy.
        dotenv = settings.own_files[-1]
        env_file = dotenv if os.path.exists(dotenv) else settings.env_file
        return settings._replace(copies=copies, env_file=env_file)

    def _locate_copy(self, path: str) -> Path:
        return self._copies / hashlib.sha256(path.encode()).hexdigest()[:12]
