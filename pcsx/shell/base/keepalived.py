"""Recognize a keepalived.conf, which users may try to load."""

import re
from typing import Final

from pcsx.errors import Failed
lazy from pcsx.change.rules.virtual_ips import KEEPALIVED_GUIDE

_BLOCK: Final = re.compile(
    rb"^[ \t]*(?:global_defs|vrrp_(?:instance|script|sync_group)|virtual_server)\b[^\n{]*\s*\{",
    re.MULTILINE,
)
_OWN_FORMAT: Final = re.compile(rb"\A\s*<|^primitive\s", re.MULTILINE)
"""XML and crm syntax, in which a parameter could quote a part of keepalived's configuration."""


def refuse_keepalived_conf(data: bytes, name: str) -> None:
    """Raise `Failed` if *data*, the content of the file *name*, is a keepalived.conf."""
    if not _OWN_FORMAT.search(data) and _BLOCK.search(data):
        text = f"{name} is a keepalived configuration, which pcsx cannot read"

        raise Failed(text, f"{KEEPALIVED_GUIDE} for the equivalent commands and the change-over.")
