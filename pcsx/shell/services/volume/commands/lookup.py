"""Find the volume that a command names, and what its instances report."""

import time
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.common.health import AgentHealth, VolumeState
from pcsx.errors import Failed, TimedOut, unknown
from pcsx.protocol import GetStatus
from pcsx.services.volume.configured import ConfiguredVolume, find_volumes, list_known_ids
from pcsx.shell.core.run import Run
from pcsx.shell.output.running import nodes_of, promoted_on
from pcsx.status.agent_health import agent_health_of

STATUS_HINT: Final = "To see why, run: pcsx volume status"
_POLL_S: Final = 0.5


class InstanceStatus(NamedTuple):
    """A volume's running instance on one node. *health* is the agent's last report."""

    is_primary: bool
    health: AgentHealth

    @property
    def is_current(self) -> bool:
        return bool((self.health.replica or {}).get("is_current"))

    @property
    def state(self) -> VolumeState | None:
        return (self.health.replica or {}).get("volume")


type Instances = Mapping[str, InstanceStatus]


def find_volume(cib: Cib, id: str = "") -> ConfiguredVolume:
    """Return the volume that *id* or its service is; without *id*, the only volume."""
    volumes = find_volumes(cib)
    if not volumes:
        hint = "To create one, add data=DIRECTORY to pcsx recipe app."
        raise Failed("the cluster has no volume", hint)

    now = datetime.now(UTC)
    matches = [volume for volume in volumes if not id or id in list_known_ids(cib, volume, now)]
    if not matches:
        ids = [volume.id for volume in volumes]
        raise Failed(*unknown("volume", id, ids, f"Volumes: {', '.join(ids)}"))
    if len(matches) > 1:
        ids = [volume.id for volume in matches]
        raise Failed("there are several volumes", f"Specify one of: {', '.join(ids)}")
    return matches[0]


def read_instances(run: Run, volume: ConfiguredVolume) -> Instances:
    """Return the instances that are running now, sorted by node."""
    run.live_only("it reads the state of the copies")
    run.reread()
    primaries = promoted_on(run.cib(), volume.primitive)
    health = {
        node["name"]: agent_health_of(node).get(volume.primitive, AgentHealth())
        for node in run.source.call(GetStatus())["nodes"]
    }
    return {
        node: InstanceStatus(node in primaries, health.get(node, AgentHealth()))
        for node in nodes_of(run.cib(), volume.primitive)
    }


def find_primary(instances: Instances) -> str:
    """Return the node on which the volume is mounted, or ""."""
    return next((node for node, instance in instances.items() if instance.is_primary), "")


def wait_until(
    run: Run, volume: ConfiguredVolume, goal: str, is_reached: Callable[[Instances], bool]
) -> None:
    """With `--wait`, print the instances' reports until *is_reached*, which *goal* describes."""
    if run.wait_s is None or run.flag("dry-run"):
        return

    until_s = time.monotonic() + run.wait_s
    printed: dict[str, str] = {}
    while not is_reached(instances := read_instances(run, volume)):
        for node, instance in instances.items():
            if printed.setdefault(node, instance.health.line) != instance.health.line:
                printed[node] = instance.health.line
                run.progress({"text": f"{volume.id} on {node}: {instance.health.text}"})

        if time.monotonic() > until_s:
            raise TimedOut(f"waiting until {goal}", run.wait_s, f"pcsx volume status {volume.id}")
        time.sleep(_POLL_S)
