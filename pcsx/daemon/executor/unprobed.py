"""The resources that an earlier run of the daemon may have left running, and no DC has probed yet.

The node reports their state as unknown. It probes them itself if it must stop its resources without
a DC.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace
from typing import Final

from pcsx.agents.outcome import UNKNOWN
from pcsx.agents.types import OperationStatus, Outcome, StartRecord
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.cib.edit.tree import Element
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.resources.stop_time import is_left_alone
from pcsx.daemon.state.make_record import record_of
from pcsx.daemon.state.records import ActionOrder, OpRecord

PROBE_MS: Final = 20_000
"""Longest time for one probe, in ms."""


def unprobed(cib: Cib, known: Collection[str]) -> Iterator[Element]:
    """Yield the primitives of *cib* that are not *known*.

    Fence devices, connections of remote nodes and primitives in containers are left out.
    """
    for primitive in cib.tree.iterfind("configuration/resources//primitive"):
        is_excluded = (
            primitive.get("class") == "stonith"
            or (primitive.get("provider"), primitive.get("type")) == ("pacemaker", "remote")
            or any(ancestor.tag == "bundle" for ancestor in primitive.iterancestors())
        )
        if not is_excluded and primitive.get("id") not in known:
            yield primitive


def probes(
    cib: Cib, known: Collection[str], started: Iterable[tuple[str, StartRecord]] = ()
) -> tuple[ActionOrder, ...]:
    """Return a probe for each managed resource of *cib* that is not *known*.

    Containers and addresses of bundles are not in the CIB. They are taken from *started*, which has
    the agent and parameters of each resource that an earlier run of the daemon started.
    """
    primitive_probes = [
        probe(id, agent_of(cib, id) or ("", "", ""), every_parameter(cib, id).items())
        for primitive in unprobed(cib, known)
        if (id := primitive.get("id") or "")
        and not any(map(is_left_alone, (primitive, *primitive.iterancestors())))
    ]
    bundle_prefixes = tuple(
        f"{bundle.get('id')}-{kind}-"
        for bundle in cib.tree.iterfind("configuration/resources/bundle")
        if not is_left_alone(bundle)
        for kind in ("ip", "docker", "podman")
    )
    return (
        *primitive_probes,
        *left_running([item for item in started if item[0].startswith(bundle_prefixes)], known),
    )


def probes_of(cib: Cib, ids: Collection[str]) -> Iterator[ActionOrder]:
    """Yield a probe for each of the instances *ids* that this node can probe without a DC."""
    if not ids:
        return

    services = {primitive.get("id") for primitive in unprobed(cib, ())}
    for id in ids:
        primitive = id.partition(":")[0]
        if primitive in services and (agent := agent_of(cib, primitive)) is not None:
            yield probe(id, agent, every_parameter(cib, primitive).items())


def deleted(cib: Cib, started: Iterable[tuple[str, StartRecord]]) -> tuple[ActionOrder, ...]:
    """Return a probe for each of *started* that was deleted from *cib* and must be stopped."""
    if not cluster_options(cib).stop_removed_resources:
        return ()
    ids = {element.get("id") for element in cib.tree.iterfind("configuration/resources//primitive")}
    bundle_prefixes = tuple(
        f"{element.get('id')}-" for element in cib.tree.iterfind("configuration/resources/bundle")
    )
    return tuple(
        probe(id, definition.agent, definition.params)
        for id, definition in started
        if id.partition(":")[0] not in ids and not id.startswith(bundle_prefixes)
    )


def left_running(
    started: Iterable[tuple[str, StartRecord]], known: Collection[str]
) -> tuple[ActionOrder, ...]:
    """Return a probe for each resource in *started*, unless it is *known*."""
    return tuple(
        probe(id, definition.agent, definition.params)
        for id, definition in started
        if id not in known
    )


def unprobed_record(id: str, definition: StartRecord, wall_s: int) -> OpRecord:
    """Return a placeholder record, which tells the DC that *id* may be running here."""
    reason = "it might be running, and has not been probed yet"
    outcome = Outcome(UNKNOWN, OperationStatus.PENDING, reason)
    order = replace(probe(id, definition.agent, definition.params), transition=0, action=0)
    return record_of(order, outcome, None, call=0, changed_s=wall_s, exec_ms=0, queue_ms=0)


def probe(id: str, agent: tuple[str, str, str], params: Iterable[tuple[str, str]]) -> ActionOrder:
    """Return a probe that no DC has ordered (transition -1). It expects "not running" (7)."""
    return ActionOrder(
        term=0,
        transition=-1,
        action=-1,
        resource=id,
        task="monitor",
        key=f"{id}_monitor_0",
        agent=agent,
        params=tuple(sorted(params)),
        meta=(("interval", "0"), ("timeout", str(PROBE_MS))),
        interval_ms=0,
        timeout_ms=PROBE_MS,
        target_rc=7,
    )
