"""The permission that each kind of request needs if access control lists (ACLs) are enabled.

A read returns only the part of the configuration that the user may read, and a configuration change
is checked element by element; their handlers do that. Any other request that changes something
needs write access to the whole configuration, or only to the status section if that is all it
changes.
"""

from collections.abc import Callable
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.security.access import Mode, Rights, can, is_limited
from pcsx.cib.security.subject import Subject
from pcsx.common.lean import dataclass
from pcsx.errors import NotAuthorised


@dataclass(frozen=True, slots=True)
class Right:
    """The right to read or write (*mode*) everything below *xpath*.

    *what* describes the operation in the error message.
    """

    xpath: str
    mode: Mode
    what: str


OPEN: Final = Right("", Mode.READ, "")
"""Granted to all users, or checked by the handler itself."""
READ_ANY: Final = Right("", Mode.READ, "read the state of the cluster")
"""Granted to every user who may read some part of the CIB. Recognized by identity, like `OPEN`."""
READ: Final = Right("//*", Mode.READ, "read the whole configuration")
"""Includes earlier versions, so it is not granted to a user who is denied anything."""
STATUS: Final = Right("/cib/status", Mode.WRITE, "change the status section")
WRITE: Final = Right("//*", Mode.WRITE, "do this")


def require_right(
    cib: Cib | None,
    document: Callable[[], Cib] | None,
    right: Right,
    request_name: str,
    subject: Subject,
) -> None:
    """Raise `NotAuthorised` if *subject* lacks *right* for the request named *request_name*.

    *cib* is the configuration. If it is unknown, only root and hacluster have rights. *document*
    returns it with the status section, which a stopped node does not have.
    """
    if right is OPEN:
        return
    if cib is None:
        is_allowed = subject.is_privileged
    elif not is_limited(cib, subject):
        return
    else:
        full_cib = document() if document is not None else cib
        if right is READ_ANY:
            is_allowed = Rights(full_cib, subject).may_read_any
        elif right is READ:
            is_allowed = Rights(full_cib, subject).may_read_past(full_cib.tree)
        else:
            is_allowed = can(full_cib, subject, right.xpath, right.mode)
    if not is_allowed:
        raise NotAuthorised(
            subject.name, f"{right.what} ({request_name})" if right is WRITE else right.what
        )
