"""`pcsx recipe`: create the resources of a common service from a few parameters, as one change.

A recipe (`services/recipes/`) is a template in crm syntax. Before it is loaded, a `NodeSurvey`
queries the nodes for default values and checks the recipe's prerequisites.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING, Final

import click

from pcsx.change.intent import Intent
from pcsx.cib.changes.equivalence import completed, is_like, replaced
from pcsx.cib.document import Cib
from pcsx.cib.editable import unseal
from pcsx.errors import Failed, Finding, Refused, Severity
from pcsx.services.recipes.catalog import EXPERIMENTAL, RECIPES, recipe_named
from pcsx.services.recipes.recipe import Recipe, Values, defined_in, nodes_in
from pcsx.services.virtual_ip.recipe import choose_agents
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.crm.workspace import Workspace

if TYPE_CHECKING:
    from pcsx.services.databases.adoption import ExistingServers
    from pcsx.services.recipes.survey import NodeSurvey

_PLAN: Final = {"plan": "Show what would be done, without changing anything."}


class _RecipeGroup(CommandGroup):
    """Takes `recipe NAME ...` as `recipe run NAME ...`."""

    def invoke(self, ctx: click.Context) -> object:
        if ctx.args and ctx.args[0] in RECIPES and ctx.args[0] not in self.commands:
            ctx.args.insert(0, "run")
        return super().invoke(ctx)


command = _RecipeGroup(
    "recipe",
    """Set up your own program, a web server or a database with one command.

    \b
    Example: preview a recipe
        pcsx recipe show web
        pcsx recipe run web id=shop ip=192.0.2.80 --plan
    """,
    default="list",
)


@command.verb("list", usage="", intent=Intent.READS)
def list_recipes(run: Run, words: list[str]) -> None:
    """List the recipes.

    \b
    Example:
        pcsx recipe list
    """
    summaries = {
        name: recipe.summary + (" (experimental)" if name in EXPERIMENTAL else "")
        for name, recipe in RECIPES.items()
    }
    run.give(summaries)
    width = max(map(len, RECIPES))
    for name, summary in summaries.items():
        run.print(f"{name:<{width}}  {summary}.")


@command.verb("show", usage="NAME [VALUE=...]...", intent=Intent.READS)
def show(run: Run, words: list[str]) -> None:
    """Show a recipe's parameters, or the configuration that it would create from your values.

    \b
    Example:
        pcsx recipe show web
    """
    recipe = recipe_named(words[0])
    if words[1:]:
        from pcsx.services.recipes.survey import NodeSurvey
        from pcsx.shell.agents.machine_facts import local_facts

        survey = NodeSurvey(recipe, [local_facts()])
        values, _ = survey.defaults(_parse_arguments(words[1:]))
        gathered, findings = survey.gather(values)
        run.judge(findings)
        text = recipe.render(recipe.template_variables({**values, **gathered}))
        run.give({"name": recipe.name, "text": text})
        run.print(text.rstrip("\n"))
        return
    run.give(
        {
            "name": recipe.name,
            "summary": recipe.summary,
            "values": [
                {"name": parameter.name, "text": parameter.text, "default": parameter.default}
                for parameter in recipe.values
            ],
            "text": recipe.text,
        }
    )
    run.print(f"{recipe.summary}.")
    for parameter in recipe.values:
        default = "" if parameter.default is None else f" ({parameter.default or 'optional'})"
        run.print(f"  {parameter.name:<12} {parameter.text}{default}")
    if recipe.text:
        run.print(recipe.text.rstrip("\n"))


@command.verb("app", usage="[ID] [VALUE=TEXT]...", intent=Intent.CONFIG, options=_PLAN)
def run_app(run: Run, words: list[str]) -> None:
    """Run your own program on one node at a time, with a virtual IP and a health check.

    Install the program on every node first. systemd runs it, and `pcsx logs ID` shows its output.
    It must stay in the foreground. With --wait, the command fails unless the program comes up.

    \b
    command='PROGRAM ARGUMENT...'   what to run, without a shell; or else
    unit=NAME                       an existing systemd unit
    user=, directory=, env_file=    how to run the command
    ip=ADDRESS                      a virtual IP that moves with it
    port=N, url=/PATH               what the health check connects to

    `pcsx recipe show app` lists all values. Running the same command again has no effect. To change
    the service, repeat the whole command with --update, which removes the values that you omit.
    Timeouts, intervals and health check options that you have tuned are kept.

    \b
    Example: as root
        pcsx recipe app shop command='/opt/shop/bin/serve' ip=192.0.2.9 port=8080 --wait
    """
    run_recipe(run, ["app", *words])


@command.verb("run", usage="NAME [ID] [VALUE=TEXT]...", intent=Intent.CONFIG, options=_PLAN)
def run_recipe(run: Run, words: list[str]) -> None:
    """Create a recipe's resources in a single change. Use --plan to preview the change.

    All nodes that can run the service are checked first, so they must be reachable. --force
    overrides failed checks. With --wait, the command fails unless the service starts and passes its
    health check.

    The recipes postgresql and redis adopt the servers that they find. They wait until the primary
    serves at the virtual IP, and otherwise let it run as before.

    With --idempotent, a second run only adds what is missing. Add --update to apply changed values.

    \b
    Example:
        pcsx recipe run web id=shop ip=192.0.2.80
    """
    from pcsx.readiness.check_results import PORT_IN_USE
    from pcsx.services.recipes.coming_up import ComingUp
    from pcsx.services.recipes.renames import check_renamed_groups
    from pcsx.shell.editing.session import Session
    from pcsx.shell.nodes.readiness import check_start_readiness

    if run.flag("plan"):
        run.take({"dry-run": True})
    recipe = recipe_named(words[0])
    arguments = _parse_arguments(words[1:])
    if recipe.pruned is not None:
        run.take({"idempotent": True})
    recipe.with_defaults(arguments)  # reports invalid parameters even without a cluster
    session = Session(run)
    # only the nodes that run the service need the agent
    session.tolerated_codes = ("agent-unknown",)
    survey = _make_survey(run, recipe, arguments)
    values, findings = survey.defaults(arguments)
    if recipe.from_cluster is not None:
        values |= recipe.from_cluster(values, session.base)
    if servers := _find_servers(run, recipe, survey, values, arguments):
        values |= servers.values
        findings += servers.findings(session.base)
    gathered, gather_findings = survey.gather(values, session.base)
    values = recipe.template_variables({**values, **gathered})
    findings = findings + gather_findings
    text = choose_agents(recipe.render(values), session.base)
    names = defined_in(text)
    existing = [name for name in names if session.workspace.find(name)]
    if existing and not run.flag("idempotent"):
        raise Failed(
            f"already exists: {', '.join(existing)}",
            "Use --idempotent to accept them, and add --update to change them. Or use another id.",
        )
    run.judge(check_renamed_groups(text, session.base))
    # An operator or an older release may have omitted the health checks; do not add them back.
    if existing and not run.flag("update") and recipe.pruned is None:
        text = re.sub(r'(meta )?pcsx-check-\d+="[^"]*"(?=[\s\\]+op |$)', "", text, flags=re.M)
    settings = [line.split() for line in text.splitlines() if line.startswith("set ")]
    definitions = "\n".join(line for line in text.splitlines() if not line.startswith("set "))
    if recipe.pruned is not None:
        session.workspace = Workspace(unseal(recipe.pruned(values, session.base)))
    session.load("update", definitions)
    for _, path, value in settings:
        owner, _, option = path.rpartition(".")
        session.set_meta(owner, option, value)
        run.wanted.names.add(owner)
    if existing:
        session.workspace = Workspace(
            unseal(_merge_with_existing(run, recipe, values, session.document(), existing))
        )
    # A "shape" recipe only arranges existing resources, so it has no prerequisites to check.
    is_live_service = run.is_live and not recipe.is_shape
    # a service that is already running would fail its own prerequisites
    if is_live_service and not existing:
        findings += survey.findings(values)
    elif (
        is_live_service
        and session.changed
        and (serving := _restricted_nodes(run.cib(), values["id"]))
    ):
        findings += survey.findings(values, serving)
        findings += _check_added_nodes(recipe, survey, values, arguments, serving)
    if is_live_service and session.changed:
        findings += survey.unanswered()
        reported = [finding.text for finding in findings]
        if servers and servers.primary:
            reported.append(PORT_IN_USE.format(values["port"]))
        findings += map(
            _refuse_unchecked, check_start_readiness(session.document(), names, reported)
        )
    try:
        run.judge(findings)
    except Refused:
        # The same recipe may have just started the service from another node.
        run.check_if_overtaken(session.base)
        raise
    is_awaited = is_live_service and run.wait_s is not None and not run.flag("dry-run")
    is_adoption = servers is not None and bool(servers.primary)
    if servers and is_adoption and not run.flag("dry-run"):
        from pcsx.services.databases.adoption import DatabaseAdoption

        DatabaseAdoption(run, servers, values).commit(session)
    else:
        session.commit(waits=not is_awaited)
    run.mark_no_change()
    if is_awaited:
        if run.changed:
            run.mark_acted()
        ComingUp(run, names).wait()
    if (
        recipe.advice is not None
        and run.changed
        and not (existing or is_adoption or run.flag("dry-run"))
    ):
        run.print(recipe.advice(values))


def _parse_arguments(words: list[str]) -> Values:
    """Return the values in *words*. A first word without a name is the id."""
    if words and "=" not in words[0]:
        words = [f"id={words[0]}", *words[1:]]
    return args.pairs(words)


@command.verb("release", usage="ID", intent=Intent.WAITS_ITSELF)
def release(run: Run, words: list[str]) -> None:
    """Take a PostgreSQL or Redis database out of the cluster, and leave it running.

    The primary becomes an ordinary writable server with its present settings, and keeps the virtual
    IP until its machine reboots. The replicas keep following it asynchronously. Each server is
    restarted once, under its systemd unit. If the command is interrupted, run it again.

    \b
    Example:
        pcsx recipe release db
    """
    from pcsx.services.databases.release import DatabaseRelease

    DatabaseRelease(run, words[0]).carry_out()


def _find_servers(
    run: Run, recipe: Recipe, survey: NodeSurvey, values: Values, given: Values
) -> ExistingServers | None:
    """Return the servers that the nodes have, if the recipe creates a database that can adopt."""
    if not (run.is_live and recipe.inspected and (parameters := recipe.inspected(values, given))):
        return None
    from pcsx.services.databases.adoption import find_servers
    from pcsx.services.databases.handover import AgentCaller

    caller = AgentCaller(f"ocf:pcsx:{recipe.name}", f"{values['id']}-server", parameters)
    servers = find_servers(caller, survey.node_names, given.get("first", ""), run.cib())
    if servers and servers.primary:
        servers.vip_holders = survey.find_holders(values["ip"])
    return servers


def _check_added_nodes(
    recipe: Recipe, survey: NodeSurvey, values: Values, given: Values, serving: set[str]
) -> list[Finding]:
    """Return the errors for nodes that `nodes=` adds to a database, and that have their own."""
    if not (nodes_in(values) and recipe.inspected and (params := recipe.inspected(values, given))):
        return []
    from pcsx.services.databases.adoption import check_added_nodes
    from pcsx.services.databases.handover import AgentCaller

    caller = AgentCaller(f"ocf:pcsx:{recipe.name}", f"{values['id']}-server", params)
    added = [node for node in survey.node_names if node.lower() not in map(str.lower, serving)]
    return list(check_added_nodes(caller, added))


def _refuse_unchecked(finding: Finding) -> Finding:
    """Return *finding*, as an error if it says that a node could not be checked."""
    if (finding.code, finding.severity) != ("not-checked", Severity.WARNING):
        return finding
    return replace(finding, severity=Severity.ERROR, force="not-checked")


def _make_survey(run: Run, recipe: Recipe, arguments: Values) -> NodeSurvey:
    """Return a survey of the nodes that may run the service; refuse unknown node names.

    When working on a file, this machine stands in for the nodes.
    """
    from pcsx.services.recipes.survey import NodeSurvey
    from pcsx.shell.agents.machine_facts import facts_of, local_facts
    from pcsx.shell.output.running import read_now

    known = [node.name for node in read_now(run.cib()).nodes if not node.is_bundle]
    named = [*nodes_in(arguments), *filter(None, [arguments.get("spare")])]
    run.judge(
        replace(Finding.no_such("no-such-node", "node", name, known), force="no-such-node")
        for name in named
        if known and name.lower() not in map(str.lower, known)
    )
    nodes = [name for name in known if not named or name.lower() in map(str.lower, named)]
    return NodeSurvey(recipe, [*map(facts_of, nodes)] if run.is_live else [local_facts()])


def _restricted_nodes(cib: Cib, id: str) -> set[str]:
    """Return the nodes to which an earlier run restricted the service; empty if unrestricted."""
    location = cib.tree.find(f"configuration/constraints/rsc_location[@id='{id}-nodes']")
    names = () if location is None else location.iter("expression")
    return {expression.get("value", "") for expression in names}


def _merge_with_existing(
    run: Run, recipe: Recipe, values: Values, desired: Cib, existing: list[str]
) -> Cib:
    """Merge the settings that others added to the *existing* elements into *desired*.

    Raise `Different` if the recipe would change one of them, unless `--update` is given.
    """
    from pcsx.services.recipes.tuning import keep_tuning
    from pcsx.shell.change.idempotence import require_update

    present = run.cib()
    kept = recipe.without_values(values, present) if recipe.without_values else present
    for name in existing:
        desired = completed(kept, keep_tuning(present, desired, name), name)
    for name in existing:
        if is_like(present, desired, name):
            desired = replaced(desired, present, name)
        else:
            require_update(run, name, present, desired)
    if recipe.pruned is not None:
        require_update(run, values["id"], present, desired)
    return desired
