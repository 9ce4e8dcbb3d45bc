"""Look for the database servers that the nodes have already, if a recipe can adopt them.

The code for adoptions is imported only then, because it takes long to load.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pcsx.errors import Finding
from pcsx.shell.core.run import Run
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.survey import NodeSurvey
from pcsx.shell.services.recipes.template import Values, nodes_in

if TYPE_CHECKING:
    from pcsx.shell.services.databases.adoption import ExistingServers
    from pcsx.shell.services.databases.handover import AgentCaller


def find_existing_servers(
    run: Run, recipe: Recipe, survey: NodeSurvey, values: Values, given: Values
) -> ExistingServers | None:
    """Return the servers that the nodes have; None if the recipe does not look for any."""
    if not run.is_live or (inspector := _make_inspector(recipe, values, given)) is None:
        return None

    from pcsx.shell.services.databases.adoption import find_servers

    servers = find_servers(inspector, survey.node_names, given.get("first", ""), run.cib())
    if servers and servers.primary:
        servers.vip_holders = survey.find_holders(values["ip"])
    return servers


def check_added_servers(
    recipe: Recipe, survey: NodeSurvey, values: Values, given: Values, serving: set[str]
) -> list[Finding]:
    """Return the errors for nodes that `nodes=` adds to a database, and that have their own."""
    if not nodes_in(values) or (inspector := _make_inspector(recipe, values, given)) is None:
        return []

    from pcsx.shell.services.databases.adoption import check_added_nodes

    present = {node.lower() for node in serving}
    added = [node for node in survey.node_names if node.lower() not in present]
    return list(check_added_nodes(inspector, added))


def _make_inspector(recipe: Recipe, values: Values, given: Values) -> AgentCaller | None:
    database = recipe.database
    if database is None:
        return None
    parameters = database.inspection_parameters(values, given)
    if not parameters:
        return None

    from pcsx.shell.services.databases.handover import AgentCaller

    return AgentCaller(database.agent, f"{values['id']}-server", parameters)
