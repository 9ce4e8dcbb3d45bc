"""`pcsx acl`: access control lists, which say who may read or change the configuration."""

from collections.abc import Sequence

from pcsx.change.intent import Intent
from pcsx.cib.edit import acls, properties
from pcsx.cib.edit.acls import KINDS, SCOPES, TARGETS, Permission
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.security.access import permissions_by_element
from pcsx.cib.security.subject import Subject
from pcsx.shell.core import args
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.system.acting_user import groups_of
lazy from pcsx.shell.output.others import acl_lines, acl_object

command = CommandGroup(
    "acl",
    """Control who can read and change the configuration.

    Users other than root must be members of the pcsx group, and roles limit what those members can
    do. To add a user to that group, run usermod -aG pcsx USER on each node.

    \b
    Example: give alice read-only access
        pcsx acl role create viewer read xpath /cib
        pcsx acl user create alice viewer
        pcsx acl enable
    """,
    default="config",
    intent=Intent.CONFIG | Intent.ANNOTATES,
)


@command.verb("config", "show", usage="")
def config(run: Run, words: list[str]) -> None:
    """Show roles, users and groups, and whether access control is enabled.

    \b
    Example:
        pcsx acl config
    """
    enabled = cluster_options(run.cib()).enable_acl
    run.give(acl_object(run.cib(), enabled=enabled))
    run.print("\n".join(acl_lines(run.cib(), enabled=enabled)))


@command.verb("enable", usage="")
def enable(run: Run, words: list[str]) -> None:
    """Enable access control.

    \b
    Example:
        pcsx acl enable
    """
    run.change(lambda base: properties.set_properties(base, {"enable-acl": "true"}))


@command.verb("disable", usage="")
def disable(run: Run, words: list[str]) -> None:
    """Disable access control.

    \b
    Example:
        pcsx acl disable
    """
    run.change(lambda base: properties.set_properties(base, {"enable-acl": "false"}))


role = CommandGroup("role", "Create, delete, assign and unassign roles.")
command.add_command(role)


@role.verb(
    "create",
    usage="ROLE [description=TEXT] [read|write|deny xpath QUERY | read|write|deny id ID]...",
)
def create_role(run: Run, words: list[str]) -> None:
    """Create a role with permissions.

    \b
    Example:
        pcsx acl role create operator description=Operators read xpath /cib
    """
    id = words[0]
    rest = words[1:]
    description = ""
    if rest and rest[0].startswith("description="):
        description = rest.pop(0).partition("=")[2]
    requested = parse_permissions(rest)
    run.change(lambda base: acls.create_role(base, id, requested, description))


def parse_permissions(words: Sequence[str]) -> list[Permission]:
    """Parse *words* into permissions of three words each, such as `read xpath /cib`."""
    parsed = []
    rest = list(words)
    while rest:
        if len(rest) < 3:
            raise wrong_words(
                f"missing permission arguments after '{' '.join(rest)}'",
                hint="A permission is: read|write|deny xpath|id VALUE",
            )

        kind = rest[0].lower()
        scope = rest[1].lower()
        query = rest[2]
        if kind not in KINDS:
            raise wrong_words(f"'{rest[0]}' is not a valid permission; use {args.listed(KINDS)}")
        if scope not in SCOPES:
            raise wrong_words(f"'{rest[1]}' is not a valid scope; use {args.listed(SCOPES)}")
        parsed.append(Permission(kind, scope, query))
        rest = rest[3:]
    return parsed


_AUTODELETE = {"autodelete": "Also delete users and groups that are left without a role."}


@role.verb("delete", "remove", usage="ROLE", intent=Intent.DELETES, options=_AUTODELETE)
def delete_role(run: Run, words: list[str]) -> None:
    """Delete a role, and unassign it from all users and groups.

    \b
    Example:
        pcsx acl role delete operator
    """
    autodelete = run.flag("autodelete")
    run.change(lambda base: acls.delete_role(base, words[0], and_empty=autodelete))


@role.verb("assign", usage="ROLE [to] [user|group] NAME")
def assign(run: Run, words: list[str]) -> None:
    """Assign a role to a user or a group.

    \b
    Example:
        pcsx acl role assign operator to user alice
    """
    id, kind, name = _parse_assignment(run, words, "to")
    run.change(lambda base: acls.assign(base, id, kind, name))


