"""Journal lines about rejected requests: which user made which request, and why it failed."""

from pcsx.errors import Conflict, ErrorJson, InternalError, NotAuthorised
from pcsx.protocol import Commit, Request, Tool
from pcsx.ring.port import Note, Priority
from pcsx.text.redact import without_arguments


def note(request: Request, user: str, error: ErrorJson) -> list[Note]:
    """Return the journal line for *request* of *user*, which was rejected with *error*.

    A rejected read is logged only if the user lacks the permission, or after a bug. A conflicting
    change is not logged, because its client retries it. A tool that an agent calls prints the error
    itself.
    """
    is_serious = error["code"] in (NotAuthorised.code, InternalError.code)
    is_quiet = request.only_reads or isinstance(request, Tool)
    if (is_quiet and not is_serious) or error["code"] == Conflict.code:
        return []
    command = without_arguments(request.command) if isinstance(request, Commit) else request.do
    text = f"the request '{command}' from {user} was refused: {error['message']}"
    return [Note("requests", text, Priority.WARNING if is_serious else Priority.NOTICE)]
