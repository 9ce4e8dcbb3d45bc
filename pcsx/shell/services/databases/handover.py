"""What the adoption and the release of a database share. See `services/ocf/handover.py`."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.edit.confinement import confine
from pcsx.cib.edit.delete import delete
from pcsx.cib.edit.properties import properties, set_properties
from pcsx.cib.edit.tree import by_id
from pcsx.client import Client
from pcsx.errors import Failed, PcsxError
from pcsx.protocol import RunAgent
from pcsx.replies import AgentReply
from pcsx.services.ocf.handover import VERIFY_S, constraint_of, records_of
from pcsx.shell.output.running import nodes_of
from pcsx.shell.procedures.blockers import Blocker
from pcsx.shell.procedures.session import ProcedureSession, require

STEP_S: Final = 300
"""The time limit of one step, which may include a shutdown with its checkpoint."""


class AgentCaller(NamedTuple):
    """Runs actions of the *agent* of the primitive *id*, outside of the cluster's transitions."""

    agent: str
    id: str
    params: Mapping[str, str]

    def call(self, action: str, node: str, limit_s: int = STEP_S) -> AgentReply:
        params = tuple(sorted(self.params.items()))
        with Client(timeout_s=limit_s + 10) as client:
            return client.call(
                RunAgent(self.agent, action, self.id, params, (), limit_s * 1000, node)
            )

    def require(self, action: str, node: str, hint: str = "") -> AgentReply:
        """Run *action*, and raise `Failed` unless it succeeds."""
        reply = self.call(action, node)
        if reason := failure_of(reply):
            raise Failed(f"on {node}, {reason}", hint)
        return reply

    def verify(self, node: str, primary: str) -> str:
        """Return why the server that *node* got back is not seen to work; empty if it is."""
        caller = self._replace(params={**self.params, "primary": primary})
        try:
            reason = failure_of(caller.call("handover-verify", node, 3 * VERIFY_S))
        except PcsxError as error:
            reason = f"the server could not be checked ({error})"
        return reason and f"on {node}, {reason}"


def failure_of(reply: AgentReply) -> str:
    """Return why the agent has failed; empty if it has not."""
    if not (reply["rc"] or reply["status"]):
        return ""
    return reply["reason"] or reply["stderr"].strip()[-300:] or "the agent gave no reason"


def is_in_handover(cib: Cib, server: str) -> bool:
    return by_id(cib.tree, constraint_of(server)) is not None


def with_handover(cib: Cib, clone: str, server: str, primary: str, *, has_replicas: bool) -> Cib:
    """Return *cib* with the constraint that allows a primary only on the node *primary*."""
    if is_in_handover(cib, server):
        return cib
    # In an adoption, a probe would find the former manager's replicas, and get them stopped.
    return confine(cib, constraint_of(server), clone, primary, only_promoted=has_replicas)


def without_database(cib: Cib, server: str, *others: str) -> Cib:
    """Return *cib* without the primitives *server* and *others*, and the records of the data."""
    for id in (server, *others):
        if by_id(cib.tree, id) is not None:
            cib = delete(cib, id).cib
    records = records_of(server, properties(cib))
    return set_properties(cib, dict.fromkeys(records, "")) if records else cib


def await_removal(session: ProcedureSession, id: str) -> None:
    """Wait until the cluster has run the stop of the deleted primitive *id*."""

    def find_active() -> Blocker | None:
        nodes = nodes_of(session.cib(), id)
        return Blocker(f"{id} is still active on {nodes[0]}", "pcsx status") if nodes else None

    require(find_active, STEP_S)
