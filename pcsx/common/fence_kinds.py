"""Kinds of fence devices whose agents pcsx does not call directly."""

from collections.abc import Mapping
from typing import Final

PLUGIN_PREFIX: Final = "external/"


def is_plugin(type_: str) -> bool:
    """Return whether *type_* is a plugin of cluster-glue that pcsx can run."""
    return type_.startswith(PLUGIN_PREFIX)


def is_sbd(type_: str, params: Mapping[str, str]) -> bool:
    """Return whether a device of *type_* with *params* fences by a message on sbd's disks."""
    return type_ == "fence_sbd" or "external/sbd" in (type_, params.get("plugin"))
