"""Explain for which node the stock agent of Galera waits, which it only writes to its log."""

import shlex
from collections.abc import Collection
from typing import Final

from pcsx.common.status_model import PromotionWait
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.pe.read.parameters import params_of
from pcsx.services.problem_hooks import ServiceProblems


def _explain_wait(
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


PROBLEMS: Final = ServiceProblems(promotion_waits={"ocf:heartbeat:galera": _explain_wait})
