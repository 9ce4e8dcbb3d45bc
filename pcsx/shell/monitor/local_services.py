"""Whether a resource is running on this node: `/runs/ID`, `/promoted/ID` and `/replica/ID`.

For each answer, the leader confirms that this node is up to date, so that an isolated node gets no
traffic. The state itself is recomputed only when it has changed.
"""

import threading
import time
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from pcsx.client import Client
from pcsx.common.status_model import Status, StatusCollective, StatusResource, leaves
from pcsx.errors import PcsxError
from pcsx.protocol import NextChange
from pcsx.shell.web.watcher import fetch_state

TIMEOUT_S: Final = 2.0
"""The timeout for the daemon. An answer that took longer counts as stale."""
_NOT_SERVING: Final = ("start", "stop", "migrate_from")
"""Operations during which a resource is not serving."""


class LocalServices:
    """Queries the daemon at the socket *path*. All threads share one connection."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._lock = threading.Lock()
        self._client: Client | None = None
        self._cached: tuple[str, Status] | None = None
        """The last state read on this connection, with its revision."""

    def answer(self, id: str, *, promoted: bool, readable: bool = False) -> tuple[bool, str]:
        """Return whether *id* is known to be running (or *promoted*) here, and a sentence.

        With *readable*, it must be a replica that may serve reads.
        """
        if not self._lock.acquire(timeout=TIMEOUT_S):
            return False, "the daemon is not responding"
        try:
            state = self._confirmed_state()
        except PcsxError as error:
            if self._client is not None:
                self._client.close()
            self._client = self._cached = None
            return False, str(error).splitlines()[0]
        finally:
            self._lock.release()
        if state is None:
            return False, "the current state is unknown"
        if readable:
            return replica_verdict(state, id)
        return verdict(state, id, promoted=promoted)

    def _confirmed_state(self) -> Status | None:
        """Return the state as of this moment, or None if the daemon cannot confirm it."""
        began_s = time.monotonic()
        if self._client is None:
            self._client = Client(self._path, timeout_s=TIMEOUT_S, only_asks=True)
        answer = self._client.call(NextChange(fresh=True))
        if self._cached is None or self._cached[0] != answer["revision"]:
            self._cached = (answer["revision"], fetch_state(self._client))
        is_current = answer.get("fresh") and time.monotonic() - began_s < TIMEOUT_S
        return self._cached[1] if is_current else None


def verdict(state: Status, id: str, *, promoted: bool) -> tuple[bool, str]:
    """Return whether *id* runs or is *promoted* on the node that has reported *state*, and why."""
    me = state["cluster"]["me"]
    if not state["cluster"]["quorate"]:
        return False, f"{me} has no quorum"
    if not any(n["name"] == me and n["online"] and not n["unclean"] for n in state["nodes"]):
        return False, f"{me} is not online"
    matches = [*_find_resources(state["resources"], id, {me})]
    if not matches:
        return False, "the resource does not exist"
    is_serving = any(_is_serving(resource, here, promoted) for resource, here in matches)
    if promoted:
        return is_serving, f"{id} is {'' if is_serving else 'not '}promoted on {me}"
    return is_serving, f"{id} {'runs' if is_serving else 'does not run'} on {me}"


def replica_verdict(state: Status, id: str) -> tuple[bool, str]:
    """Return whether *id* is a replica that may serve reads on the node of *state*, and why."""
    is_running, text = verdict(state, id, promoted=False)
    if not is_running:
        return False, text

    me = state["cluster"]["me"]
    resources = [resource for resource, _ in _find_resources(state["resources"], id, {me})]
    instances = [instance for instance in leaves(resources) if me in instance["nodes"]]
    if not any("serves_reads" in instance for instance in instances):
        return False, f"{id} is not set up for reads from replicas; run its recipe with max_lag="
    if any(instance.get("serves_reads") for instance in instances):
        return True, f"{id} is a replica within its lag limit on {me}"
    return False, f"{id} is not a replica within its lag limit on {me}"


def _find_resources(
    resources: Sequence[StatusResource], id: str, here: set[str]
) -> Iterator[tuple[StatusResource, set[str]]]:
    """Yield the resources and instances *id*, each with the nodes that count as this one."""
    for resource in resources:
        inside = here | _bundle_nodes(resource, here) if resource["kind"] == "bundle" else here
        if id in (resource["id"], resource["id"].partition(":")[0]):
            yield resource, inside
        elif "children" in resource:
            yield from _find_resources(resource["children"], id, inside)


def _bundle_nodes(bundle: StatusCollective, here: set[str]) -> set[str]:
    """Return the bundle nodes whose containers are running on the nodes *here*.

    In the list of children, each resource follows its container.
    """
    parts = leaves([bundle])
    return {
        node
        for container, inner in pairwise(parts)
        if _is_container(container, bundle) and not _is_container(inner, bundle)
        if _is_serving(container, here, False)
        for node in inner["nodes"]
    }


def _is_container(part: StatusResource, bundle: StatusCollective) -> bool:
    return any(
        part["id"].startswith(f"{bundle['id']}-{engine}-") for engine in ("podman", "docker")
    )


def _is_serving(resource: StatusResource, here: set[str], promoted: bool) -> bool:
    """Return whether *resource* is serving here: all members of a group, or any clone instance."""
    # *here* is this node plus its bundle nodes. With *promoted*, only the promoted role counts.
    if resource["kind"] == "group":
        members = [child for child in resource["children"] if not child["disabled"]]
        return bool(members) and all(_is_serving(child, here, promoted) for child in members)
    if "children" in resource:
        parts = resource["children"]
        inner = [child for child in parts if not _is_container(child, resource)]
        return any(_is_serving(child, here, promoted) for child in inner or parts)
    if (
        here.isdisjoint(resource["nodes"])
        or resource["failed"]
        or resource["pending"] in _NOT_SERVING
    ):
        return False
    if promoted:
        return resource["role"] == "Promoted" and resource["pending"] not in ("promote", "demote")
    return resource["role"] in ("Started", "Unpromoted", "Promoted")
