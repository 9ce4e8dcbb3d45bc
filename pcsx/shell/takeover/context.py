"""One call of `cluster takeover`: its progress, and its access to the pcsx daemons of the nodes."""

from collections.abc import Iterable
from typing import Final

from pcsx.cib.document import Cib
from pcsx.client import Client
from pcsx.common.lean import dataclass
from pcsx.errors import Failed, Finding, NoCluster, PcsxError
from pcsx.protocol import GetCib, GetStatus, NodeInfo, Request, RunAgent, SetupNode
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.takeover.progress import TakeoverProgress

AGENT: Final = "ocf:pcsx:pacemaker"
SERVICE_TIMEOUT_S: Final = 120.0
"""Longest time to start or stop Pacemaker or Corosync on one node, in seconds."""
IDLE_TIMEOUT_S: Final = 120.0
ROLLBACK_HINT: Final = "To hand all services back to Pacemaker, run: pcsx cluster takeover back"
ACCEPT_ACTIONS: Final = "accept-actions"
"""The option that lets the next manager stop or move services. `--force` does not."""


@dataclass(frozen=True, slots=True)
class Context:
    """The invocation, the progress so far, and the nodes in corosync.conf."""

    run: Run
    progress: TakeoverProgress
    nodes: tuple[SetupNode, ...]
    failure_timeout_ms: int = 0
    """What replaces Corosync's token timeout; 0 if the default will do."""
    corosync_conf: str = ""
    """The text of that file."""

    @property
    def client(self) -> Client:
        """Return a connection to the daemon on this node."""
        return Client(timeout_s=SERVICE_TIMEOUT_S + 10)

    @property
    def names(self) -> list[str]:
        """Return the names of the nodes."""
        return [node.name for node in self.nodes]

    def accepts_actions(self) -> bool:
        """Return whether the administrator allows services to be stopped, moved or started."""
        return self.run.flag("accept-actions")

    def has_daemon(self) -> bool:
        """Return whether the pcsx daemon is running on this node."""
        try:
            self.client.call(NodeInfo())
        except NoCluster:
            return False
        return True

    def has_cluster(self) -> bool:
        """Return whether this node belongs to the pcsx cluster of the takeover."""
        return bool(self.client.call(NodeInfo())["cluster"] == self.progress.cluster)

    def cib(self) -> Cib:
        """Return the current CIB of the pcsx cluster. That needs no quorum."""
        return Cib.from_bytes(self.client.call(GetCib())["cib"].encode())

    def reachable(self) -> list[str]:
        """Return the nodes whose daemons are in the cluster with this one."""
        status = self.client.call(GetStatus())
        online = {node["name"] for node in status["nodes"] if node["online"]}
        return [name for name in self.names if name in online or name == status["cluster"]["me"]]

    def running_pacemaker(self) -> list[str]:
        """Return the nodes whose daemons see a running Pacemaker."""
        return list(self.client.call(GetStatus())["cluster"].get("beside_pacemaker", ()))

    def request(self, task: str, service: str, node: str = "") -> RunAgent:
        """Return the request that runs *task* of the agent for *service* on *node*."""
        params = (("service", service), ("sbd", "disks" if self.progress.has_sbd else ""))
        return RunAgent(
            agent=AGENT,
            task=task,
            resource="takeover",
            params=params,
            meta=(),
            timeout_ms=int(SERVICE_TIMEOUT_S * 1000),
            node=node,
        )

    def try_on_nodes(self, nodes: Iterable[str], task: str, service: str) -> dict[str, str]:
        """Run *task* for *service* on all *nodes* at once; return the reason of each failure."""
        requests: list[Request] = [self.request(task, service, node) for node in nodes]
        failures = {}
        for request, response in self.client.calls(requests):
            assert isinstance(request, RunAgent)
            if isinstance(response, PcsxError):
                failures[request.node] = str(response)
            elif response["rc"] or response["status"]:
                failures[request.node] = response["reason"] or response["stderr"]
        return dict(sorted(failures.items()))

    def run_on_nodes(self, nodes: Iterable[str], task: str, service: str, hint: str = "") -> None:
        """Start or stop *service* on all *nodes* at once; raise if any of them fails."""
        if failures := self.try_on_nodes(nodes, task, service):
            listed = "; ".join(f"{node}: {reason}" for node, reason in failures.items())
            raise Failed(f"{service} did not {task} on {listed}", hint)

    def check_nodes(self, nodes: Iterable[str], task: str) -> list[Finding]:
        """Return an error for each of *nodes* that could not do *task* (start, stop) later."""
        failures = self.try_on_nodes(nodes, f"check-{task}", "pacemaker")
        return [service_error(node, task, reason) for node, reason in failures.items()]


def service_error(node: str, task: str, reason: str) -> Finding:
    """Return the error that Pacemaker and Corosync could not *task* (start, stop) on *node*."""
    text = f"cannot {task} Pacemaker and Corosync on {node}: {reason.strip()}"
    return Finding.error("takeover-service", node, text)
