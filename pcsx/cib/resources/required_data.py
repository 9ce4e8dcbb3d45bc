"""Find the applications that must not start without the files that they keep on their node."""

from typing import Final

from pcsx.catalog.tables import COMMAND_AGENTS, CONTAINER_AGENTS, SCHEDULED_AGENTS
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.resources.health_checks import PREFIX
from pcsx.cib.resources.left_alone import meta_values

DATA: Final = "pcsx-data"
"""The meta attribute that says what a program's local files are worth.

Without it, a resource fails over as under Pacemaker, and its local data is only reported.
"""
DISPENSABLE: Final = "none"
REQUIRED: Final = "required"
RECIPE_CHECK: Final = f"{PREFIX}0"
"""The health check of the recipe `app`. `resource check add` counts from 1, so it replaces none."""

_APPLICATION_AGENTS: Final = COMMAND_AGENTS | SCHEDULED_AGENTS | {*CONTAINER_AGENTS}


@by_sections("resources", "rsc_defaults")
def list_requiring_data(cib: Cib) -> frozenset[str]:
    """Return the primitives that stay on a node once they have local data there."""
    ids = set()
    for primitive, values in meta_values(cib, DATA):
        if next(primitive.iterancestors("clone", "master", "bundle"), None) is not None:
            continue

        # The recipe of release 0.7 has set no attribute, but its own agents, check and names.
        id = primitive.get("id", "")
        agent = (primitive.get("class"), primitive.get("provider"), primitive.get("type"))
        groups = (group.get("id") for group in primitive.iterancestors("group"))
        has_own_check = (
            primitive.find(f"meta_attributes/nvpair[@name='{RECIPE_CHECK}']") is not None
        )
        is_program = agent in _APPLICATION_AGENTS or has_own_check
        is_from_recipe = is_program and id == f"{next(groups, '')}-server"

        if DISPENSABLE not in values and (REQUIRED in values or is_from_recipe):
            ids.add(id)
    return frozenset(ids)
