"""The full names of systemd units."""

from typing import Final

_UNIT_KINDS: Final = (".service", ".socket", ".mount", ".timer", ".path", ".target")


def unit_of(type_: str) -> str:
    """Return the systemd unit for a resource type; without a suffix it is a service."""
    return type_ if type_.endswith(_UNIT_KINDS) else f"{type_}.service"
