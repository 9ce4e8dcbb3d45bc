"""Detects Pacemaker and Corosync on this machine, which would manage the same services.

Only processes in the daemon's own network and PID namespaces count, which excludes containers and
test networks.
"""

from typing import Final

from pcsx.agents.types import Exit, Invocation
from pcsx.errors import Finding, Refused

PROGRAMS: Final = {"pacemakerd": "Pacemaker", "corosync": "Corosync"}
"""The display names of cluster managers, by process name."""
CODE: Final = "other-manager"
"""The code of the error, which --force overrides."""
SEARCH_FAILED: Final = "possibly another cluster manager"
"""A code that a node lists in place of the managers. No user sees it, and it must not change."""
_SEARCH_SCRIPT: Final = f"""
here=$(readlink /proc/self/ns/net /proc/self/ns/pid)
for found in $(grep -lsE '^Name:[[:space:]]+({"|".join(PROGRAMS)})$' /proc/[0-9]*/status); do
  process=${{found%/status}}
  [ "$(readlink "$process/ns/net" "$process/ns/pid")" = "$here" ] && cat "$process/comm"
done
exit 0
"""


def search_command() -> Invocation:
    """Return the command that prints the process names of other managers, one per line."""
    return Invocation(("/bin/sh", "-c", _SEARCH_SCRIPT), (("PATH", "/usr/bin:/bin"),), b"", 15_000)


def parse_search_output(exit: Exit) -> tuple[str, ...]:
    """Return the running managers, from the output of `search_command`."""
    if exit.code != 0:  # a search that ended early may have missed one
        return (SEARCH_FAILED,)
    names = set(exit.stdout.decode(errors="replace").split())
    return tuple(title for name, title in PROGRAMS.items() if name in names)


def refusal(node: str, managers: tuple[str, ...]) -> Finding:
    """Return the finding that *managers* are running on *node*."""
    names = " and ".join(managers)
    verb = "are running" if len(managers) > 1 else "is running"
    text = f"{names} {verb} on {node}, and would start, stop and fence the same services as pcsx"
    hint = (
        "To check that cluster without touching it, run: pcsx --pacemaker cluster check\n"
        "To replace it while its services keep running, start with: pcsx cluster takeover "
        f"--dry-run\nOnly if it manages no services, run on {node}: systemctl disable --now "
        "pacemaker corosync"
    )
    if SEARCH_FAILED in managers:
        text = f"cannot check whether Pacemaker or Corosync is running on {node}"
        hint = "The process check failed or timed out. Run the command again."
    return Finding.error(CODE, node, text, hint=hint, force=CODE)


def refused(node: str, managers: tuple[str, ...]) -> Refused:
    """Return the error that pcsx cannot start on *node* because *managers* are running there."""
    return Refused([refusal(node, managers)])
