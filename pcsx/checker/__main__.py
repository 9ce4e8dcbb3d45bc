"""Entry point for the agent `ocf:pcsx:checker`: `run STATE-FILE`, or `try` for one attempt."""

import os
import sys
from pathlib import Path

from pcsx.system.imports import defer_imports, discard_annotations
lazy from pcsx.checker.attempts import attempt_of
lazy from pcsx.checker.main import main
lazy from pcsx.cib.resources.health_checks import parse
lazy from pcsx.errors import Refused


def try_once(text: str) -> int:
    """Run the check *text* once. Print the OCF exit reason, and return the OCF exit code."""
    try:
        # OCF_ERR_GENERIC
        reason = attempt_of(parse(text))()
        status = 1
    except Refused as error:
        # OCF_ERR_CONFIGURED
        reason = error.findings[0].text
        status = 6
    if not reason:
        return 0
    print(f"ocf-exit-reason:{reason}", file=sys.stderr)
    return status


if __name__ == "__main__":
    if sys.argv[1] == "try":
        defer_imports()
        sys.exit(try_once(os.environ.get("OCF_RESKEY_check", "")))  # noqa: SIM112

    discard_annotations()
    main(Path(sys.argv[2]), os.environ["PCSX_NODE"])
