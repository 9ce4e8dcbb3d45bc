"""Hide the secrets of this node's applications in what their programs have printed."""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.common.app_environment import known_secrets_directory
from pcsx.text.redact import HIDDEN

_LENGTH_MIN: Final = 4
"""Shorter values also occur inside other words."""


def hide_app_secrets(text: str) -> str:
    """Return *text* with asterisks for each secret, and for each line of one."""
    directory = known_secrets_directory(os.environ.get("PCSX_RUN_DIR", "/run/pcsx"), "*")
    values: set[str] = set()
    for path in Path("/").glob(f"{directory.lstrip('/')}/*"):
        with suppress(FileNotFoundError):  # the application has just been deleted
            values.update(path.read_text(errors="replace").splitlines())

    for value in sorted(map(str.strip, values), key=len, reverse=True):
        if len(value) >= _LENGTH_MIN:
            text = text.replace(value, HIDDEN)
    return text
