"""Requests that a privileged client sends with the rights of another user (`CIB_user`)."""

from dataclasses import replace
from typing import Final

from pcsx.cib.security.subject import Subject
from pcsx.daemon.events import Caller
from pcsx.system.acting_user import AS_USER

_NAME_MAX: Final = 256
_GROUPS_MAX: Final = 1024


def unwrap_request(message: dict[str, object], caller: Caller) -> tuple[dict[str, object], Caller]:
    """Return the request in *message* and the caller whose rights apply; raise `ValueError`."""
    if message.get("do") != AS_USER:
        return message, caller
    request = message.get("request")
    user = message.get("user")
    groups = message.get("groups", [])
    if not isinstance(request, dict) or not isinstance(groups, list) or len(groups) > _GROUPS_MAX:
        raise ValueError(f"{AS_USER} requires a request, a user and a list of groups")
    for name in (user, *groups):
        if not _is_name(name):
            raise ValueError(f"{name!r:.80} is not a valid user or group name")
    assert isinstance(user, str)
    # Otherwise anyone could assume another user's roles. As in Pacemaker, they keep their own.
    if not Subject.of_account(caller.user).is_privileged:
        return request, caller
    # Otherwise hacluster could have its changes recorded as root's.
    if Subject.of_account(user).is_privileged:
        return request, caller
    return request, replace(caller, user=user, groups=tuple(groups))


def _is_name(name: object) -> bool:
    # A forwarded user is split at colons and commas, so the leader would read `root:` as root.
    return (
        isinstance(name, str)
        and 0 < len(name) <= _NAME_MAX
        and name.isprintable()
        and not {":", ","} & set(name)
    )
