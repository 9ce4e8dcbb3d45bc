"""The inputs of a review: the change, how it was requested, and what agents and nodes report."""

from collections.abc import Callable, Collection, Mapping, Sequence, Set
from datetime import datetime
from typing import NamedTuple, Protocol

from pcsx.change.intent import Intent, Origin
from pcsx.cib.document import Cib
from pcsx.errors import Finding, PcsxError
lazy from pcsx.agents.metadata import AgentDescription
lazy from pcsx.agents.names import AgentName
lazy from pcsx.common.status_model import StatusReply
lazy from pcsx.pe.model import Primitive, WorkingSet
lazy from pcsx.pe.read.working_set import working_set
lazy from pcsx.readiness.machine.facts import MachineFacts


class Precheck(NamedTuple):
    """What the nodes say about the starts that a change needs."""

    faults: dict[tuple[str, str], str]
    """The reason for each start that is certain to fail, by primitive and node."""
    fatal: frozenset[tuple[str, str]]
    """Those of the starts after which the scheduler would try no other node."""
    unanswered: dict[str, str]
    """Why a node's checks are missing, by node."""
    warnings: list[Finding]
    """The missing checks, and the findings that might be wrong."""
    unchecked: frozenset[tuple[str, str]] = frozenset()
    """The starts about which nothing is known, by primitive and node."""
    late: frozenset[tuple[str, str]] = frozenset()
    """Those of them whose check has timed out, or has found its API down."""


class AgentCatalog(Protocol):
    """The installed agents."""

    def names(self) -> list[AgentName]:
        """Return the names of all agents."""

    def metadata(self, name: AgentName) -> AgentDescription | None:
        """Return the metadata of an agent, or None if it cannot be read."""

    def unknown(self, name: AgentName) -> Finding:
        """Return the finding for an agent without metadata."""


class ReviewFacts(Protocol):
    """What a CIB does not say. A rule asks only for what it needs, because answers take time."""

    wall: datetime
    is_live: bool
    """Whether the change is meant for a running cluster. Otherwise there are no nodes to ask."""

    @property
    def agents(self) -> AgentCatalog:
        """Return the installed agents."""

    def private_parameters(self, cib: Cib, names: Collection[str]) -> frozenset[str]:
        """Return the secret parameters of the agents in *cib* that have one of *names*."""

    def status(self) -> StatusReply:
        """Return the daemon's status."""

    def witness_addresses(self) -> Sequence[str]:
        """Return each `HOST:PORT` of the witness, if there is one."""

    def names_written_by_agents(self, cib: Cib) -> Collection[str]:
        """Return the attributes and properties that agents wrote, according to the history."""

    def ask_nodes[T](
        self, nodes: Sequence[str], question: Callable[[MachineFacts], T]
    ) -> Mapping[str, T | PcsxError]:
        """Return each node's answer to *question*, or the reason why it has none."""

    def advise_move(self, cib: Cib, id: str, target: str) -> str:
        """Return what its service says about making the move of *id* possible, or ""."""

    def check_starts(self, cib: Cib, resources: Collection[str]) -> Precheck:
        """Return whether the nodes could start *resources* as *cib* defines them."""


class PendingChange(NamedTuple):
    """A change from *base* to *new*. `policy.py` weighs its findings by the other fields."""

    base: Cib
    new: Cib
    facts: ReviewFacts
    intent: Intent = Intent.NONE
    origin: Origin = Origin.COMMAND
    is_forced: bool = False
    is_import: bool = False
    """It comes from a backup or another cluster, where it worked despite its faults."""
    is_foreign: bool = False
    """The caller is an agent or a script for pcs or crm, which expects no refusal by the guard."""
    is_like_crmsh: bool = False
    """The errors that crmsh accepts are only warnings."""
    is_stale: bool = False
    """*base* may be out of date, because this node has no quorum."""
    is_checked_by_leader: bool = False
    """The leader will validate it, and can see the parts that this user may not read."""
    is_guarded: bool = True
    """False if it does not take effect yet, or is a step of an operation that was guarded."""
    is_on_trial: bool = False
    """The cluster may revert it without a review, as with `--rollback` and `--confirmed`."""
    handled_codes: Set[str] = frozenset()
    """Errors that do not apply, because the command removes their cause."""
    tolerated_codes: Set[str] = frozenset()
    """Errors that are only warnings, because the command has a better check."""
    waived: Set[Finding] = frozenset()
    """Errors that the user has forced earlier, while editing a working copy."""

    @property
    def alters_resources(self) -> bool:
        """Return whether any resource is added, changed or deleted."""
        before = self.base.sections
        after = self.new.sections
        return not before or before.get("resources") != after.get("resources")

    def read_state(self) -> WorkingSet:
        """Return the state of the cluster before the change, as the scheduler reads it."""
        return working_set(self.base, self.facts.wall)


def active_instances(work: WorkingSet, id: str) -> list[tuple[str, Primitive]]:
    """Return the active primitives in the resource *id*, each after the name of its node."""
    resources = [work.by_id[id]] if id in work.by_id else work.by_base_id.get(id, ())
    return [
        (node.name, rsc) for top in resources for rsc in top.primitives() for node in rsc.active
    ]
