"""All of pcsx's exceptions, with their exit status, and `Finding` for problems with input.

Each exception carries structured fields, and the same class is raised on both sides of the local
socket (`to_json`, `from_json`). Only the command line interface turns one into an exit status.
Validation does not raise: it returns all its findings, and the caller raises one `Refused` with
them.
"""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import field, fields
from enum import StrEnum
from typing import Any, ClassVar, Final, NotRequired, TypedDict
lazy from difflib import SequenceMatcher, get_close_matches

from pcsx.common.lean import dataclass

TEXT_SHOWN_MAX: Final = 1000


def clipped(text: str) -> str:
    """Return *text* with the middle of very long lines elided, as it may quote user input."""
    lines = text.split("\n")
    if all(len(line) <= TEXT_SHOWN_MAX for line in lines):
        return text
    half = TEXT_SHOWN_MAX // 2
    return "\n".join(
        line if len(line) <= TEXT_SHOWN_MAX else f"{line[:half]} … {line[-half:]}" for line in lines
    )


def unknown(kind: str, name: str, known: Iterable[str] = (), hint: str = "") -> tuple[str, str]:
    """Return the standard message for a *name* that does not exist as a *kind*, and its hint.

    The hint suggests the most similar names in *known*, or is *hint* if none is similar.
    """
    return f"{kind} '{name}' does not exist", did_you_mean([name], known) or hint


def did_you_mean(words: Iterable[str], known: Iterable[str], most: int = 3) -> str:
    """Return "Did you mean …?" with the names in *known* that resemble *words*, or "".

    At most *most* names are suggested for each word, and only those that are nearly as close as the
    best match.
    """
    choices = list(known)
    suggestions: list[str] = []
    for word in words:
        matches = get_close_matches(word, choices, most)
        ratios = [SequenceMatcher(None, match, word).ratio() for match in matches]
        suggestions += [
            match
            for match, ratio in zip(matches, ratios, strict=True)
            if ratio > ratios[0] - _SIMILARITY_MARGIN
        ]
    return f"Did you mean: {', '.join(dict.fromkeys(suggestions))}?" if suggestions else ""


_SIMILARITY_MARGIN: Final = 0.15

FORCE_ADVICE: Final = ", use --force to override"


class Severity(StrEnum):
    """The severity of a finding: an error stops the command, a warning does not, info explains."""

    ERROR = "error"
    WARNING = "warning"
    INFO = "info"


@dataclass(frozen=True, slots=True)
class Finding:
    """A validation result: a *code*, the object concerned (*subject*), and a message (*text*).

    *force* is the code with which `--force` turns an error into a warning, or empty if it cannot be
    overridden. *hint* says what to do.
    """

    severity: Severity
    code: str
    subject: str
    text: str
    hint: str = ""
    force: str = ""

    @classmethod
    def error(
        cls, code: str, subject: str, text: str, *, hint: str = "", force: str = ""
    ) -> Finding:
        """Return a finding that stops the command; if *force* is set, `--force` overrides it."""
        return cls(Severity.ERROR, code, subject, text, hint, force)

    @classmethod
    def no_such(
        cls, code: str, kind: str, name: str, known: Iterable[str] = (), hint: str = ""
    ) -> Finding:
        """Return the error for a *name* that does not exist as a *kind*."""
        text, hint = unknown(kind, name, known, hint)
        return cls.error(code, name, text, hint=hint)

    @classmethod
    def warning(cls, code: str, subject: str, text: str, *, hint: str = "") -> Finding:
        """Return a finding that is printed but does not stop the command."""
        return cls(Severity.WARNING, code, subject, text, hint)

    @classmethod
    def info(cls, code: str, subject: str, text: str, *, hint: str = "") -> Finding:
        """Return a finding that only explains something."""
        return cls(Severity.INFO, code, subject, text, hint)

    def to_json(self) -> FindingJson:
        """Return the finding as JSON, for `--json`."""
        return {
            "severity": str(self.severity),
            "code": self.code,
            "subject": clipped(self.subject),
            "message": clipped(self.text),
            "hint": self.hint,
            "force_code": self.force,
        }

    @classmethod
    def from_json(cls, value: FindingJson) -> Finding:
        """Return the finding that `to_json` wrote."""
        return cls(
            Severity(value["severity"]),
            value["code"],
            value["subject"],
            value["message"],
            value["hint"],
            value["force_code"],
        )


