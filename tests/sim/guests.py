"""Hosts with virtual machines in the simulator, and a count of how often each guest was booted."""

from collections import Counter
from collections.abc import Mapping

from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import set_standby

POWER = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'


def guest(id: str, *, mib: int = 0, **meta: str) -> str:
    """Return the XML of a guest with a monitor, and with a size if *mib* is given."""
    pairs = "".join(
        f'<nvpair id="{id}-{name}" name="{name.replace("_", "-")}" value="{value}"/>'
        for name, value in {"allow_migrate": "true", **meta}.items()
    )
    size = f'<nvpair id="{id}-mib" name="guest-memory" value="{mib}"/>' if mib else ""
    return f"""
    <primitive id="{id}" class="ocf" provider="heartbeat" type="VirtualDomain">
      <meta_attributes id="{id}-meta">{pairs}</meta_attributes>
      <utilization id="{id}-size">{size}</utilization>
      <operations>
        <op id="{id}-monitor" name="monitor" interval="{"1h" if mib else "5s"}" timeout="20s"/>
        <op id="{id}-migrate" name="migrate_to" interval="0" timeout="60s"/>
      </operations>
    </primitive>"""


class Hosts(Cluster):
    """A cluster that records the operations of its agents."""

    def __init__(self, seed: int, count: int, resources: str, **options) -> None:
        super().__init__(seed, count, profile="fast", resources=resources + POWER, **options)
        self.operations: list[tuple[str, str, str]] = []
        """The resource, the task and the host of each operation that has begun."""
        self.spawn_hooks.append(self._record)

    def _record(self, machine, invocation) -> bool:
        env = dict(invocation.env)
        task = invocation.argv[-1]
        if task == "monitor" and env.get("OCF_RESKEY_CRM_meta_interval", "0") == "0":
            task = "probe"
        self.operations.append((env.get("OCF_RESOURCE_INSTANCE", ""), task, machine.name))
        return False

    def start(self, *exclusive: str) -> Hosts:
        """Boot all hosts, wait for the resources, and forget the operations so far."""
        self.judge.exclusive = set(exclusive)
        self.boot()
        self.rest()
        self.operations.clear()
        return self

    def rest(self, within_ms: int = 120_000) -> None:
        """Let time pass until the cluster has nothing to do."""
        self.run(300)
        self.until(self.at_rest, within_ms)

    def count(self, task: str) -> Mapping[str, int]:
        """Return how often each resource has begun *task*."""
        return Counter(id for id, begun, _ in self.operations if begun == task)

    def standby(self, host: str, value: str = "on") -> None:
        """Begin or end the standby of *host*."""
        self.edit(lambda tree: set_standby(tree, host, value))

    def edit(self, change) -> None:
        """Commit *change* through a host that is up, and wait for the answer."""
        call = self.commit(self.members()[0].id, change)
        self.until(lambda: call.done, 20_000, step_ms=5)
        assert call.ok is not None, call.replies

    def id_of(self, host: str) -> int:
        """Return the id of the machine *host*."""
        return int(host.removeprefix("n"))

    @property
    def dc(self) -> int:
        """Return the id of the DC."""
        return self.members()[0].node.member.cluster_state.dc
