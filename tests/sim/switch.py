"""The fence device that all simulated machines share, as fence agents see it."""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final

from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.effects import LoadAgent
from pcsx.daemon.fencing.loaded_agents import WAIT_MS
lazy from tests.sim.cluster import Cluster
lazy from tests.sim.machine import Machine

BOOT_MS: Final = 3000
"""The time from power-on to the start of the daemon."""

ACTIONS: Final = "".join(
    f'<action name="{name}"/>' for name in ("on", "off", "reboot", "status", "list")
)
METADATA: Final = (
    '<resource-agent name="fence_pcsx_demo"><parameters><parameter name="plug"/></parameters>'
    f"<actions>{ACTIONS}</actions></resource-agent>"
).encode()
"""The metadata of a fence agent that can report the power of a node."""

HABITS: Final = ("true", "true", "true", "silent", "late", "on", "off", "next")
"""How a device reports power: as it is; not at all; as it was some seconds ago; that of an outlet
that is always on, or always off; that of the next machine."""
LATE_S: Final = 5
LOOK_MS: Final = 2000
"""How much later than it must an agent that waits is looked for."""
RETRANSMIT_MS: Final = 20_000
"""How long an agent tries to reach its device before it fails, as ipmitool does."""


def is_of_switch(invocation: Invocation) -> bool:
    """Return whether a fence agent is called."""
    return b"action=" in invocation.stdin


