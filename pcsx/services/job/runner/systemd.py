"""Read and control systemd units through systemctl."""

from pathlib import Path
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.system.polling import poll
from pcsx.system.programs import run_program

UNIT_DIRECTORY: Final = Path("/run/systemd/system")
_RETRY_S: Final = 10.0


def systemctl(*arguments: str, check: bool = True) -> str:
    """Return the output of systemctl. With *check*, retry and then raise `ActionFailed`."""
    # systemd does not answer while it is executed again, and a failed stop would fence the node.
    for _ in poll(_RETRY_S, _RETRY_S / 20):
        result = run_program(["systemctl", *arguments])
        if not (check and result.returncode):
            return result.stdout

    reason = " ".join(result.stderr.split()) or f"exit status {result.returncode}"
    raise ActionFailed(f"systemctl {arguments[0]} failed ({reason})")


def read_properties(unit: str, *names: str) -> dict[str, str]:
    """Return the properties *names* of *unit*."""
    output = systemctl("show", f"--property={','.join(names)}", "--", unit)
    return dict(line.partition("=")[::2] for line in output.splitlines())


def find_active(*units: str) -> list[str]:
    """Return those of *units* that are running, starting or stopping, or are queued to."""
    output = systemctl("show", "--property=ActiveState,Job", "--", *units)
    active = []
    for unit, block in zip(units, output.strip().split("\n\n"), strict=True):
        properties = dict(line.partition("=")[::2] for line in block.splitlines())
        if properties["ActiveState"] not in ("inactive", "failed") or properties.get("Job"):
            active.append(unit)
    return active


def has_processes(unit: str) -> bool:
    """Return whether *unit* has processes, which some can leave behind when they stop."""
    count = read_properties(unit, "TasksCurrent").get("TasksCurrent", "")
    return count.isdecimal() and 0 < int(count) < 1 << 32  # the largest number means none
