"""All recipes: those of the services, and the redundancy models."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from pcsx.errors import Finding, Refused
from pcsx.services.discovery import import_from_services
from pcsx.shell.crm import shapes
from pcsx.shell.services.recipes.part import RecipePart
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values, parse_values


class _Placement(RecipePart):
    """The constraints of a redundancy model."""

    def __init__(self, shape: shapes.RedundancyShape) -> None:
        self._shape = shape

    def lines(self, values: Values) -> Iterable[str]:
        return self._shape.lines(values)


_SERVICES: Final[list[Recipe]] = [
    module.RECIPE for module in import_from_services("recipe", "pcsx.shell.services")
]
_SHAPES: Final = [
    Recipe(
        shape.name,
        shape.summary,
        tuple(parse_values(shape.values)),
        parts=(_Placement(shape),),
        is_shape=True,
    )
    for shape in shapes.SHAPES
]
RECIPES: Final = {recipe.name: recipe for recipe in (*_SERVICES, *_SHAPES)}
"""All recipes, by name."""


def recipe_named(name: str) -> Recipe:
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
