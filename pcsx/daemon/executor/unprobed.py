"""Probes for a node that stops its resources without a DC before the DC has probed it.

An earlier daemon may have crashed and left resources running that this boot does not know of.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import Final

from pcsx.agents.types import Started
from pcsx.cib import Cib
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.cib.edit.tree import Element
from pcsx.cib.stop_time import is_left_alone
from pcsx.daemon.executor.records import ActionOrder

PROBE_MS: Final = 20_000
"""Longest time for one probe, in ms."""


def unprobed(cib: Cib, known: Collection[str]) -> Iterator[Element]:
    """Yield the primitives of *cib* that are not *known*.

    Fence devices, connections of remote nodes and primitives in containers are left out.
    """
    for primitive in cib.tree.iterfind("configuration/resources//primitive"):
        elsewhere = (
            primitive.get("class") == "stonith"
            or (primitive.get("provider"), primitive.get("type")) == ("pacemaker", "remote")
            or any(above.tag == "bundle" for above in primitive.iterancestors())
        )
        if not elsewhere and primitive.get("id") not in known:
            yield primitive


def probes(
    cib: Cib, known: Collection[str], started: Iterable[tuple[str, Started]] = ()
) -> tuple[ActionOrder, ...]:
    """Return a probe for each managed resource of *cib* that is not *known*.

    Containers and addresses of bundles are not in the CIB; they are taken from *started*.
    """
    own = [
        probe(id, agent_of(cib, id) or ("", "", ""), every_parameter(cib, id).items())
        for primitive in unprobed(cib, known)
        if (id := primitive.get("id") or "")
        and not any(map(is_left_alone, (primitive, *primitive.iterancestors())))
    ]
    parts = tuple(
        f"{bundle.get('id')}-{kind}-"
        for bundle in cib.tree.iterfind("configuration/resources/bundle")
        if not is_left_alone(bundle)
        for kind in ("ip", "docker", "podman")
    )
    return (*own, *left_running([each for each in started if each[0].startswith(parts)], known))


def left_running(
    started: Iterable[tuple[str, Started]], known: Collection[str]
) -> tuple[ActionOrder, ...]:
    """Return a probe for each resource that an earlier boot *started*, unless it is *known*."""
    return tuple(probe(id, how.agent, how.params) for id, how in started if id not in known)


def probe(id: str, agent: tuple[str, str, str], params: Iterable[tuple[str, str]]) -> ActionOrder:
    """Return a probe that no DC has ordered."""
    return ActionOrder(
        term=0, transition=-1, action=-1, resource=id, task="monitor", key=f"{id}_monitor_0",
        agent=agent, params=tuple(sorted(params)),
        meta=(("interval", "0"), ("timeout", str(PROBE_MS))),
        interval_ms=0, timeout_ms=PROBE_MS, target_rc=7,
    )  # fmt: skip
