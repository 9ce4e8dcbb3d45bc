"""`pcsx app`: export, change and roll back the stored definition of a service."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from itertools import pairwise
from typing import Final

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.keys import Values, mask_secrets, text_of, with_secrets_of
from pcsx.apps.merge import ManualChanges
from pcsx.apps.revisions import Revision
from pcsx.apps.spec import RecipeSpec
from pcsx.apps.stored import StoredService
from pcsx.apps.toml_file import ServiceTable, format_table
from pcsx.change.intent import Intent
from pcsx.cib.editable import unseal
from pcsx.errors import Failed, Finding, Refused
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.editing.session import Session
from pcsx.shell.services.recipes.catalog import find_by_id
from pcsx.shell.services.recipes.change import ServiceChange
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.text.listing import listed
from pcsx.text.plain_text import one_line

_OVERWRITE: Final = {"overwrite": "Replace the settings that were changed by hand."}
_SHOW_SECRETS: Final = {"show-secrets": "Show passwords instead of asterisks."}

command = CommandGroup(
    "app",
    """Export, change and roll back an application, or any other service from a recipe.

    To create one, use `pcsx apply FILE.toml` or `pcsx recipe app`.

    \b
    Example: as root
        pcsx app set shop port=8081
        pcsx app rollback shop
    """,
)


def _require_service(
    id: str, configured: ResourceIndex
) -> tuple[Recipe[RecipeSpec], StoredService]:
    if found := find_by_id(id, configured):
        return found

    if not configured.has(id):
        known = [resource.id for resource in configured.list_resources()]
        raise Refused([Finding.no_such("no-such-resource", "application", id, known)])
    if container := configured.container(id):
        raise Failed(f"{id} is only a part of {container}", f"pcsx app export {container}")
    raise Failed(f"{id} has no stored definition", "Describe it in a TOML file, and apply that.")


def _show(run: Run, values: Values) -> Values:
    return values if run.flag("show-secrets") else mask_secrets(values)


@command.verb("export", usage="[ID]...", intent=Intent.READS, options=_SHOW_SECRETS)
def export(run: Run, words: list[str]) -> None:
    """Print the TOML file that defines these services, or all of them.

    It includes the values that were changed with other commands, but no tuning such as timeouts.
    Passwords are masked, and `pcsx apply` keeps the stored ones in their place.

    \b
    Example: as root
        pcsx app export shop
    """
    configured = ResourceIndex(unseal(run.cib()))
    if words:
        services = [_require_service(id, configured) for id in dict.fromkeys(words)]
    else:
        ids = (resource.id for resource in configured.list_resources())
        services = [found for id in ids if (found := find_by_id(id, configured))]

    tables = [
        ServiceTable(recipe.name, service.id, _show(run, service.running.values))
        for recipe, service in services
    ]
    run.give([table._asdict() for table in tables])
    if tables:
        run.print("\n\n".join(map(format_table, tables)))


@command.verb("set", usage="ID KEY=VALUE...", intent=Intent.CONFIG, options=_OVERWRITE)
def set_values(run: Run, words: list[str]) -> None:
    """Change some values of a service, and keep the others. An empty value removes its key.

    `pcsx recipe show app` lists the keys. With --rollback, the change is undone unless the service
    then starts, stays up and passes its health check.

    \b
    Example: as root
        pcsx app set shop command=/opt/shop-2.0/bin/serve --rollback
    """
    texts = args.pairs(words[1:])
    if "id" in texts:
        raise args.wrong_words("the id of a service cannot be set")

    change = ServiceChange(run, Session(run))
    recipe, service = _require_service(words[0], change.configured)
    for name in texts:
        recipe.spec_type.require_key(name)

    present = service.running.values
    values = with_secrets_of(present, service.with_texts(present, texts))
    _update(run, change, recipe, service, Revision(0, "", "set", values, detected={}))


@command.verb("rollback", usage="ID [REVISION]", intent=Intent.CONFIG, options=_OVERWRITE)
def rollback(run: Run, words: list[str]) -> None:
    """Return a service to its previous revision, or to the one with this number.

    The result is a new revision. Data is not rolled back, and never leaves its volume.

    \b
    Example: as root
        pcsx app rollback shop --wait
    """
    change = ServiceChange(run, Session(run))
    recipe, service = _require_service(words[0], change.configured)

    target = _find_revision(service, words[1]) if words[1:] else _find_previous(service)
    irreversible = target.values.keys() & service.spec_type.irreversible_keys
    present = {name: text_of(service.running.values.get(name, "")) for name in irreversible}

    values = service.with_texts(target.values, present)
    target = target._replace(values=values, cause=f"rollback to {target.number}")
    _update(run, change, recipe, service, target)


def _find_revision(service: StoredService, number: str) -> Revision:
    for revision in service.revisions:
        if str(revision.number) == number:
            return revision
    raise Failed(f"{service.id} has no revision {number}", f"pcsx app history {service.id}")


def _find_previous(service: StoredService) -> Revision:
    id = service.id

    # It is unknown whether the manual change or the last revision is the one to take back.
    if service.manual:
        number = service.revisions[-1].number
        text = f"{listed(list(service.manual))} of {id} has been changed by hand"
        hint = (
            f"Choose a revision. To discard only that change, run: pcsx app rollback {id} {number}"
        )
        raise Failed(text, hint)

    if len(service.revisions) < 2:
        raise Failed(f"{id} has no earlier revision")
    return service.revisions[-2]


def _update(
    run: Run,
    change: ServiceChange,
    recipe: Recipe[RecipeSpec],
    service: StoredService,
    target: Revision,
) -> None:
    manual = ManualChanges.OVERWRITE if run.flag("overwrite") else ManualChanges.KEEP
    values = {**target.values, "id": service.id}
    planned = change.define(recipe, values, service, manual, detected=target.detected)
    if planned.merge.has_changed or not service.has_values(target.values):
        change.store(planned, target.values, target.cause)

    change.complete()
    change.check()
    change.commit()


@command.verb("history", usage="ID", intent=Intent.READS, options=_SHOW_SECRETS)
def history(run: Run, words: list[str]) -> None:
    """List the last ten revisions of a service, each with the values that it changed.

    \b
    Example: as root
        pcsx app history shop
    """
    _, service = _require_service(words[0], ResourceIndex(unseal(run.cib())))
    revisions = list(service.revisions)
    if service.manual:
        revisions.append(service.running._replace(number=0, time=""))

    run.give(
        [
            {
                "number": revision.number or None,
                "time": revision.time or None,
                "cause": revision.cause,
                "values": _show(run, revision.values),
            }
            for revision in revisions
        ]
    )
    for line in _format_history(run, revisions):
        run.print(line)


def _format_history(run: Run, revisions: Sequence[Revision]) -> list[str]:
    width = max(len(revision.cause) for revision in revisions)
    lines = []
    for older, revision in pairwise([Revision(0, "", "", {}, {}), *revisions]):
        before = {name: text_of(value) for name, value in older.values.items()}
        after = {name: text_of(value) for name, value in revision.values.items()}
        changed = {
            name: after.get(name, "")
            for name in before | after
            if before.get(name) != after.get(name)
        }
        changes = " ".join(f"{name}={value}" for name, value in _show(run, changed).items())

        time = _format_time(revision.time)
        line = f"{revision.number or '-':>3}  {time:<19}  {revision.cause:<{width}}  {changes}"
        lines.append(one_line(line).rstrip())
    return lines


def _format_time(text: str) -> str:
    with suppress(ValueError):  # an imported revision has no time
        return f"{datetime.fromisoformat(text).astimezone():%F %T}"
    return "-"
