"""The list of all recipes."""

from __future__ import annotations

from typing import Final

from pcsx.errors import Finding, Refused
from pcsx.services.app import recipe as app
from pcsx.services.drbd import recipe as drbd
from pcsx.services.filesystem import recipe as filesystem
from pcsx.services.galera import recipe as galera
from pcsx.services.gfs2 import recipe as gfs2
from pcsx.services.haproxy import recipe as haproxy
from pcsx.services.nfs import recipe as nfs
from pcsx.services.pgsql import recipe as pgsql
from pcsx.services.postgresql import recipe as postgresql
from pcsx.services.recipes.recipe import Recipe, parse_values
from pcsx.services.redis import recipe as redis
from pcsx.services.virtual_ip import recipe as virtual_ip
from pcsx.services.vm import recipe as vm
from pcsx.services.web import recipe as web
from pcsx.shell.crm import shapes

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
