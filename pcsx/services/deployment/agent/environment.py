"""Write an application's variables and secrets where systemd reads them, which is in memory."""

import re
from contextlib import suppress
from pathlib import Path

from pcsx.common.app_environment import (
    credentials_directory,
    known_secrets_directory,
    variables_file,
)
from pcsx.files.store import FileStore
from pcsx.services.deployment.agent.markers import Markers
from pcsx.services.deployment.config import SALT_BYTES, Deployment
from pcsx.system.files import write_atomically


def _read_secrets(store: FileStore, deployment: Deployment) -> dict[str, bytes]:
    return {name: store.read(digest)[SALT_BYTES:] for name, digest in deployment.secrets.items()}


def read_variables(store: FileStore, deployment: Deployment) -> dict[str, str]:
    # A secret that no variable can hold, such as a key in DER, is only a credential.
    variables = dict(deployment.env)
    for name, value in _read_secrets(store, deployment).items():
        with suppress(UnicodeDecodeError):
            if b"\0" not in value:
                variables[name] = value.decode()
    return variables


def write_environment(store: FileStore, deployment: Deployment) -> None:
    run_dir = Markers(deployment.app).run_dir
    secrets = _read_secrets(store, deployment)

    credentials = Path(credentials_directory(run_dir, deployment.app))
    credentials.mkdir(mode=0o700, exist_ok=True)
    for path in credentials.iterdir():
        if path.name not in secrets:
            path.unlink()

    known = Path(known_secrets_directory(run_dir, deployment.app))
    known.mkdir(mode=0o700, exist_ok=True)
    for name, value in secrets.items():
        write_atomically(known / deployment.secrets[name], value, is_durable=False)
        write_atomically(credentials / name, value, is_durable=False)

    variables = read_variables(store, deployment)
    lines = "".join(f"{name}={_quote(value)}\n" for name, value in variables.items())
    write_atomically(variables_file(run_dir, deployment.app), lines, is_durable=False)


def _quote(value: str) -> str:
    """Return *value* as systemd's `EnvironmentFile` needs it. A newline stands for itself."""
    return '"' + re.sub(r'["\\$`]', r"\\\g<0>", value) + '"'
