"""The envelope of `--json` output: the keys that every command's result has.

At run time, this module imports nothing from pcsx, so that the status can be printed quickly.
"""

from collections.abc import Sequence
lazy from typing import Final

lazy from pcsx.errors import FindingJson
lazy from pcsx.shell.base.envelope_model import Envelope

SCHEMA: Final = "pcsx-result/1"


def new_envelope(
    *, exit_status: int, changed: bool | None, findings: Sequence[FindingJson] = ()
) -> Envelope:
    """Return the envelope of a successful command, without its result."""
    return {
        "schema": SCHEMA,
        "ok": True,
        "exit": exit_status,
        "changed": changed,
        "findings": list(findings),
    }


def add_result(envelope: Envelope, data: object, text: str) -> Envelope:
    """Add the result to *envelope* as `data` and `text`, where present, and return it."""
    if data is not None:
        envelope["data"] = data
    if text:
        envelope["text"] = text
    return envelope