@role.verb(
    "unassign",
    usage="ROLE [from] [user|group] NAME",
    intent=Intent.DELETES,
    options=_AUTODELETE,
)
def unassign(run: Run, words: list[str]) -> None:
    """Unassign a role from a user or a group.

    \b
    Example:
        pcsx acl role unassign operator from user alice
    """
    id, kind, name = _parse_assignment(run, words, "from")
    autodelete = run.flag("autodelete")
    run.change(lambda base: acls.unassign(base, id, kind, name, and_empty=autodelete))


def _parse_assignment(run: Run, words: list[str], filler: str) -> tuple[str, str, str]:
    rest = list(words)
    if len(rest) < 2:
        raise args.misused(run.usage)
    id = rest.pop(0)
    if rest[0] == filler and len(rest) > 1:
        rest.pop(0)
    kind = rest.pop(0) if rest[0] in TARGETS and len(rest) > 1 else ""
    if len(rest) != 1:
        raise args.misused(run.usage)
    return id, kind, rest[0]


def _register_targets(kind: str) -> None:
    level = CommandGroup(kind, f"Create and delete ACL {kind}s.")
    example = "alice" if kind == "user" else "operators"

    def create(run: Run, words: list[str]) -> None:
        run.change(lambda base: acls.create_target(base, kind, words[0], words[1:]))

    create.__doc__ = (
        f"Create an ACL {kind} for a system {kind}, and assign roles to it.\n\nUsers must also be "
        "members of the pcsx group, on each node where they run commands.\n\n\b\nExample:\n    "
        f"pcsx acl {kind} create {example} operator"
    )

    def delete(run: Run, words: list[str]) -> None:
        run.change(lambda base: acls.delete_target(base, kind, words[0]))

    delete.__doc__ = (
        f"Delete an ACL {kind} and its role assignments.\n\n\nExample:\n    pcsx acl {kind} "
        f"delete {example}"
    )
    level.verb("create", usage="NAME [ROLE]...")(create)
    level.verb("delete", "remove", usage="NAME", intent=Intent.DELETES)(delete)
    command.add_command(level)


for _kind in TARGETS:
    _register_targets(_kind)

permission = CommandGroup("permission", "Add and delete the permissions of roles.")
command.add_command(permission)


@permission.verb("add", usage="ROLE (read|write|deny (xpath QUERY | id ID))...")
def add_permission(run: Run, words: list[str]) -> None:
    """Add read, write or deny permissions to a role.

    \b
    Example:
        pcsx acl permission add operator write id web
    """
    requested = parse_permissions(words[1:])
    if run.flag("idempotent"):
        requested = acls.missing_permissions(run.cib(), words[0], requested)
        if not requested:
            run.mark_no_change()
            return
    run.change(lambda base: acls.add_permissions(base, words[0], requested))


@permission.verb("delete", "remove", usage="PERMISSION-ID", intent=Intent.DELETES)
def delete_permission(run: Run, words: list[str]) -> None:
    """Delete a permission by its id, which `pcsx acl config` shows.

    \b
    Example:
        pcsx acl permission delete operator-write
    """
    run.change(lambda base: acls.delete_permission(base, words[0]))


@command.verb("can", usage="USER PATH [read|write]")
def can(run: Run, words: list[str]) -> None:
    """Check whether a user can read or change the elements that match an XPath expression.

    Each element is checked separately, and the exit status is 2 if access is denied. While access
    control is disabled, every user has full access.

    \b
    Example: check whether the user ann can change constraints
        pcsx acl can ann //constraints write
    """
    user = words[0]
    path = words[1]
    modes = words[2:] or ["read", "write"]
    groups = groups_of(user)
    access_by_path = permissions_by_element(run.cib(), Subject.of_account(user, groups), path)
    if not access_by_path:
        raise wrong_words(
            f"'{path}' does not match anything in this configuration, or is not a valid XPath "
            "expression"
        )

    for element_path, mode in access_by_path:
        rights = [f"may {word}" if word in mode else f"may not {word}" for word in modes]
        run.print(f"{element_path}: {user} {', '.join(rights)}")
    run.give(
        {
            "user": user,
            "groups": list(groups),
            "places": [
                {"path": element_path, **{w: w in mode for w in modes}}
                for element_path, mode in access_by_path
            ],
        }
    )

    if not all(set(modes) <= set(mode) for _, mode in access_by_path):
        run.set_exit_status(2)
