"""Read the secrets in the services' environment files, which their output may quote."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.cib.document import Cib
from pcsx.text.redact import secrets_in

SECRET_LENGTH_MIN: Final = 8
"""A shorter value counts only if its name shows that it is secret. Most are numbers or flags."""
_SIZE_MAX: Final = 1 << 20


def read_environment_secrets(cib: Cib) -> list[str]:
    """Return the values in this node's `env_file` of each resource that may be secret."""
    configuration = cib.tree.iterfind("configuration//nvpair")
    settings = {pair.get("value", "") for pair in configuration}
    pairs = cib.tree.iterfind("configuration/resources//nvpair[@name='env_file']")

    secrets = []
    for path in sorted({pair.get("value", "") for pair in pairs}):
        for name, value in _read_variables(Path(path)):
            secrets += secrets_in(name, value)
            # An address or a path that the configuration has too must stay readable there.
            if len(value) >= SECRET_LENGTH_MIN and value not in settings:
                secrets.append(value)
    return secrets


def _read_variables(path: Path) -> Iterator[tuple[str, str]]:
    text = ""
    with suppress(OSError):
        if path.is_file():  # a pipe would block
            with path.open(errors="replace") as file:
                text = file.read(_SIZE_MAX)

    for line in text.splitlines():
        name, separator, value = line.partition("=")
        # The further lines of a quoted value, such as a private key, have no name.
        if not (separator and value.strip("=\"' ")):
            name = ""
            value = line
        yield name.strip(), value.strip().strip("\"'")
