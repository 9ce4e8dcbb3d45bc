"""Explain why the galera or redis agent promotes no instance: it is waiting for an absent node.

Both agents only write that to their log, so this module derives it from their parameters and the
cluster's state.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Sequence
from typing import Final

from pcsx.cib.edit.properties import properties
from pcsx.pe.health.replicas import progress_of, replica_state
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.pe.read.parameters import params_of
from pcsx.status.model import PromotionWait
from pcsx.values import parse_bool


def promotion_wait(work: WorkingSet, instances: Sequence[Primitive]) -> PromotionWait | None:
    """Return what a clone whose active *instances* are all unpromoted is waiting for, if known."""
    first = instances[0]
    explain = _AGENTS.get(first.agent)
    if explain is None or first.in_bundle:
        return None
    return explain(work, first, {node.name for instance in instances for node in instance.active})


def _explain_galera(
    work: WorkingSet, first: Primitive, present: Collection[str]
) -> PromotionWait | None:
    """The agent compares the last commits of all servers, unless one was the last to stop."""
    id = first.base_id
    params = params_of(work, first, first.active[0])
    hosts = params.get("wsrep_cluster_address", "").removeprefix("gcomm://").replace(",", " ")
    pairs = (pair.partition(":") for pair in params.get("cluster_host_map", "").split(";"))
    names = {host.strip(): node.strip() for node, _, host in pairs}
    nodes = {host: names.get(host, host) for host in hosts.split()}
    absent = [node for node in nodes.values() if node not in present]
    present_hosts = ",".join(host for host, node in nodes.items() if node in present)
    can_bootstrap = any(
        node.attrs.get(f"{id}-safe-to-bootstrap") == "1" or f"{id}-bootstrap" in node.attrs
        for node in work.nodes
        if node.name in present
    )
    if not absent or not present_hosts or can_bootstrap:
        return None
    return PromotionWait(
        nodes=absent,
        reason="which might have the latest commits. If you continue anyway, acknowledged "
        "commits may be lost",
        force=[
            *(f"pcsx resource ban {first.top.id} {node}" for node in absent if work.node_of(node)),
            f"pcsx resource update {id} {shlex.quote(f'wsrep_cluster_address=gcomm://{present_hosts}')}",
        ],
    )


def _explain_redis(
    work: WorkingSet, first: Primitive, present: Collection[str]
) -> PromotionWait | None:
    """With `wait_last_known_master`, a server that has just started waits for the last primary."""
    name = f"{first.base_id}_REPL_INFO"
    last_primary = properties(work.cib.cib).get(name, "")
    waits = parse_bool(params_of(work, first, first.active[0]).get("wait_last_known_master", ""))
    if not waits or not last_primary or last_primary in present:
        return None
    states = {node: replica_state(first.base_id, work.node_of(node)) for node in sorted(present)}
    # Without all positions, any name could be the one whose promotion discards the most writes.
    is_comparable = len(states) == 1 or all(s and s.get("position") for s in states.values())
    best = max(states, key=lambda node: progress_of(states[node])) if is_comparable else "NODE"
    choice = "" if is_comparable else ". NODE should have the highest master_repl_offset"
    return PromotionWait(
        nodes=[last_primary],
        reason="the last primary. If you continue without it, any writes that the new primary does "
        f"not have will be lost{choice}",
        force=[f"pcsx property set {name}={best}"],
    )


_AGENTS: Final = {
    ("ocf", "heartbeat", "galera"): _explain_galera,
    ("ocf", "heartbeat", "redis"): _explain_redis,
}
