"""Reads the token of the fence device, which a user may keep out of the configuration."""

from pcsx.services.hetzner.agent.api import HetznerError
from pcsx.services.hetzner.config import TOKEN
lazy from pcsx.agents.invoke import SECRET, SECRETS_DIR


def resolve_token(device: str, value: str) -> str:
    """Return the token that *value*, the parameter of the fence *device*, stands for."""
    if ":" not in value:  # the import below takes longer than a request
        return value

    if value != SECRET:
        return value

    path = f"{SECRETS_DIR}/{device}/{TOKEN}"
    try:
        with open(path, errors="replace") as file:
            return file.read().strip()
    except OSError as error:
        raise HetznerError(f"cannot read {path} ({error.strerror})") from None
