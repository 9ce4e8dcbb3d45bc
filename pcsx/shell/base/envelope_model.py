"""The definition of the object that `--json` prints, from which `man pcsx-json` is generated."""

from typing import Literal, NotRequired, TypedDict

from pcsx.errors import ErrorJson, FindingJson


class PacemakerOrigin(TypedDict):
    """The `version` of a Pacemaker, and the node or file that it was read from (`origin`)."""

    version: str
    origin: str


class Envelope(TypedDict):
    """The result of a command. Later releases may add keys."""

    schema: Literal["pcsx-result/1"]
    """The format version, which is pcsx-result/1."""
    ok: bool
    """Whether the command succeeded."""
    exit: int
    """The exit status."""
    changed: bool | None
    """Whether the configuration was changed, or null if the command cannot change it."""
    findings: list[FindingJson]
    """A list of errors and warnings."""
    error: NotRequired[ErrorJson]
    """Why the command failed. Some errors with the code failed also have a cause, such as
    no-such-node or no-fence-device."""
    pacemaker: NotRequired[PacemakerOrigin]
    """The version of Pacemaker and the node or file that was read, if Pacemaker manages the
    cluster."""
    data: NotRequired[object]
    """The result of the command, which may have its own schema."""
    text: NotRequired[str]
    """The text that the command would print without --json."""
    diff: NotRequired[object]
    """The old and new versions of each definition that the command changed."""
    plan: NotRequired[object]
    """With --dry-run, the actions that the cluster would perform, in order."""
    warnings: NotRequired[list[str]]
    """The text of each warning, if the command made a change."""
