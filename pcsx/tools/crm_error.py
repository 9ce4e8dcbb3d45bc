"""`crm_error`: the texts of Pacemaker's exit codes and return codes."""

import errno
import os
from typing import Final

from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import MEANINGS, ToolError
from pcsx.tools.markup import element, joined
from pcsx.tools.port import ToolResult, shown
from pcsx.values import parse_count

_PACEMAKER_CODES: Final = (
    ("error", 201, "Error"),
    ("unknown_format", 217, "Unknown output format"),
    ("bad_nvpair", 216, "Bad name/value pair given"),
    ("already", 215, "Already in requested state"),
    ("node_unknown", 214, "Node not found"),
    ("multiple", 213, "Resource active on multiple nodes"),
    ("cib_corrupt", 212, "Could not parse on-disk configuration"),
    ("cib_save", 210, "Could not save new configuration to disk"),
    ("cib_backup", 209, "Could not archive previous configuration"),
    ("cib_modified", 208, "On-disk configuration was manually modified"),
    ("diff_resync", 207, "Application of update diff failed, requesting full refresh"),
    ("diff_failed", 206, "Application of update diff failed"),
    ("old_data", 205, "Update was older than existing configuration"),
    ("transform_failed", 204, "Schema transform failed"),
    ("schema_unchanged", 0, "Schema is already the latest available"),
    ("schema_validation", 203, "Update does not conform to the configured schema"),
    ("no_quorum", 202, "Operation requires quorum"),
)
"""Pacemaker's own return codes from -1001 downwards: name, legacy number (0: none) and text."""


def crm_error(call: ToolCall) -> ToolResult:
    """Print the meaning of the given codes, or of all codes."""
    options = call.options
    known = _codes(options.last(("exit", "rc")))
    numbers = [_number(word) for word in options.others if word]
    is_list = "list" in options or not numbers
    lines = []
    xml = []
    shown_numbers = sorted(known) if is_list else numbers
    for number in shown_numbers:
        unknown = "Unknown exit status" if "exit" in options else f"Unknown error {abs(number)}"
        key = number if options.keys() & {"exit", "rc"} else abs(number)
        name, text = known.get(key, ("CRM_EX_UNKNOWN" if "exit" in options else "Unknown", unknown))
        prefix = ""
        if "name" in options:
            prefix = f"{name:<26}  " if is_list else f"{name} - "
        lines.append(f"{number:5}: {prefix}{text}" if is_list else f"{prefix}{text}")
        values = {"code": number, "name": name if "name" in options else None, "description": text}
        xml.append(element("result-code", values))
    return shown(lines, joined(xml))


def _number(word: str) -> int:
    if (number := parse_count(word.removeprefix("-"))) is None:
        raise ToolError(f"'{word}' is not a number")
    return -number if word.startswith("-") else number


def _codes(kind: str) -> dict[int, tuple[str, str]]:
    """Return name and text of each code: `exit`, `rc`, or else the older return codes."""
    if kind == "exit":
        return {number: (f"CRM_EX_{name}", text) for number, (name, text) in MEANINGS.items()}
    known = {number: (name, os.strerror(number)) for number, name in errno.errorcode.items()}
    for index, (name, legacy_number, text) in enumerate(_PACEMAKER_CODES):
        if kind == "rc":
            known[-1001 - index] = f"pcmk_rc_{name}", text
        elif legacy_number:
            known[legacy_number] = f"pcmk_err_{'generic' if name == 'error' else name}", text
    return known | {0: ("pcmk_rc_ok" if kind == "rc" else "pcmk_ok", "OK")}


PROGRAM: Final = Program(crm_error, "name|n list|l exit|X rc|r", formats=("text", "xml"))
