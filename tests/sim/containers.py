"""The container engine of the simulated machines, as bundles use it.

A container is a service of its host. A service inside it is named `CONTAINER/RESOURCE` there.
"""

from dataclasses import replace

from pcsx.agents.types import Exit, Invocation
from pcsx.protocol import Tool
from tests.sim.agents import AgentCall, AgentModel
lazy from tests.sim.cluster import Cluster
lazy from tests.sim.machine import Machine


def is_engine_call(invocation: Invocation) -> bool:
    """Return whether *invocation* inspects or watches a container, or runs something inside."""
    return invocation.argv[:2] == ("/bin/sh", "-c") and len(invocation.argv) > 3


class Containers(AgentModel):
    """Answers the calls of podman, and ends what runs in a container together with it."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.scores_on_monitor = True
        """Whether the agent inside also sets its promotion score after it has started."""
        self._last_process = 0
        self.processes: dict[tuple[int, str], int] = {}
        """The first process of each container, by machine and name."""
        self.no_tools: dict[int, str] = {}
        """Machines that cannot write the tools for containers, and why."""
        self.hung: set[int] = set()
        """Machines where writing these tools takes for ever."""
        self._watches: list[tuple[Machine, int, int]] = []
        """Children that end with the process of a container: their machine, number, and that."""

    def watch(self, call: AgentCall) -> bool:
        """Keep *call* running if it waits for the end of a container; return whether it does."""
        argv = call.invocation.argv
        if not argv[2].startswith("while kill -0"):
            return False
        self._watches.append((call.machine, call.child, int(argv[3])))
        self._cluster.at(0, self.follow_hosts)
        return True

    def result(self, call: AgentCall) -> Exit | None:
        machine = call.machine
        invocation = call.invocation
        if not is_engine_call(invocation):
            return None

        words = invocation.argv[4:]
        if words[0] == "inspect":
            process = self.processes.get((machine.id, words[-1]), 0)
            return Exit(code=0 if process else 125, stdout=f"{process}\n".encode())

        at = words.index("/bin/sh")
        container = words[at - 1]
        if container not in machine.services:
            return Exit(code=125, stderr=b"no such container")
        if words[at + 1].endswith("/end"):
            return Exit(code=0)

        env = dict(invocation.env)
        resource = env["OCF_RESOURCE_INSTANCE"].partition(":")[0]
        runs = f"{container}/{resource}" in machine.services
        if words[-1] == "start" or (runs and self.scores_on_monitor and words[-1] == "monitor"):
            score = Tool(
                "crm_master",
                ("-l", "reboot", "-v", "10"),
                (
                    ("OCF_RESOURCE_INSTANCE", resource),
                    ("PCSX_NODE", env["PCSX_NODE"]),
                ),
            )
            self._cluster.ask(machine.id, score)

        env["OCF_RESOURCE_INSTANCE"] = f"{container}/{resource}"
        return machine.run_agent(replace(invocation, env=tuple(env.items())))

    def follow_hosts(self) -> None:
        """End what is in a container that has ended, and tell who watches it."""
        runs = {
            (machine.id, name)
            for machine in self._cluster.machines.values()
            for name in machine.services
            if "-podman-" in name and "/" not in name
        }
        for machine in self._cluster.machines.values():
            for name in list(machine.services):
                if "/" in name and (machine.id, name.partition("/")[0]) not in runs:
                    del machine.services[name]
        self.processes = {key: each for key, each in self.processes.items() if key in runs}
        for key in sorted(runs - self.processes.keys()):
            self._last_process += 1
            self.processes[key] = self._last_process
        living = set(self.processes.values())
        ended = [each for each in self._watches if each[2] not in living]
        self._watches = [each for each in self._watches if each[2] in living]
        for machine, child, _ in ended:
            self._cluster._child_exited(machine, child, Exit(code=0))
