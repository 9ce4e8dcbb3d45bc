"""Starts or stops other nodes over TCP, including nodes that are not currently members.

A stopped node still listens on its TCP port, and trusts the nodes in its last configuration.
`StartStop` contacts any number of nodes in parallel, and returns their replies together.
`answers_to_nodes` is the other end.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import field
from typing import Final, TypedDict

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.dialogue import Credentials, Dialogue, DialogueEnd, PeerError, StreamEvent
from pcsx.errors import Failed, PcsxError
from pcsx.ring.admission_proofs import chain_for
from pcsx.ring.config import RingConfig, RingNode
from pcsx.text.typed_json import decode
from pcsx.values import Now

REPLY_TIMEOUT_MS: Final = 8_000
"""How long a node may take to answer, in ms. After that it counts as unreachable."""


class NodeAnswer(TypedDict, total=False):
    """A node's answer: `ok` and `already`, or `error` with `hint` and a `PeerError` as `code`."""

    ok: bool
    already: bool
    error: str
    hint: str
    code: str


NodeAnswers = dict[str, NodeAnswer]
"""The answer of each node by name."""


@dataclass(slots=True, eq=False)
class _Request:
    """A request to start or stop nodes: its connections, the replies so far, and its callback."""

    until_ms: int
    done: Callable[[NodeAnswers], list[Effect]]
    nodes: dict[str, RingNode]
    dialogues: dict[str, Dialogue] = field(default_factory=dict)
    answers: NodeAnswers = field(default_factory=dict)


class StartStop:
    """Sends start and stop requests to other nodes over TCP."""

    def __init__(self, own: Credentials, numbers: Iterator[int]) -> None:
        self._credentials = own
        self._stream_ids = numbers
        self._requests: list[_Request] = []

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next request times out."""
        return min((request.until_ms for request in self._requests), default=None)

    def ask(
        self,
        command: str,
        nodes: tuple[RingNode, ...],
        config: RingConfig,
        done: Callable[[NodeAnswers], list[Effect]],
        now: Now,
        *,
        force: bool = False,
    ) -> list[Effect]:
        """Send *command* to *nodes*; *done* receives all their replies.

        The command is `start`, `stop`, or `forgotten`, which waits until a node has discarded the
        cluster's state.
        """
        request = _Request(
            now.ms + REPLY_TIMEOUT_MS, done, {str(node.name): node for node in nodes}
        )
        self._requests.append(request)

        question = {"ask": command, "lineage": config.lineage, "force": force}
        effects: list[Effect] = []
        for name, node in request.nodes.items():
            if not node.addresses:
                request.answers[name] = {"error": f"{name} has no address", "hint": ""}
                continue
            dialogue = request.dialogues[name] = Dialogue(
                self._stream_ids,
                node.addresses,
                self._credentials.by_node_key(config.cluster),
                accepts_key=node.has_key,
                question=question,
                admission_proofs=chain_for(config, node.id, self._credentials.public_key),
            )
            effects += dialogue.connect()

        return effects + self._end_if_complete(request)

    def step(self, event: StreamEvent) -> list[Effect]:
        """Handle an event of one of the streams."""
        for request in self._requests:
            for name, dialogue in request.dialogues.items():
                if dialogue.stream == event.stream:
                    return self._on_node_event(request, name, dialogue, event)
        return []

    def _on_node_event(
        self, request: _Request, name: str, dialogue: Dialogue, event: StreamEvent
    ) -> list[Effect]:
        result = dialogue.step(event)
        try:
            answer = None if result.message is None else decode(NodeAnswer, result.message)
        except ValueError as error:
            answer = {"error": f"{name} sent an invalid response: {error}", "hint": ""}
        match result.end:
            case DialogueEnd.UNREACHED | DialogueEnd.LOST:
                answer = _unreachable(request.nodes[name], result.reason)
            case DialogueEnd.REFUSED:
                answer = {"error": result.reason, "hint": "", "code": PeerError.STRANGER}
            case DialogueEnd.STRANGER:
                answer = {"error": result.reason, "hint": ""}
        if answer is None:
            return result.effects
        request.answers.setdefault(name, answer)
        return [*result.effects, *dialogue.close(), *self._end_if_complete(request)]

    def poll(self, now: Now) -> list[Effect]:
        """Complete the requests that have timed out."""
        effects: list[Effect] = []
        for request in [pending for pending in self._requests if pending.until_ms <= now.ms]:
            for name, dialogue in request.dialogues.items():
                request.answers.setdefault(name, _unreachable(request.nodes[name], ""))
                effects += dialogue.close()
            effects += self._end_if_complete(request)
        return effects

    def _end_if_complete(self, request: _Request) -> list[Effect]:
        if len(request.answers) < len(request.nodes):
            return []
        self._requests.remove(request)
        return request.done(request.answers)


def _unreachable(node: RingNode, reason: str) -> NodeAnswer:
    """Return the answer for a node that could not be reached."""
    name = node.name
    address = node.addresses[0]
    explanation = {
        "ECONNREFUSED": "connection refused",
        "EHOSTUNREACH": "no route to host",
        "ENETUNREACH": "no route to host",
    }.get(reason, "no response")
    return {
        "error": f"{name} cannot be reached at {address.host} port {address.port}: {explanation}",
        "hint": (
            f"Make sure that {name} is powered on, and run systemctl start pcsx on {name}. The "
            "node then rejoins automatically, unless it was explicitly stopped."
        ),
    }


def error_as_answer(error: PcsxError) -> NodeAnswer:
    """Return *error* as a node's answer."""
    return {"error": str(error), "hint": error.hint}


def result_as_answer(result: Mapping[str, object] | PcsxError) -> NodeAnswer:
    """Return the *result* of a start or a stop as a node's answer, also if it was forwarded."""
    if isinstance(result, PcsxError):
        return error_as_answer(result)
    return {"ok": True, "already": result.get("already") is True}


def still_stopping(name: str) -> Failed:
    """Return the error for a start of the node *name*, which is still stopping."""
    hint = (
        f"Wait until it has stopped, then start it: pcsx cluster stop {name} && pcsx cluster "
        f"start {name}"
    )
    return Failed(f"{name} is still stopping", hint)


def stop_result(
    name: str, failed: tuple[str, ...], *, already: bool = False
) -> dict[str, object] | Failed:
    """Return the result of stopping the node *name*; *failed* are resources that did not stop."""
    if failed:
        text = f"{name} has left the cluster, but could not stop {' '.join(failed)}"
        return Failed(
            text,
            "Stop the remaining resources manually. Or, if the node has a fence device, run: "
            f"pcsx stonith fence {name}",
        )
    return {"stopped": name, "already": True} if already else {"stopped": name}
