"""Create an application's user on a node that lacks it, with the IDs that it has on the others."""

import grp
import pwd
from contextlib import suppress

from pcsx.errors import Failed
from pcsx.services.deployment.config import Deployment
from pcsx.system.programs import run_program


def has_user(deployment: Deployment) -> bool:
    return deployment.account is None or _find_user(deployment.user) is not None


def find_uid(deployment: Deployment) -> int:
    """Return the number of the application's user; root's if there is none."""
    user = deployment.user
    if entry := _find_user(user):
        return entry.pw_uid
    return int(user) if user.isdecimal() else 0


def find_group(deployment: Deployment) -> int:
    """Return the primary group of the application's user; root's if there is none."""
    user = deployment.user
    if entry := _find_user(user):
        return entry.pw_gid
    return int(user) if user.isdecimal() else 0


def _find_user(user: str) -> pwd.struct_passwd | None:
    with suppress(KeyError, OverflowError):
        return pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    return None


def create_user(deployment: Deployment) -> None:
    """Create the user and its group, unless the user exists. Raise `Failed`."""
    user = deployment.user
    account = deployment.account
    if account is None or has_user(deployment):
        return

    hint = f"If {user} owns no files yet, delete that user and group on all nodes, and try again."

    # The application's files and data would then belong to somebody else too.
    if other := _find_user(str(account.uid)):
        raise Failed(
            f"the user {user} needs the ID {account.uid}, but {other.pw_name} has that", hint
        )

    try:
        group = grp.getgrgid(account.gid).gr_name
    except KeyError:
        group = account.group
        _run(deployment, "groupadd", "--system", f"--gid={account.gid}", "--", group)
    if group != account.group:
        raise Failed(
            f"the group {account.group} needs the ID {account.gid}, but {group} has that", hint
        )

    ids = (f"--uid={account.uid}", f"--gid={account.gid}")
    login = ("--home-dir=/nonexistent", "--no-create-home", "--shell=/usr/sbin/nologin")
    _run(deployment, "useradd", "--system", *ids, *login, "--", user)


def _run(deployment: Deployment, *argv: str) -> None:
    result = run_program(argv, timeout_s=60)
    # Another application may have created the same user at the same time.
    if result.returncode and not has_user(deployment):
        reason = " ".join(result.stderr.split())
        raise Failed(f"the user {deployment.user} cannot be created ({reason})")
