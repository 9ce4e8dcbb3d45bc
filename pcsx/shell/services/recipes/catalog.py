"""All recipes: those of the services, and the redundancy models."""

from typing import Final

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.revisions import read_history
from pcsx.apps.shapes import SHAPES
from pcsx.apps.spec import RecipeSpec, ServiceSpec
from pcsx.apps.stored import StoredService, find_service
from pcsx.errors import Finding, Refused
from pcsx.services.discovery import import_from_services
from pcsx.shell.services.recipes.recipe import Recipe

_RECIPES: Final[list[Recipe[RecipeSpec]]] = [
    *(module.RECIPE for module in import_from_services("recipe", "pcsx.shell.services")),
    *(Recipe[RecipeSpec](spec_type, summary) for spec_type, summary in SHAPES.items()),
]
RECIPES: Final = {recipe.name: recipe for recipe in _RECIPES}
"""All recipes, by name."""


def recipe_named(name: str) -> Recipe[RecipeSpec]:
    """Return the recipe *name*; raises `Refused` if it does not exist."""
    if name not in RECIPES:
        similar = [
            recipe.name for recipe in RECIPES.values() if name.lower() in recipe.summary.lower()
        ]
        hint = (
            f"Did you mean: {', '.join(similar)}?" if similar else f"Recipes: {', '.join(RECIPES)}."
        )
        raise Refused([Finding.no_such("no-such-recipe", "recipe", name, RECIPES, hint)])
    return RECIPES[name]


def find_by_id(
    id: str, configured: ResourceIndex
) -> tuple[Recipe[RecipeSpec], StoredService] | None:
    """Return the service *id* with its recipe, if it has revisions or can be imported."""
    history = read_history(configured, id)
    candidates = [recipe_named(history.recipe)] if history else _RECIPES
    for recipe in candidates:
        spec_type = recipe.spec_type
        if issubclass(spec_type, ServiceSpec) and (
            service := find_service(spec_type, id, configured)
        ):
            return recipe, service
    return None
