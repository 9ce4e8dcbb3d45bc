"""The agent `ocf:pcsx:checker` calls this: `run STATE-FILE`, or `try` for a single attempt."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from pcsx.checker.attempts import attempt_of
from pcsx.cib.checks import parse
from pcsx.errors import Refused


def try_once(text: str) -> int:
    """Try the check *text*; return an agent's exit code, and print its reason as agents do."""
    try:
        reason, status = attempt_of(parse(text))(), 1
    except Refused as error:
        reason, status = error.findings[0].text, 6
    if not reason:
        return 0
    print(f"ocf-exit-reason:{reason}", file=sys.stderr)
    return status


if __name__ == "__main__":
    if sys.argv[1] == "try":
        sys.exit(try_once(os.environ.get("OCF_RESKEY_check", "")))  # noqa: SIM112
    from pcsx.checker.main import main

    main(Path(sys.argv[2]), os.environ["PCSX_NODE"])
