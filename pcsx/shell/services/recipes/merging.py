"""Merge a recipe's configuration with the elements that an earlier run has created."""

from __future__ import annotations

from collections.abc import Sequence

from pcsx.cib.changes.equivalence import completed, is_like, replaced
from pcsx.cib.document import Cib
from pcsx.cib.edit import tree
from pcsx.shell.change.idempotence import require_update
from pcsx.shell.core.run import Run
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values
from pcsx.shell.services.recipes.tuning import keep_tuning


def merge_with_existing(
    run: Run, recipe: Recipe, values: Values, desired: Cib, existing: list[str]
) -> Cib:
    """Merge the settings that others added to the *existing* elements into *desired*.

    Raise `Different` if the recipe would change one of them, unless `--update` is given.
    """
    present = run.cib()
    kept = _without_owned_settings(recipe, values, present)
    for name in existing:
        desired = completed(kept, keep_tuning(present, desired, name), name)

    for name in existing:
        if is_like(present, desired, name):
            desired = replaced(desired, present, name)
        else:
            require_update(run, name, present, desired)

    # What the parts have pruned is not among the existing elements, but is an update too.
    if recipe.is_declarative and values["id"] in existing:
        require_update(run, values["id"], present, desired)
    return desired


def _without_owned_settings(recipe: Recipe, values: Values, cib: Cib) -> Cib:
    """Return *cib* without an earlier run's values, so that an update drops the omitted ones."""

    def change(conf: tree.Element) -> None:
        for part in recipe.all_parts if recipe.is_declarative else recipe.addresses:
            for resource_id, names in part.owned_settings(values).items():
                if (resource := tree.resource(conf, resource_id)) is not None:
                    resource.attrib.pop("provider", "")  # a unit has none
                    _remove_pairs(resource, names)

    return tree.edited(cib, change)


def _remove_pairs(resource: tree.Element, names: Sequence[str]) -> None:
    for pairs in list(resource):
        for pair in pairs.findall("nvpair"):
            if pair.get("name") in names:
                pairs.remove(pair)
                if not len(pairs):
                    resource.remove(pairs)
