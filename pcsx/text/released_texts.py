"""The sentences that releases have stored.

They are compared letter by letter, so **a wording here must never change**. New facts get a code or
a field instead of an entry here.

Releases are numbered like feature levels, so 3 is release 0.3. `tests/released/test_texts.py`
checks each entry against the source code of the releases. The bundled agents import this module at
every action, so it imports nothing from pcsx.
"""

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

    def wording(self) -> str:
        """Return the newest wording."""
        return self.wordings[max(self.wordings)]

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


def whole(since: int, wording: str) -> Sentence:
    return Sentence(Position.WHOLE, {since: wording})


def prefix(since: int, wording: str) -> Sentence:
    return Sentence(Position.START, {since: wording})


def suffix(since: int, wording: str) -> Sentence:
    return Sentence(Position.END, {since: wording})


def fragment(since: int, wording: str) -> Sentence:
    return Sentence(Position.ANYWHERE, {since: wording})


# --- stored in the history and in changes ---------------------------------------------------------

NO_POWER: Final = whole(3, "it had no power")
"""The stored reason of a fencing that found its target already off."""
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
STILL_PROMOTED: Final = suffix(7, "it might still be promoted")
"""The end of a failed stop's reason. In a record from 0.7.0, there is no code beside it."""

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


# --- stored in PostgreSQL's files -----------------------------------------------------------------

HBA_BLOCK_BEGIN: Final = whole(
    4, "# BEGIN pcsx. This block is overwritten; change it with `pcsx postgresql hba`."
)
HBA_BLOCK_END: Final = whole(4, "# END pcsx")
UNLOGGED_SCRIPT_HEADER: Final = prefix(4, "# Written by pcsx for the shutdown checkpoint {lsn}.")


# --- sent between nodes ---------------------------------------------------------------------------

UNRECORDED_PROBE: Final = "probed without a record"
"""A code in `Declined.why`, which no user sees."""
