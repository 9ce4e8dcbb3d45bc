"""The list of all recipes."""

from __future__ import annotations

from typing import Final

from pcsx.errors import Finding, Refused
from pcsx.shell.crm import shapes
from pcsx.shell.crm.recipes import (
    app,
    drbd,
    filesystem,
    galera,
    gfs2,
    haproxy,
    nfs,
    pgsql,
    postgresql,
    redis,
    virtual_ip,
    vm,
    web,
)
from pcsx.shell.crm.recipes.recipe import Recipe, parse_values

_SERVICES: Final = (
    app.RECIPE,
    virtual_ip.RECIPE,
    web.RECIPE,
    haproxy.RECIPE,
    filesystem.RECIPE,
    nfs.RECIPE,
    drbd.RECIPE,
    postgresql.RECIPE,
    pgsql.RECIPE,
    gfs2.RECIPE,
    galera.RECIPE,
    redis.RECIPE,
    vm.RECIPE,
)
_SHAPES: Final = tuple(
    Recipe(
        shape.name, shape.summary, (*parse_values(shape.values),), lines=shape.lines, is_shape=True
    )
    for shape in shapes.SHAPES
)
RECIPES: Final = {recipe.name: recipe for recipe in (*_SERVICES, *_SHAPES)}
"""All recipes, by name."""
EXPERIMENTAL: Final = frozenset(("filesystem",))
"""The services that have not passed a trial with the real software, clients and faults."""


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