def added_findings(before: Iterable[Finding], after: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the findings of *after* that are new; a renamed element keeps its old findings."""
    known = dict.fromkeys(before)
    present = dict.fromkeys(after)
    vanished = Counter(_without_subject(finding) for finding in known if finding not in present)
    for finding in present:
        if finding in known:
            continue
        if vanished[_without_subject(finding)]:
            vanished[_without_subject(finding)] -= 1
        else:
            yield finding


def _without_subject(finding: Finding) -> tuple[str, str]:
    return finding.code, finding.text.removeprefix(finding.subject)


class FindingJson(TypedDict):
    """An error or a warning. `--force=CODE` overrides one that has a `force_code`."""

    severity: str
    code: str
    subject: str
    message: str
    hint: str
    force_code: str


class FailureCause(StrEnum):
    """The cause of a `Failed`, where a program has to tell it from other failures."""

    UNKNOWN_REQUEST = "unknown-request"
    NOTHING_TO_CHANGE = "nothing-to-change"
    NOTHING_TO_CONFIRM = "nothing-to-confirm"
    AGENT_UNAVAILABLE = "agent-unavailable"
    NO_FENCE_DEVICE = "no-fence-device"
    NO_SUCH_NODE = "no-such-node"


class ErrorJson(TypedDict):
    """An error on the socket and in `--json` output. *facts* are the fields of its class."""

    code: str
    message: str
    hint: str
    facts: dict[str, Any]
    cause: NotRequired[str]


@dataclass(eq=False)
class PcsxError(Exception):
    """The base class of all errors. *code* is stable across releases; *hint* says what to do."""

    code: ClassVar[str] = "failed"
    exit_status: ClassVar[int] = 1

    @property
    def hint(self) -> str:
        """Return what the user can do about the error, or an empty string."""
        return ""

    def to_json(self) -> ErrorJson:
        """Return the error as JSON."""
        facts = {f.name: _to_json_value(getattr(self, f.name)) for f in fields(self)}
        error = ErrorJson(code=self.code, message=clipped(str(self)), hint=self.hint, facts=facts)
        # Released clients discard the class of an error that has a fact unknown to them.
        if cause := facts.pop("cause", ""):
            error["cause"] = str(cause)
        return error


def _to_json_value(value: Any) -> Any:
    if isinstance(value, tuple | list):
        return [_to_json_value(item) for item in value]
    return value.to_json() if isinstance(value, Finding) else value


@dataclass(eq=False)
class Failed(PcsxError):
    """An operation failed for the given *reason*."""

    reason: str
    advice: str = ""
    cause: str = ""
    """A `FailureCause`, or empty."""

    def __str__(self) -> str:
        return self.reason

    @property
    def hint(self) -> str:
        return self.advice


@dataclass(eq=False)
class NotSupported(PcsxError):
    """pcsx does not support this feature, for *reason*. *advice* suggests an alternative."""

    reason: str
    advice: str = ""
    code: ClassVar[str] = "elsewhere"

    def __str__(self) -> str:
        return self.reason

    @property
    def hint(self) -> str:
        return self.advice


@dataclass(eq=False)
class Refused(PcsxError):
    """The input has errors; *findings* has all of them."""

    findings: list[Finding] = field(default_factory=list)
    code: ClassVar[str] = "refused"

    def __str__(self) -> str:
        errors = [f for f in self.findings if f.severity is Severity.ERROR]
        return "\n".join(f.text for f in errors or self.findings)

    @property
    def hint(self) -> str:
        return "\n".join(dict.fromkeys(f.hint for f in self.findings if f.hint))


@dataclass(eq=False)
class Different(PcsxError):
    """The object to create already exists but differs. *difference* is a diff."""

    subject: str
    difference: str
    code: ClassVar[str] = "different"
    exit_status: ClassVar[int] = 3

    def __str__(self) -> str:
        return f"{self.subject} already exists but differs:\n{self.difference}"

    @property
    def hint(self) -> str:
        return "Use --update to change it."


@dataclass(eq=False)
class Usage(PcsxError):
    """The command line is wrong."""

    reason: str
    code: ClassVar[str] = "usage"
    exit_status: ClassVar[int] = 64

    def __str__(self) -> str:
        return self.reason


@dataclass(eq=False)
class Conflict(PcsxError):
    """The configuration has changed since it was read, and the two changes overlap."""

    base: str
    current: str
    where: str = ""
    code: ClassVar[str] = "conflict"
    exit_status: ClassVar[int] = 3

    def __str__(self) -> str:
        versions = f"version {self.base}, now {self.current}"
        if self.where:
            versions += f"; conflict in {self.where}"
        return f"the configuration changed since you read it ({versions}); nothing was saved"

    @property
    def hint(self) -> str:
        return "Reload the configuration and retry the change."


@dataclass(eq=False)
class NotAuthorised(PcsxError):
    """The user does not have permission to do this."""

    user: str
    what: str
    code: ClassVar[str] = "not-authorised"
    exit_status: ClassVar[int] = 4

    def __str__(self) -> str:
        return f"{self.user} is not allowed to {self.what}"

    @property
    def hint(self) -> str:
        return (
            "Run the command on a cluster node as root or as a member of the pcsx group. If ACLs "
            "are enabled, a member of that group also needs an ACL role."
        )


@dataclass(eq=False)
class NoCluster(PcsxError):
    """No daemon is running, or it is not in a cluster."""

    reason: str
    advice: str = ""
    code: ClassVar[str] = "no-cluster"
    exit_status: ClassVar[int] = 5

    def __str__(self) -> str:
        return self.reason

    @property
    def hint(self) -> str:
        return self.advice


@dataclass(eq=False)
class TimedOut(PcsxError):
    """An expected event did not happen in time; it may still happen."""

    what: str
    seconds: float
    advice: str = ""
    code: ClassVar[str] = "timed-out"
    exit_status: ClassVar[int] = 6

    def __str__(self) -> str:
        return f"{self.what}: timed out after {self.seconds:g} s"

    @property
    def hint(self) -> str:
        return self.advice


@dataclass(eq=False)
class NoQuorum(PcsxError):
    """This partition cannot make the decision, because it has no quorum or no leader yet."""

    reason: str
    code: ClassVar[str] = "no-quorum"
    exit_status: ClassVar[int] = 7

    def __str__(self) -> str:
        return self.reason

    @property
    def hint(self) -> str:
        return "To see which nodes are missing, run: pcsx status"


@dataclass(eq=False)
class InternalError(PcsxError):
    """A bug in the daemon aborted one request. *place* is the exception's type and location."""

    place: str
    code: ClassVar[str] = "internal-error"
    exit_status: ClassVar[int] = 70

    def __str__(self) -> str:
        return f"internal error in the daemon ({self.place}); nothing was changed"

    @property
    def hint(self) -> str:
        return "Please report this error, including the command that you ran."


_CLASSES_BY_CODE: dict[str, type[PcsxError]] = {
    cls.code: cls
    for cls in (
        Failed,
        NotSupported,
        Refused,
        Different,
        Usage,
        Conflict,
        NotAuthorised,
        NoCluster,
        TimedOut,
        NoQuorum,
        InternalError,
    )
}


def from_json(value: ErrorJson) -> PcsxError:
    """Return the error that `to_json` wrote; an unknown code becomes `Failed`."""
    error_class = _CLASSES_BY_CODE.get(value.get("code", ""))
    facts = dict(value.get("facts") or {})
    if error_class is None or set(facts) - {f.name for f in fields(error_class)}:
        return Failed(str(value.get("message", "failed")), str(value.get("hint", "")))
    if "findings" in facts:
        facts["findings"] = [Finding.from_json(item) for item in facts["findings"]]
    if error_class is Failed:
        facts["cause"] = value.get("cause") or ""
    return error_class(**facts)