class Switch:
    """Switches power off and on, and answers as a fence agent would."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.dead: set[int] = set()
        """The machines whose fence device has no power itself."""
        self.lies: set[int] = set()
        """The machines for which it reports success without acting."""
        self.refuses: set[int] = set()
        """The machines whose power it reports, but refuses to cut."""
        self.unreachable_until_ms = 0
        """Until when no agent reaches the switch. Agents wait for it."""
        self.login_ms = 0
        """How long an agent needs before the switch gets its request."""
        self.habits: dict[str, str] = {}
        """How each device reports power, by its parameter `side`."""
        self._waiting: dict[tuple[int, int, int], LoadAgent] = {}
        """Agents that were loaded and have no options yet, by machine, boot and child."""
        self.loaded = 0
        """How many of them got their options."""
        self._past: deque[dict[int, bool]] = deque(maxlen=LATE_S)
        """Which machines had power in the last seconds."""

    def load(self, machine: Machine, agent: LoadAgent) -> None:
        """Have an agent wait on *machine*. It must get its options or be ended in time."""
        key = (machine.id, machine.boots, agent.child)
        cluster = self._cluster
        if key in self._waiting or agent.child in machine.children:
            cluster.judge.fail("each child is loaded once", f"{machine.name}: {agent.child}")
        self._waiting[key] = agent

        def look() -> None:
            moves = machine.held_ms("node") + LOOK_MS < cluster.now_ms
            if key in self._waiting and machine.boots == key[1] and machine.is_up and moves:
                cluster.judge.fail("no agent waits for ever", f"{machine.name}: {agent.child}")

        cluster.at(WAIT_MS + LOOK_MS, look)

    def begin(self, machine: Machine, child: int, invocation: Invocation) -> None:
        """Give a loaded agent its options, if *child* is one."""
        agent = self._waiting.pop((machine.id, machine.boots, child), None)
        if agent is not None:
            self.loaded += 1
            if (agent.argv, agent.env) != (invocation.argv, invocation.env):
                self._cluster.judge.fail("a loaded agent can be used", f"{machine.name}: {child}")

    def end(self, machine: Machine, child: int) -> None:
        """End a loaded agent, if *child* is one."""
        self._waiting.pop((machine.id, machine.boots, child), None)

    def keeps_waiting(self, invocation: Invocation) -> bool:
        """Return whether the request of an agent that starts now is delayed."""
        is_slow = self.login_ms > 0 or self._cluster.now_ms < self.unreachable_until_ms
        return is_slow and self._asked(invocation)[0] != "metadata"

    def connect(
        self, machine: Machine, child: int, proceed: Callable[[], None], end: Callable[[Exit], None]
    ) -> None:
        """Call *proceed* once the agent has logged in, unless it was killed or has given up."""
        cluster = self._cluster
        boot = machine.boots
        wait_ms = max(0, self.unreachable_until_ms - cluster.now_ms)

        def finish() -> None:
            if machine.boots != boot or not machine.is_up or child not in machine.children:
                return
            if wait_ms > RETRANSMIT_MS:
                end(Exit(code=1, stderr=b"connection timed out", took_ms=RETRANSMIT_MS))
            else:
                proceed()

        cluster.at(min(wait_ms, RETRANSMIT_MS) + self.login_ms, finish)

    def is_switching(self, invocation: Invocation) -> bool:
        """Return whether *invocation* cuts the power of a machine whose device responds."""
        action, target = self._asked(invocation)
        return action in ("off", "reboot") and target is not None and target.id not in self.dead

    def target_of(self, invocation: Invocation) -> Machine:
        """Return the machine that *invocation* targets."""
        target = self._asked(invocation)[1]
        assert target is not None
        return target

    def run(self, machine: Machine, invocation: Invocation) -> Exit:
        """Do what an agent on *machine* asks for, and return how the agent exits."""
        action, target = self._asked(invocation)
        cluster = self._cluster

        if target is None and action in ("off", "reboot", "on"):
            return Exit(code=1, stderr=b"there is no such plug", took_ms=50)
        if target is not None and target.id in self.dead:
            return Exit(code=1, stderr=b"power switch does not answer", took_ms=50)
        if action in ("off", "reboot") and target is not None and target.id in self.refuses:
            return Exit(code=1, stderr=b"not supported in present state", took_ms=50)

        if action in ("off", "reboot", "on") and target is not None:
            if cluster.random.random() < cluster.faults.fence_fails:
                cluster.observed.add("fence_fails")
                return Exit(code=1, stderr=b"power switch does not answer", took_ms=50)
            act = partial(self.act, machine, invocation, target, target.node_id)
            if action != "on" and cluster.faults.fence_unverified_ms is not None:
                cluster.at(cluster.random.randint(*cluster.faults.fence_unverified_ms), act)
            else:
                act()

        if action == "status" and target is not None:
            return self._report(target, _lines(invocation).get("side", ""))
        if action == "list":
            text = "\n".join(each.name for each in cluster.machines.values())
            return Exit(code=0, stdout=text.encode(), took_ms=5)
        return Exit(code=0, took_ms=50)

    def report(self, habits: dict[str, str]) -> None:
        """Set how each device reports the power of machines."""
        self.habits = habits
        for machine in self._cluster.machines.values():
            machine.fence_metadata = METADATA
        if "late" in habits.values():
            self._remember()

    def _remember(self) -> None:
        machines = self._cluster.machines.items()
        self._past.append({id: machine.powered for id, machine in machines})
        self._cluster.at(1000, self._remember)

    def _report(self, target: Machine, side: str) -> Exit:
        """Return what the device *side* reports of the power of *target*."""
        powered = target.powered
        habit = self.habits.get(side, "true")
        if habit == "silent":
            return Exit(code=1, stderr=b"power switch does not answer", took_ms=50)
        if habit == "late":
            powered = self._past[0].get(target.id, powered)
        elif habit in ("on", "off"):
            powered = habit == "on"
        elif habit == "next":
            # With the plug of a machine outside of the cluster, no fencing is worth anything.
            machines = sorted(
                each.id
                for each in self._cluster.machines.values()
                if each is target or not each.disk.blank
            )
            after = machines[(machines.index(target.id) + 1) % len(machines)]
            powered = self._cluster.machines[after].powered
        text = b"Status: ON\n" if powered else b"Status: OFF\n"
        return Exit(code=0 if powered else 2, stdout=text, took_ms=5)

    def act(self, machine: Machine, invocation: Invocation, target: Machine, node: int) -> None:
        """Cut or give the power of *target*, as an agent on *machine* asked for.

        *node* is the id that *target* had when it was asked for. It may have another name by now.
        """
        action = self._asked(invocation)[0]
        if target.id in self.lies or target.id not in self._cluster.machines:
            return
        self._cluster.observed.add("fencing")
        # A slow device cannot be stopped from acting, even after its target has rejoined.
        if node == target.node_id:
            self._cluster.judge.fenced(machine, target, action)
        if action != "on" and target.powered:
            self._cluster.power_off(target.id)
        if action != "off":
            self._cluster.at(BOOT_MS, lambda: self._cluster.power_on(target.id))

    def _asked(self, invocation: Invocation) -> tuple[str, Machine | None]:
        lines = _lines(invocation)
        name = lines.get("nodename") or lines.get("plug", "")
        machines = self._cluster.machines.values()
        return lines.get("action", ""), next((each for each in machines if each.name == name), None)


def _lines(invocation: Invocation) -> dict[str, str]:
    text = invocation.stdin.decode()
    return dict(line.split("=", 1) for line in text.splitlines() if "=" in line)
