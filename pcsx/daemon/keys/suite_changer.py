"""Drives a change of the cluster's cipher suite on the leader (docs/internals/ring.md 8.21).

A change proceeds in stages, each committed to the log. The leader polls every node, remote node and
witness for a `SuiteReport` over TCP. The first round collects their keys in the new suite, and
later rounds confirm that all have stored the current stage. Confirmations are kept only in memory,
so a new leader simply polls again.

The stages are `PREPARE` (the old suite is active, the new one accepted), `OVERLAP` (the reverse),
and `SETTLED` (only the new one); see `ring/suite_change.py`. Machines one stage apart share a
suite, so the leader advances only when `_explain_wait` finds nothing for any machine.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, DialogueEnd, StreamEvent
from pcsx.daemon.ports.part import BecameLeader, MemberPart, NewsHandler
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.ports.suite_report import ASK_SUITE, SuiteReport
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.remote_registry import RemoteKeyAdded
from pcsx.errors import Failed, PcsxError
from pcsx.ring.cipher_suites import CipherSuite, SuiteStage
from pcsx.ring.config import WITNESS, Address, RingConfig
from pcsx.ring.port import Note, Priority, Proposed
from pcsx.ring.suite_change import advance_change, begin_change, stage_digest, target_suite
from pcsx.values import Now

ROUND_TIMEOUT_MS: Final = 5_000
"""Time in ms that a round waits for answers."""
ROUND_PAUSES_MS: Final = (200, 200, 500, 500, 1_000, 2_000)
"""Pauses between the rounds of one stage. The last one repeats."""
_NOT_RESPONDING: Final = "is not responding"
_STAGE_TEXTS: Final = {
    SuiteStage.OVERLAP: "the cipher suite {0} is active, and {0.other} is still accepted",
    SuiteStage.SETTLED: "only the cipher suite {} is now accepted",
}

type StartCallback = Callable[[PcsxError | None], list[Effect]]
"""Called with the reason why a change was refused, or with None once it has started."""


@dataclass(frozen=True, slots=True)
class _Machine:
    """A node (its id is below `WITNESS`), the witness, or a remote node (its id is above)."""

    id: int
    name: str
    keys: tuple[bytes, ...]
    addresses: tuple[Address, ...]


class SuiteChanger(MemberPart):
    """Starts a change of the cipher suite, and advances it through its stages on the leader.

    *remote_address* returns the address of a remote node by its name. *config_index* returns the
    log index of the committed configuration.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        proposals: Proposals,
        own: Credentials,
        numbers: Callable[[EventHandler], Iterator[int]],
        remote_address: Callable[[str], Address],
        config_index: Callable[[], int],
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._credentials = own
        self._stream_ids = numbers(self._on_stream)
        self._remote_address = remote_address
        self._config_index = config_index
        self._request: tuple[CipherSuite, StartCallback] | None = None
        """The change whose keys are being collected."""
        self._dialogues: list[tuple[int, Dialogue]] = []
        """The open connections of this round, each with the id of its machine."""
        self._is_polling = self._is_proposing = False
        self._due_ms = self._rounds = 0
        self._reports: dict[int, tuple[SuiteReport, CipherSuite]] = {}
        """Each machine's last report, with the suite of the channel that carried it."""
        self._failures: dict[int, str] = {}
        """Why a machine has not sent a report."""

    @property
    def is_busy(self) -> bool:
        """Whether a change is being started, or its next stage is being committed."""
        return self._request is not None or self._is_proposing

    @property
    def deadline_ms(self) -> int | None:
        """When the current round times out, or the next one begins."""
        state = self._cluster_state
        has_work = state.config.is_changing_suite and state.leading and not self._is_proposing
        return self._due_ms if has_work or self._is_polling else None

    def begin(self, suite: CipherSuite, started: StartCallback, now: Now) -> list[Effect]:
        """Collect all machines' keys in *suite*, and commit the first stage of a change to it."""
        assert not self.is_busy and not self._cluster_state.config.is_changing_suite
        self._request = (suite, started)
        self._reports = {}
        self._failures = {}
        return self._start_round(self._list_machines(), now)

    def list_waits(self) -> dict[str, str]:
        """Return why each machine is blocking the next stage, by name."""
        config = self._cluster_state.config
        if not config.is_changing_suite:
            return {}
        waits = (
            (machine, self._explain_wait(machine, config)) for machine in self._list_machines()
        )
        return {machine.name: reason for machine, reason in waits if reason}

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handler of this node's election."""
        return {BecameLeader: self._forget_reports}

    def _forget_reports(self, _news: BecameLeader, _now: Now) -> list[Effect]:
        # Reports from an earlier change to the same suite must not count as confirmations of this
        # one.
        self._reports = {}
        self._failures = {}
        self._rounds = 0
        return []

    def tick(self, now: Now) -> list[Effect]:
        """End a round that has timed out, or begin the next one."""
        if self._is_polling:
            return self._end_round(now)
        waits = self.list_waits()
        return self._start_round([m for m in self._list_machines() if m.name in waits], now)

    # --- polling rounds ---

    def _list_machines(self) -> list[_Machine]:
        config = self._cluster_state.config
        machines = [_Machine(n.id, n.name, n.keys, n.addresses) for n in config.nodes]
        if (witness := config.witness) is not None:
            machines.append(_Machine(WITNESS, "the witness", witness.keys, witness.addresses))
        return machines + [
            _Machine(remote.id, remote.name, remote.keys, (self._remote_address(remote.name),))
            for remote in self._cluster_state.ledger.remotes.entries
            if remote.key  # containers run no daemon
        ]

    def _start_round(self, machines: list[_Machine], now: Now) -> list[Effect]:
        config = self._cluster_state.config
        effects = self._close_dialogues()
        self._is_polling = True
        self._due_ms = now.ms + ROUND_TIMEOUT_MS

        new_channel = self._credentials.by_node_key(config.cluster, prefer=target_suite(config))
        for machine in machines:
            question: dict[str, object] = {"ask": ASK_SUITE}
            if machine.id > WITNESS:  # a remote node, whose regular connection may be stopped
                question |= {"index": self._config_index(), "config": config.to_bytes().decode()}
            for address in machine.addresses:
                dialogue = Dialogue(
                    self._stream_ids,
                    [address],
                    new_channel,
                    accepts_key=machine.keys.__contains__,
                    question=question,
                )
                self._dialogues.append((machine.id, dialogue))
                effects += dialogue.connect()

        return effects if self._dialogues else effects + self._end_round(now)

    def _on_stream(self, event: StreamEvent, now: Now) -> list[Effect]:
        entry = next((entry for entry in self._dialogues if entry[1].stream == event.stream), None)
        if entry is None:
            return []
        id, dialogue = entry
        step = dialogue.step(event)
        effects = list(step.effects)
        if step.message is not None:
            self._record_answer(id, step.message, dialogue.suite)
            effects += self._close_dialogues(only=id)
        elif step.end is not None:
            is_unreachable = step.end in (DialogueEnd.UNREACHED, DialogueEnd.LOST)
            self._record_failure(
                id, _NOT_RESPONDING if is_unreachable else f"cannot be queried ({step.reason})"
            )
            self._dialogues.remove(entry)
        return effects if self._dialogues else effects + self._end_round(now)

    def _record_answer(self, id: int, answer: Mapping[str, object], suite: CipherSuite) -> None:
        try:
            self._reports[id] = SuiteReport.from_json(answer), suite
        except KeyError, TypeError, ValueError:
            reason = answer.get("error", "invalid answer")
            self._record_failure(id, f"did not send a report ({reason})")

    def _record_failure(self, id: int, reason: str) -> None:
        self._failures[id] = reason
        self._reports.pop(id, None)

    def _close_dialogues(self, only: int | None = None) -> list[Effect]:
        """Close the connections to the machine with the id *only*, or by default to all."""
        closed = [entry for entry in self._dialogues if only in (None, entry[0])]
        self._dialogues = [entry for entry in self._dialogues if entry not in closed]
        return [effect for _, dialogue in closed for effect in dialogue.close()]

    def _end_round(self, now: Now) -> list[Effect]:
        """Propose the first stage if a change was requested, or the next if all have confirmed."""
        for id, _ in self._dialogues:
            self._record_failure(id, _NOT_RESPONDING)
        effects = self._close_dialogues()
        self._is_polling = False
        self._due_ms = now.ms + ROUND_PAUSES_MS[min(self._rounds, len(ROUND_PAUSES_MS) - 1)]
        self._rounds += 1

        if self._request is not None:
            suite, started = self._request
            self._request = None
            try:
                return effects + self._propose_first_stage(suite, started, now)
            except PcsxError as error:
                return effects + started(error)

        state = self._cluster_state
        if state.leading and state.config.is_changing_suite and not self.list_waits():
            effects += self._propose_next_stage(now)
        return effects

    # --- stages -----------------------------------------------------------------------------------

    def _explain_refusal(self, machine: _Machine, suite: CipherSuite) -> str:
        """Return why *machine* cannot take part in a change to *suite*; empty if it can."""
        if machine.id not in self._reports:
            return self._failures.get(machine.id, _NOT_RESPONDING)
        report, _ = self._reports[machine.id]
        if suite not in report.keys:
            is_in_fips_mode = suite is CipherSuite.DEFAULT
            why = "is in FIPS mode" if is_in_fips_mode else "does not support P-256 or AES-GCM"
            return f"{why}, so it cannot use that cipher suite"
        return ""

    def _explain_wait(self, machine: _Machine, config: RingConfig) -> str:
        """Return why *machine* is not ready for the stage after *config*; empty if it is."""
        if refusal := self._explain_refusal(machine, target_suite(config)):
            return refusal
        report, channel_suite = self._reports[machine.id]
        # A machine that is two stages behind would permanently share no suite with the others.
        if report.stored_stage != stage_digest(config):
            return "has not saved the current stage of the change yet"
        # Only a handshake shows that the machine's key and libraries work in the new suite.
        if channel_suite is not target_suite(config):
            return "has not completed a handshake with the new cipher suite yet"
        # The last stage ends all sessions in the old suite, which would interrupt the traffic.
        if config.suite_stage is SuiteStage.OVERLAP and report.has_old_sessions:
            return "still has a connection that uses the old cipher suite"
        return ""

    def _propose_first_stage(
        self, suite: CipherSuite, started: StartCallback, now: Now
    ) -> list[Effect]:
        machines = self._list_machines()
        # A machine without a key in the new suite would be cut off. A remote node or a witness of
        # an earlier release could not even read the configuration of the first stage.
        refusals = [
            f"{machine.name} {reason}"
            for machine in machines
            if (reason := self._explain_refusal(machine, suite))
        ]
        if refusals:
            raise Failed(
                f"cannot change the cipher suite to {suite}, because {'; '.join(refusals)}",
                "Every node, remote node and witness must allow that cipher suite, and accept TCP "
                f"connections from {self._cluster_state.name}. Nothing was changed.",
            )
        keys = {machine.id: self._reports[machine.id][0].keys for machine in machines}

        def edit(config: RingConfig) -> RingConfig:
            if config.is_changing_suite:  # another leader has begun a change meanwhile
                raise Failed("a change is already in progress")
            voters = {node.id: node.key for node in config.nodes}
            if config.witness is not None:
                voters[WITNESS] = config.witness.key

            # A node that has joined or replaced its key since it was asked would get a new key
            # that it does not own, or none.
            if any(keys.get(id, {}).get(suite.other) != key for id, key in voters.items()):
                raise Failed("the nodes or their keys have changed in the meantime")
            return begin_change(config, {id: keys[id][suite] for id in voters})

        def then(proposed: Proposed, later: Now) -> list[Effect]:
            self._stage_ended(later)
            if not proposed.is_committed:
                return started(
                    Failed(f"the change could not be started: {proposed.refusal}", "Try again.")
                )
            note = Note("keys", f"changing the cipher suite to {suite}", Priority.NOTICE)
            return [note, *started(None)]

        self._is_proposing = True
        effects: list[Effect] = []
        # The keys of remote nodes are in the ledger, not the configuration, and are proposed first.
        for machine in machines:
            is_remote = machine.id > WITNESS
            if is_remote and keys[machine.id][suite] not in machine.keys:
                fact = RemoteKeyAdded(machine.id, keys[machine.id][suite])
                effects += self._proposals.propose(fact, now)
        return effects + self._proposals.edit(edit, now, then)

    def _propose_next_stage(self, now: Now) -> list[Effect]:
        confirmed = self._cluster_state.config

        def edit(config: RingConfig) -> RingConfig:
            # The confirmations are for one stage. If the log has another one by now, as after a
            # cancellation, advancing from that would skip its confirmations.
            is_confirmed = stage_digest(config) == stage_digest(confirmed)
            return advance_change(config) if is_confirmed else config

        def then(proposed: Proposed, later: Now) -> list[Effect]:
            self._stage_ended(later)
            if not proposed.is_committed:
                return []
            config = advance_change(confirmed)
            text = _STAGE_TEXTS[config.suite_stage].format(config.suite)
            return [Note("keys", text, Priority.NOTICE)]

        self._is_proposing = True
        return self._proposals.edit(edit, now, then)

    def _stage_ended(self, now: Now) -> None:
        self._is_proposing = False
        self._rounds = 0
        self._due_ms = now.ms + ROUND_PAUSES_MS[0]
