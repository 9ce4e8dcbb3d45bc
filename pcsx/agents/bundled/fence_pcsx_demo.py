"""Fence agent for `pcsx demo`: it kills all processes of a node, to simulate a power failure.

A demo runs several nodes on one machine. For each node it has a file `NODE` in a
directory, with lines of `key=value`:

    run=DIRECTORY      every process of the node has `PCSX_RUN_DIR=DIRECTORY` in its environment:
                       supervisor, heart, brain, agents, and the services that agents left running
    pid=PID BEGAN      also this process and its descendants (BEGAN: field 22 of its `stat`)
    power=on|off       the switch: the demo starts a node only while it is on

*off* first sets the switch, then kills until no process is left, and removes the agents' state in
DIRECTORY/agents, because a machine's `/run` is empty after a power cut. *on* sets the switch.
"""

import os
import signal
import sys
lazy from collections.abc import Mapping

sys.path.append(os.path.dirname(os.path.abspath(__file__)))
TYPE_CHECKING = False  # mypy knows the module beside this script only by its full name
if TYPE_CHECKING:
    from pcsx.agents.bundled.fence_protocol import FenceAgent, FenceError
else:
    from fence_protocol import FenceAgent, FenceError


class Demo:
    """The fence device for the nodes in one demo."""

    def __init__(self, options: Mapping[str, str]) -> None:
        self.directory = options["state_dir"]
        if not os.path.isdir(self.directory):
            raise FenceError(f"directory {self.directory} does not exist")

    def _file(self, plug: str) -> str:
        if os.sep in plug or plug.startswith("."):
            raise FenceError(f"'{plug}' is not a valid node name")
        return os.path.join(self.directory, plug)

    def _entries(self, plug: str) -> list[tuple[str, str]]:
        try:
            with open(self._file(plug)) as file:
                lines = [line.strip().partition("=") for line in file]
        except OSError as error:
            raise FenceError(f"node '{plug}' does not exist: {error.strerror}") from None
        return [(key, value) for key, equals, value in lines if equals]

    def plugs(self) -> list[tuple[str, str]]:
        """Return the names of the nodes, sorted."""
        names = [name for name in sorted(os.listdir(self.directory)) if "." not in name]
        return [(name, name) for name in names]

    def state(self, plug: str) -> str:
        """Return `off` only if the switch is off and no process is left."""
        entries = self._entries(plug)
        switch = dict(entries).get("power", "on")
        return "off" if switch == "off" and not processes(entries) else "on"

    def switch(self, plug: str, state: str) -> None:
        """Set the switch; *off* also kills all processes of the node."""
        self._write(plug, state)
        if state == "on":
            return
        for _ in range(100):
            entries = self._entries(plug)
            remaining = processes(entries)
            if not remaining:
                break
            for pid in remaining:
                try:  # noqa: SIM105 (contextlib is slow to load)
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
        run_dir = dict(entries).get("run", "")
        if run_dir:
            clear_directory(os.path.join(run_dir, "agents"))

    def _write(self, plug: str, state: str) -> None:
        lines = [f"{key}={value}\n" for key, value in self._entries(plug) if key != "power"]
        temporary = os.path.join(self.directory, f".{plug}.{os.getpid()}")
        with open(temporary, "w") as file:
            file.writelines([*lines, f"power={state}\n"])
        os.rename(temporary, self._file(plug))


def clear_directory(directory: str) -> None:
    """Delete the files in *directory*, if it exists."""
    try:
        for name in os.listdir(directory):
            os.unlink(os.path.join(directory, name))
    except OSError:
        pass


def processes(entries: list[tuple[str, str]]) -> list[int]:
    """Return the running processes that *entries* describe, sorted, without this one."""
    markers = {f"PCSX_RUN_DIR={value}".encode() for key, value in entries if key == "run"}
    root_pids = {value for key, value in entries if key == "pid"}
    parents: dict[int, int] = {}
    pids: set[int] = set()

    for name in os.listdir("/proc"):
        if not name.isdigit():
            continue
        pid = int(name)
        try:
            with open(f"/proc/{pid}/stat", encoding="latin-1") as file:
                fields = file.read().rpartition(")")[2].split()
            if fields[0] in "ZX":
                continue
            parents[pid] = int(fields[1])
            with open(f"/proc/{pid}/environ", "rb") as binary:
                environment = set(binary.read().split(b"\0"))
        except OSError:
            environment = set()
            if pid not in parents:
                continue
        if environment & markers or f"{pid} {fields[19]}" in root_pids:
            pids.add(pid)

    has_grown = True
    while has_grown:
        children = {pid for pid, parent in parents.items() if parent in pids} - pids
        pids |= children
        has_grown = bool(children)
    return sorted(pids - {os.getpid()})


AGENT = FenceAgent(
    "fence_pcsx_demo",
    "Simulated fence device for the demo",
    "Fences a demo node. All demo nodes run on the same machine, so the agent kills all of the "
    "node's processes at once. The node stays off until it is powered on again.",
    (
        (
            "state_dir",
            "string",
            None,
            "The directory that contains the demo's nodes",
            "",
        ),
    ),
    Demo,
    plug_required=True,
)

if __name__ == "__main__":
    AGENT.main()
