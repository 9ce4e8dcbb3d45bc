"""How the unit of an application gets its variables and secrets, from files in the run directory.

The agent `ocf:pcsx:deployment` writes them before the unit starts.
"""

import re
from collections.abc import Iterable
from typing import Final

META: Final = "pcsx-environment"
"""The meta attribute of the unit's resource: the application's id, and its secrets' names.

A sandbox's directory follows, and then the paths at which the unit sees what is below that.
"""
SANDBOX_PATH: Final = re.compile(r"(/[\w.@+-]+)+")
VARIABLE_NAME: Final = re.compile("[A-Za-z_][A-Za-z0-9_]{0,127}")
APP_ID: Final = re.compile(r"\w[\w.-]{0,99}")


def app_directory(run_dir: str, app: str) -> str:
    return f"{run_dir}/apps/{app}"


def variables_file(run_dir: str, app: str) -> str:
    return f"{app_directory(run_dir, app)}/variables"


def credentials_directory(run_dir: str, app: str) -> str:
    return f"{app_directory(run_dir, app)}/credentials"


def known_secrets_directory(run_dir: str, app: str) -> str:
    """It also has those of earlier revisions, which the journal may still show."""
    return f"{app_directory(run_dir, app)}/known-secrets"


def format_meta(app: str, secrets: Iterable[str], sandbox: Iterable[str] = ()) -> str:
    return " ".join((app, *secrets, *sandbox))


def list_unit_settings(meta: str, run_dir: str) -> list[str]:
    """Return the lines for the section `[Service]` that the value of `META` asks for."""
    app, *words = meta.split() or [""]
    sandbox = [word for word in words if SANDBOX_PATH.fullmatch(word)]
    secrets = [word for word in words if word not in sandbox]

    # Anything else could add other settings to the unit.
    if not (APP_ID.fullmatch(app) and all(map(VARIABLE_NAME.fullmatch, secrets))):
        return []

    credentials = credentials_directory(run_dir, app)
    return [
        f"EnvironmentFile={variables_file(run_dir, app)}",
        *(f"LoadCredential={name}:{credentials}/{name}" for name in secrets),
        *(_list_sandbox_settings(*sandbox) if sandbox else ()),
    ]


def _list_sandbox_settings(directory: str, *paths: str) -> list[str]:
    """The program has the original's secrets, so it must not reach its data, sockets or clients."""
    return [
        "PrivateNetwork=yes",
        "PrivateTmp=yes",
        "ProtectSystem=strict",
        "ProtectHome=read-only",
        "TemporaryFileSystem=/run",
        *(f"BindPaths={directory}{path}:{path}" for path in paths),
    ]
