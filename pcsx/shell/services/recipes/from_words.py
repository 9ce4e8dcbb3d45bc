"""The steps of `pcsx recipe run`, which defines one service on the command line."""

from pcsx.apps.keys import Texts, with_secrets_of
from pcsx.apps.merge import ManualChanges
from pcsx.apps.spec import RecipeSpec, ServiceSpec
from pcsx.apps.stored import find_service
from pcsx.errors import Failed
from pcsx.shell.change.idempotence import require_update
from pcsx.shell.core.run import Run
from pcsx.shell.editing.session import Session
from pcsx.shell.services.recipes.change import ServiceChange
from pcsx.shell.services.recipes.recipe import Recipe


def run_recipe(run: Run, recipe: Recipe[RecipeSpec], texts: Texts) -> None:
    """Create or update the service, or raise a `PcsxError` with the reasons against it."""
    given = recipe.spec_type.parse_texts(texts)
    spec = recipe.spec_type.from_values(given)  # reports invalid values even without a cluster

    session = Session(run)
    change = ServiceChange(run, session)

    service = None
    id = {"id": given.pop("id")} if "id" in given else {}
    if isinstance(spec, ServiceSpec):
        service = find_service(type(spec), spec.id, change.configured, assumed=given)

    values = with_secrets_of(service.running.values if service else {}, given)
    if service and not recipe.is_declarative:
        values = service.spec_type.update_values(service.running.values, values)

    # An operator or an older release may have omitted the health checks.
    adds_checks = recipe.is_declarative or run.flag("update")
    manual = ManualChanges.OVERWRITE if adds_checks else ManualChanges.OVERWRITE_EXCEPT_CHECKS
    resolved = change.read_inputs(recipe, {**values, **id}, service)
    planned = change.define(recipe, {**values, **id}, service, manual, detected=resolved)

    if planned.existing and not run.flag("idempotent"):
        hint = (
            "Use --idempotent to accept them, and add --update to change them. Or use another id."
        )
        raise Failed(f"already exists: {', '.join(planned.existing)}", hint)

    merge = planned.merge
    if merge.has_changed:
        # A playbook for 0.7.0 expects that its change stays.
        change.store(planned, values, "recipe", has_trial=bool(resolved), declared=values)
    change.complete()

    # Without --update, other recipes still add what is missing.
    if merge.has_altered or (service and recipe.is_declarative):
        subject = service.id if service else next(iter(planned.existing), recipe.name)
        require_update(run, subject, session.base, session.document())

    change.check()
    change.commit()
