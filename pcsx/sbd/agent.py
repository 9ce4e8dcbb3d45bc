"""The entry point behind `agents/bundled/sbd.py`.

Without arguments it is the SBD fence agent. With an argument it runs a management task of
`ocf:pcsx:sbd`, such as enabling the reader, which is pcsx's replacement for `sbd watch`.
"""

import json
import os
import sys

from pcsx.errors import Failed
lazy from pcsx.sbd import service
lazy from pcsx.sbd.fence import SbdAgent
lazy from pcsx.sbd.settings import read_variables
lazy from pcsx.system.watchdog import is_system_daemon


def main(arguments: list[str]) -> int:
    """Run the task in *arguments*, or else the fencing action on standard input."""
    try:
        sys.stdout.write(_manage(arguments[0]) if arguments else _fence())
    except (Failed, OSError) as error:
        prefix = os.environ.get("OCF_EXIT_REASON_PREFIX", "")
        print(f"{prefix}{error}", file=sys.stderr)
        return 1
    return 0


def _fence() -> str:
    lines = (line.rstrip("\n").partition("=") for line in sys.stdin)
    return SbdAgent({name: value for name, _, value in lines}).run()


def _manage(task: str) -> str:
    if task == "variables":
        return json.dumps(read_variables())
    if not is_system_daemon(os.environ.get("PCSX_RUN_DIR", "/")):
        raise Failed(
            "only the system daemon can manage sbd, and this daemon's run directory is not under "
            "/run"
        )
    overrides = {
        name.removeprefix("OCF_RESKEY_"): value
        for name, value in os.environ.items()
        if name.startswith("OCF_RESKEY_SBD_")
    }
    tasks = {
        "check-enable": lambda: service.check_enable(overrides),
        "enable": lambda: service.enable(overrides, os.environ["PCSX_NODE"]),
        "disable": service.disable,
        "check-takeover": service.check_takeover,
        "take-over": service.take_over,
        "give-back": service.give_back,
    }
    if task not in tasks:
        raise Failed(f"unknown action '{task}'")
    tasks[task]()
    return ""
