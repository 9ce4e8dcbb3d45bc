"""`resource op`: add and delete operations, and set their defaults."""

from collections.abc import Mapping
from contextlib import suppress

from pcsx.change.intent import Intent
from pcsx.cib.changes.equivalence import is_like
from pcsx.cib.document import Cib
from pcsx.cib.edit import operations, resources
from pcsx.cib.edit.tree import by_id
from pcsx.errors import PcsxError, Refused
from pcsx.shell.commands.resource import defaults
from pcsx.shell.commands.resource.update import validate_operation_names
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.change.idempotence import require_update


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    op = CommandGroup(
        "op",
        "Add and delete resource operations, and set their defaults. To change an existing "
        'operation, use "pcsx resource update web op start timeout=90s".',
        intent=Intent.CONFIG,
    )
    op.verb("add", usage="ID OPERATION [OPTION=VALUE]...")(add)
    op.verb(
        "delete",
        "remove",
        usage="ID OPERATION [OPTION=VALUE]... | OPERATION-ID",
        intent=Intent.DELETES,
    )(delete)
    defaults.register_for(op, operations_too=True)
    level.add_command(op)


def add(run: Run, words: list[str]) -> None:
    """Add an operation to a resource.

    \b
    Example: add a deeper monitor that runs every minute
        pcsx resource op add fs monitor interval=60s timeout=30s OCF_CHECK_LEVEL=20
    """
    operation = {"name": words[1], **args.pairs(words[2:])}
    validate_operation_names(run, words[0], words[1:2])
    if run.flag("idempotent") and _has_operation(run.cib(), words[0], operation):
        run.mark_no_change()
        return
    try:
        run.change(lambda base: operations.add(base, words[0], operation, force=run.force))
    except Refused as error:
        if not run.flag("idempotent") or error.findings[0].code != "operation-twice":
            raise

        updated = resources.update(run.cib(), words[0], instance={}, meta={}, ops=[operation])
        require_update(run, words[0], run.cib(), updated)
        run.change(lambda _: updated)


def _has_operation(cib: Cib, id: str, operation: Mapping[str, str]) -> bool:
    """Return whether the resource *id* has exactly this operation."""
    resource = by_id(cib.tree, id)
    if resource is not None:
        for old in resource.iterfind("operations/op"):
            if old.get("name") != operation["name"]:
                continue
            with suppress(PcsxError):  # another operation conflicts with it
                without_operation = operations.delete_by_id(cib, old.get("id", ""))
                if is_like(cib, operations.add(without_operation, id, operation), id):
                    return True
    return False


def delete(run: Run, words: list[str]) -> None:
    """Delete an operation, specified by its id or by all of its options.

    \b
    Example:
        pcsx resource op delete fs monitor interval=60s timeout=30s
    """
    if len(words) == 1:
        run.change(lambda base: operations.delete_by_id(base, words[0]))
        return
    operation = {"name": words[1], **args.pairs(words[2:])}
    run.change(lambda base: operations.delete(base, words[0], operation))
