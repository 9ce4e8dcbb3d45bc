"""The sentences from which released versions of pcsx derive facts, and their translation.

Released nodes compare these sentences letter by letter, so **a wording here must never change**.
Only this module knows them: a reader asks it for the fact in a text, and a writer asks it for the
text of a fact. New facts get a code or a field instead of an entry here.

Releases are numbered like feature levels, so 3 is release 0.3. `tests/released/test_texts.py`
checks each entry against the source code of the releases. The bundled agents import this module at
every action, so it imports nothing from pcsx.
"""

from __future__ import annotations

import re
from enum import Enum
from typing import Final, NamedTuple

PLACEHOLDER: Final = r"\{([a-z_]+)\}"


class Position(Enum):
    """Where a reader looks for a sentence in a text, as a pattern around the sentence."""

    WHOLE = r"\A{}\Z"
    START = r"\A{}"
    END = r"{}\Z"
    ANYWHERE = "{}"


class Sentence(NamedTuple):
    """A sentence, or a part of one, that a release parses."""

    position: Position
    wordings: dict[int, str]
    """Each wording by its first release. A `{name}` in it stands for any text."""

    def wording(self, release: int | None = None) -> str:
        """Return the wording that *release* understands; by default, the newest one."""
        known = [first for first in self.wordings if release is None or first <= release]
        return self.wordings[max(known, default=min(self.wordings))]

    def format(self, **values: object) -> str:
        """Return the newest wording with its placeholders replaced by *values*."""
        return re.sub(PLACEHOLDER, lambda match: str(values[match[1]]), self.wording())

    def search(self, text: str) -> re.Match[str] | None:
        """Find the wording of any release in *text*. Each placeholder is a group of the match."""
        for wording in self.wordings.values():
            pattern = re.sub(r"\\\{([a-z_]+)\\\}", r"(?P<\1>.*?)", re.escape(wording))
            if match := re.search(self.position.value.format(pattern), text, re.DOTALL):
                return match
        return None

    def matches(self, text: str) -> bool:
        return self.search(text) is not None

    def find(self, text: str) -> str:
        """Return the part of *text* that is this sentence, or ""."""
        return match[0] if (match := self.search(text)) else ""


def whole(since: int, wording: str) -> Sentence:
    return Sentence(Position.WHOLE, {since: wording})


def prefix(since: int, wording: str) -> Sentence:
    return Sentence(Position.START, {since: wording})


def suffix(since: int, wording: str) -> Sentence:
    return Sentence(Position.END, {since: wording})


def fragment(since: int, wording: str) -> Sentence:
    return Sentence(Position.ANYWHERE, {since: wording})


# --- the exit reasons of operation records --------------------------------------------------------


class ExitFact(Enum):
    """A fact for the scheduler that a node puts in the exit reason of an operation record."""

    UNPROBED = "unprobed"
    """The pending probe stands for a resource that may be running (`pe/probing/unknown.py`)."""
    MAY_BE_PROMOTED = "may-be-promoted"
    """The instance has failed to stop, and has not been seen demoted since."""


EXIT_SENTENCES: Final = {
    ExitFact.UNPROBED: Sentence(
        Position.WHOLE,
        {
            3: "it may run, and was not probed yet",
            4: "it might be running, and has not been probed yet",
        },
    ),
    ExitFact.MAY_BE_PROMOTED: Sentence(
        Position.END, {3: "it may still be promoted", 4: "it might still be promoted"}
    ),
}


def exit_fact(reason: str) -> ExitFact | None:
    """Return the fact that the exit *reason* states in the wording of any release, if any."""
    if reason:
        for fact, sentence in EXIT_SENTENCES.items():
            if sentence.matches(reason):
                return fact
    return None


def exit_reason(fact: ExitFact, agent_reason: str = "") -> str:
    """Return the exit reason that states *fact*, after the agent's own reason if there is one."""
    return "; ".join(filter(None, (agent_reason, EXIT_SENTENCES[fact].wording())))


# --- failover readiness ---------------------------------------------------------------------------

NO_POWER: Final = whole(3, "it had no power")
"""The stored reason of a fencing that found its target already off."""
SETUP_DEFECTS: Final = {
    "program": whole(4, "its health check program {name} is missing or not executable"),
    "root": whole(4, "the document root {path} is missing"),
    "certificate": whole(4, "the certificate {path} has expired"),
}
"""The nodes compare these with each other's, as text and as part of a checksum."""


# --- history and changes --------------------------------------------------------------------------
# Fencing cases, events and changes have fixed formats, in which a release refuses further fields.

BY_CLUSTER: Final = prefix(3, "the cluster")
"""The author of a fencing that no user requested."""
MANUAL_FENCING: Final = whole(3, "a human")
MANUAL_DEVICE: Final = MANUAL_FENCING.wording()
"""The device of a fencing that consists of a user's confirmation that the node is off."""
REPORTED_FAILURE: Final = whole(3, "reported as failed")
"""The reason of a failure that a client reported without giving one."""
PROMOTED_SERVICE: Final = suffix(3, "{resource} promoted")
INSTANCE_SERVICE: Final = whole(3, "{resource} on {node}")
"""The names under which a promoted instance and any other instance of a clone count as down."""
LOST_BY_FENCING: Final = prefix(3, "it was fenced")
LOST_BY_EXCLUSION: Final = Sentence(Position.START, {3: "it runs", 4: "it is running"})
LOST_BEFORE_ELECTION: Final = Sentence(Position.START, {3: "it was away", 4: "it was offline"})
"""The reasons for the loss of a node that did not simply fail."""

