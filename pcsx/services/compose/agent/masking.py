"""Hide the values of a container's secret variables in its output and in error messages."""

from collections.abc import Iterable

from pcsx.system.app_secrets import hide_app_secrets
from pcsx.text.redact import secrets_in, without_values


def mask_secrets(text: str, variables: Iterable[tuple[str, str]]) -> str:
    """Return *text* without deployed secrets, and the passwords and keys among *variables*."""
    secrets = [secret for name, value in variables for secret in secrets_in(name, value)]
    return without_values(hide_app_secrets(text).encode(), secrets).decode(errors="replace")
