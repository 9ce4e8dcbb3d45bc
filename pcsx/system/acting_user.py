"""`CIB_user`, with which a privileged caller assumes another user's rights, as in Pacemaker."""

import contextlib
import os
from typing import Final, NamedTuple
lazy import grp
lazy import pwd

VARIABLE: Final = "CIB_user"
AS_USER: Final = "as-user"
"""The name of the message that wraps a request.

A daemon that does not know it rejects it. A field would instead be ignored, and the request would
run with root's rights.
"""


class ActingUser(NamedTuple):
    """An account and its groups."""

    name: str
    groups: tuple[str, ...]

    def wrap(self, request: dict[str, object]) -> dict[str, object]:
        """Return the message that runs *request* with this user's rights."""
        return {"do": AS_USER, "user": self.name, "groups": self.groups, "request": request}


def acting_user() -> ActingUser | None:
    """Return the user that `CIB_user` names, or None if the caller keeps its own rights."""
    name = os.environ.get(VARIABLE, "")
    return None if name in ("", "root", "hacluster") else ActingUser(name, groups_of(name))


def groups_of(name: str, gid: int | None = None) -> tuple[str, ...]:
    """Return the groups of the account *name*, whose primary group is *gid* if that is given.

    A user that exists only in ACLs has none.
    """
    try:
        gids = os.getgrouplist(name, pwd.getpwnam(name).pw_gid if gid is None else gid)
    except KeyError, ValueError:
        return ()

    groups = []
    for number in sorted(set(gids)):
        with contextlib.suppress(KeyError):
            groups.append(grp.getgrgid(number).gr_name)
    return tuple(groups)
