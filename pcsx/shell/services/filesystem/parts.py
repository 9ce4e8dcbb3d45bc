"""The storage part of recipes that mounts a file system."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.shell.services.recipes.part import RecipePart
from pcsx.shell.services.recipes.template import (
    Values,
)

_TAGGED_DEVICE: Final = r"((?:PART)?(?:UUID|LABEL))=([\w.:@+-]+)"


class FileSystemMount(RecipePart):
    """The file system of the values `device` and `fstype`, mounted at `directory`."""

    text = """
primitive ${id}-fs ocf:heartbeat:Filesystem params device=$device directory=$directory \\
  fstype=$fstype op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
"""
    members = ("${id}-fs",)
    patterns = {"device": _TAGGED_DEVICE}

    def derive(self, values: Values) -> Values:
        # Older versions of the agent take only paths.
        if tag := re.fullmatch(_TAGGED_DEVICE, values["device"]):
            return {"device": f"/dev/disk/by-{tag[1].lower()}/{tag[2]}"}
        return {}

    def needs(self, values: Values, node: MachineFacts) -> Iterable[Unmet]:
        return needs.file_system(node, values["device"], values["directory"], values["fstype"])