MOVE_COMMAND: Final = fragment(3, " resource move ")
CONSTRAINED_MOVE_COMMAND: Final = fragment(3, " move-with-constraint ")
CONFIGURE_COMMAND: Final = fragment(3, " configure ")
AUTOMATIC_UNDO: Final = prefix(1, "pcsx undo {change}")
MOVE_REMARK: Final = whole(3, "from {nodes}")
"""The commands in the change history that need special treatment, and where a move began."""
APPLY_MARK: Final = whole(3, "# made by pcsx apply")
OWNER_MARK: Final = whole(3, "# made by pcsx apply for {owner}")
"""The comments on the elements that `pcsx apply --prune` may delete."""


def cluster_author(node: str) -> str:
    """Return the author of a log entry that *node* proposes without a user's request."""
    return f"{BY_CLUSTER.wording()}, from {node}"


def service_resource(service: str) -> str:
    """Return the resource in the name under which a *service* counts as down."""
    return service.partition(" ")[0]


def problem_summary(text: str) -> str:
    """Return the first clause of a problem's recorded *text*, for use inside a sentence."""
    clause = text.partition(": ")[0].partition(". ")[0].removesuffix(".")
    return re.sub(r"\A(The|Node|No) ", lambda match: match[0].lower(), clause)


def move_arguments(command: Sentence, line: str) -> tuple[str, str]:
    """Return the resource and the target if *line* is the move *command*; "" for a missing one."""
    match = re.search(rf"{command.wording()}(?:-\S+ )*([\w.-]+)(?: ([\w.-]+))?", line)
    return (match[1], match[2] or "") if match else ("", "")


def move_remark(nodes: list[str]) -> str:
    """Return the remark for the move of a resource that is running on *nodes*."""
    return MOVE_REMARK.format(nodes=" ".join(nodes) or "no node")


def move_source(remark: str) -> str:
    """Return the node in a move's *remark*, or "" if it has none or several."""
    match = MOVE_REMARK.search(remark)
    return match["nodes"] if match and " " not in match["nodes"] else ""


# --- joining and the witness ----------------------------------------------------------------------

ALREADY_IN_CLUSTER: Final = whole(3, "{node} is in a cluster already: {cluster}")
WRONG_SUITE: Final = whole(4, "it accepts only the cipher suite {suite}")
NOT_ACCEPTING: Final = Sentence(
    Position.WHOLE,
    {
        2: "{node} waits for a user: run there: pcsx cluster accept",
        4: "{node} is waiting for someone to run pcsx cluster accept",
    },
)
NO_BOOTSTRAP_KEY: Final = Sentence(
    Position.WHOLE,
    {
        3: "its bootstrap key is missing, or not 32 bytes with mode 0600",
        4: "its bootstrap key is missing, is not 32 bytes long, or does not have mode 0600",
    },
)
MANAGER_UNKNOWN: Final = whole(4, "possibly another cluster manager")
"""What a node lists as a running cluster manager if its search for them has failed."""


# --- operations -----------------------------------------------------------------------------------

PROBE_NOT_RECORDED: Final = whole(4, "probed without a record")
"""The reason in the `Declined` message for a probe that has run, but is not in the history."""
STATE_DIVERGED: Final = whole(1, "has a state that is not what was decided, and fetches it anew")
"""The attribute `LOG` of a node that cannot apply a log entry."""
SBD_READER_ERROR: Final = whole(3, "Error: {error}")
"""The line that the SBD reader leaves in the journal when it cannot start."""


# --- the bundled agents ---------------------------------------------------------------------------

HEALTH_PHRASES: Final = {
    "following": prefix(3, "replica, timeline"),
    "replay-stalled": fragment(4, "WAL replay is stalled"),
    "data-preserved": fragment(4, "its data has been preserved"),
    "no-failover": fragment(4, "excluded from failover"),
    "low-space": fragment(4, "MB free"),
    "migrating": prefix(4, "migrating"),
}
"""What a health message says after its severity, by the code of `common.health.Condition`."""
CONFIGURATION_REJECTED: Final = prefix(4, "PostgreSQL rejects this configuration: ")
"""The exit reason with which `validate-all` rejects new settings or pg_hba rules."""
HBA_BLOCK_BEGIN: Final = whole(
    4, "# BEGIN pcsx. This block is overwritten; change it with `pcsx postgresql hba`."
)
HBA_BLOCK_END: Final = whole(4, "# END pcsx")
UNLOGGED_SCRIPT_HEADER: Final = prefix(4, "# Written by pcsx for the shutdown checkpoint {lsn}.")


def health_conditions(text: str) -> list[str]:
    """Return the codes of the conditions that the health message *text* states."""
    return [code for code, phrase in HEALTH_PHRASES.items() if phrase.matches(text)]


# --- replies to clients ---------------------------------------------------------------------------

FAILURES: Final = {
    "unknown-request": prefix(1, "unknown request {name}"),
    "nothing-to-change": whole(1, "not changed: nothing had to change"),
    "nothing-to-confirm": suffix(2, "waiting for confirmation"),
    "agent-unavailable": prefix(1, "{agent} cannot be run on {node}: "),
    "no-fence-device": whole(1, "no fence device can be asked"),
    "no-such-node": whole(1, "Unable to find a node: {name}"),
}
"""Messages by `errors.FailureCause`. Released commands and Ansible modules compare them."""
