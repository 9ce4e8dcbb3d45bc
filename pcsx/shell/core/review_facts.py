"""Gather for a review (`pcsx.change`) what it needs from the command line, agents and nodes."""

import os
from collections.abc import Callable, Collection
from datetime import UTC, datetime
from functools import cached_property
lazy from concurrent.futures import ThreadPoolExecutor

from pcsx.change.facts import AgentCatalog, PendingChange, Precheck
from pcsx.change.intent import Origin
from pcsx.cib.changes.authors import is_agent
from pcsx.cib.document import Cib
from pcsx.errors import PcsxError
from pcsx.shell.agents.secrets import private_in
from pcsx.shell.base.called import is_called
from pcsx.shell.context import CommandContext
from pcsx.shell.sources.memory import MemorySource
lazy from pcsx.cib.changes.history import ChangeHistory
lazy from pcsx.common.status_model import StatusReply
lazy from pcsx.protocol import GetStatus, QuorumInfo
lazy from pcsx.readiness.machine.facts import MachineFacts
lazy from pcsx.shell.agents.lookup import Agents
lazy from pcsx.shell.agents.machine_facts import facts_of
lazy from pcsx.shell.agents.precheck import check_starts
lazy from pcsx.status.services import advise_move


def pending_change(
    run: CommandContext,
    base: Cib,
    new: Cib,
    origin: Origin = Origin.COMMAND,
    *,
    guarded: bool = True,
) -> PendingChange:
    """Return the change from *base* to *new* as the command *run* requests it."""
    is_committed = run.source.live and not run.flag("dry-run")
    return PendingChange(
        base,
        new,
        _RunFacts(run),
        run.intent,
        origin,
        is_forced=run.force,
        is_import=run.is_import,
        is_foreign=_is_foreign_script() or run.is_read_only or is_agent(os.environ),
        is_stale=bool(run.source.doubt),
        is_checked_by_leader=is_committed and origin is not Origin.TEXT,
        # The intermediate states of a working copy never take effect.
        is_guarded=guarded and not isinstance(run.source, MemorySource),
        is_on_trial=bool(run.rollback_s or run.confirm_s),
        handled_codes=run.accepted,
    )


def _is_foreign_script() -> bool:
    """Return whether a program is calling pcs or crm. Unlike a person, it cannot add `--force`."""
    return is_called("pcs", "crm") and not (os.isatty(0) and os.isatty(1))


def ask_nodes[T](
    nodes: Collection[str], question: Callable[[MachineFacts], T]
) -> dict[str, T | PcsxError]:
    """Return each node's answer to *question*, or the reason why it has none."""

    def ask(node: str) -> T | PcsxError:
        try:
            return question(facts_of(node))
        except PcsxError as error:
            return error

    with ThreadPoolExecutor(16) as threads:
        return dict(zip(nodes, threads.map(ask, nodes), strict=True))


class _RunFacts:
    """The `ReviewFacts` of a command. Each imports its code only when a rule asks for it."""

    def __init__(self, run: CommandContext) -> None:
        self._run = run
        self.wall = datetime.now(UTC)
        self.is_live = run.source.live

    @cached_property
    def agents(self) -> AgentCatalog:
        return Agents(self._run)

    def private_parameters(self, cib: Cib, names: Collection[str]) -> frozenset[str]:
        return private_in(self._run, cib, names)

    def status(self) -> StatusReply:
        return self._run.source.call(GetStatus())

    def witness_addresses(self) -> list[str]:
        witness = self._run.source.call(QuorumInfo())["witness"]
        return list(witness["addresses"]) if witness else []

    def names_written_by_agents(self, cib: Cib) -> Collection[str]:
        return ChangeHistory(self._run.source.changes()).names_written_by_agents(cib)

    def ask_nodes[T](
        self, nodes: Collection[str], question: Callable[[MachineFacts], T]
    ) -> dict[str, T | PcsxError]:
        return ask_nodes(nodes, question)

    def advise_move(self, cib: Cib, id: str, target: str) -> str:
        return advise_move(cib, self.wall, id, target)

    def check_starts(self, cib: Cib, resources: Collection[str]) -> Precheck:
        return check_starts(cib, set(resources) - self._run.unprepared)
