"""The steps of `pcsx recipe run`: resolve the values, build the change, check it, and commit it."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from pcsx.cib.document import Cib
from pcsx.cib.editable import unseal
from pcsx.errors import Failed, Finding, Refused, Severity
from pcsx.readiness.check_results import PORT_IN_USE
from pcsx.shell.change.idempotence import require_update
from pcsx.shell.core.run import Run
from pcsx.shell.crm.workspace import Workspace
from pcsx.shell.editing.session import Session
from pcsx.shell.nodes.readiness import check_start_readiness, local_data_findings
from pcsx.shell.services.recipes.coming_up import ComingUp, Replicas
from pcsx.shell.services.recipes.existing_servers import check_added_servers, find_existing_servers
from pcsx.shell.services.recipes.recipe import Recipe, defined_in
from pcsx.shell.services.recipes.renames import check_renamed_groups
from pcsx.shell.services.recipes.survey import NodeSurvey
from pcsx.shell.services.recipes.template import Values, nodes_in

if TYPE_CHECKING:
    from pcsx.shell.services.databases.adoption import ExistingServers

_HEALTH_CHECK: Final = re.compile(r'(meta )?pcsx-check-\d+="[^"]*"(?=[\s\\]+op |$)', re.MULTILINE)


class RecipeRun:
    """One run of a *recipe*, with the values that the user has *given*."""

    def __init__(self, run: Run, recipe: Recipe, given: Values) -> None:
        self._run = run
        self._recipe = recipe
        self._given = given
        self._values = recipe.with_defaults(given)  # reports invalid ones even without a cluster

        self._session = Session(run)
        # Only the nodes that run the service need the agent.
        self._session.tolerated_codes = ("agent-unknown",)
        # A recipe compares the nodes' data itself, and lets the user choose between them.
        run.accept_error("volume-source")
        self._survey = _make_survey(run, recipe, given)
        # A shape only arranges existing resources, so it has no prerequisites to check.
        self._is_live_service = run.is_live and not recipe.is_shape

        self._findings: list[Finding] = []
        self._servers: ExistingServers | None = None
        """The database servers that the nodes have already."""

    def carry_out(self) -> None:
        """Create or update the service, or raise a `PcsxError` with the reasons against it."""
        self._resolve_values()

        text = self._recipe.render(self._values)
        names = defined_in(text)
        existing = self._find_existing(names)
        pruned = self._prune()
        self._run.judge(check_renamed_groups(text, pruned))
        self._build_change(text, existing, pruned)

        # A deleted service may have left its storage behind.
        is_new = self._values["id"] not in existing if self._recipe.is_declarative else not existing

        if self._is_live_service:
            self._check_prerequisites(is_new=is_new)
            if self._session.changed:
                self._check_readiness(names)
        self._judge_findings()

        self._commit(names)
        self._report_local_data(names)
        if is_new:
            self._print_advice()

    @property
    def _is_adoption(self) -> bool:
        return self._servers is not None and bool(self._servers.primary)

    def _resolve_values(self) -> None:
        """Complete the values from the nodes, the configuration and any running database."""
        self._values, self._findings = self._survey.defaults(self._given)

        gathered, findings = self._survey.gather(self._values, self._session.base)
        self._values |= gathered
        self._findings += findings

        self._servers = find_existing_servers(
            self._run, self._recipe, self._survey, self._values, self._given
        )
        if self._servers is not None:
            self._values |= self._servers.values
            self._findings += self._servers.findings(self._session.base)

        self._values = self._recipe.template_variables(self._values)

    def _find_existing(self, names: list[str]) -> list[str]:
        """Return those of *names* that the configuration has; raise `Failed` unless allowed."""
        existing = [name for name in names if self._session.workspace.find(name)]
        if existing and not self._run.flag("idempotent"):
            raise Failed(
                f"already exists: {', '.join(existing)}",
                "Use --idempotent to accept them, and add --update to change them. Or use another "
                "id.",
            )
        return existing

    def _prune(self) -> Cib:
        """Return the configuration without what an earlier run has created and this one omits."""
        recipe = self._recipe
        pruned = self._session.base
        for part in recipe.all_parts if recipe.is_declarative else recipe.addresses:
            pruned = part.prune(self._values, pruned)
        return pruned

    def _build_change(self, text: str, existing: list[str], pruned: Cib) -> None:
        """Put the recipe's *text* into the session, merged with the *existing* elements."""
        session = self._session
        # A new service must not delete a resource that merely has one of its names.
        if existing or self._recipe.is_declarative:
            session.workspace = Workspace(unseal(pruned))
        if existing and not (self._recipe.is_declarative or self._run.flag("update")):
            require_update(self._run, self._values.get("id", existing[0]), session.base, pruned)
            # An operator or an older release may have omitted the health checks; do not add them.
            text = _HEALTH_CHECK.sub("", text)

        self._load(text)

        if existing:
            from pcsx.shell.services.recipes.merging import merge_with_existing

            merged = merge_with_existing(
                self._run, self._recipe, self._values, session.document(), existing
            )
            session.workspace = Workspace(unseal(merged))

    def _load(self, text: str) -> None:
        """Load the definitions in *text*, and then its lines `set RESOURCE.OPTION VALUE`."""
        settings = [line.split() for line in text.splitlines() if line.startswith("set ")]
        definitions = [line for line in text.splitlines() if not line.startswith("set ")]
        self._session.load("update", "\n".join(definitions))

        for _, path, value in settings:
            owner, _, option = path.rpartition(".")
            self._session.set_meta(owner, option, value)
            self._run.wanted.names.add(owner)

    def _check_prerequisites(self, *, is_new: bool) -> None:
        if is_new:
            self._findings += self._survey.findings(self._values)
            return

        # A running service would fail its own prerequisites, so only added nodes are checked.
        serving = _restricted_nodes(self._run.cib(), self._values["id"])
        if self._session.changed and serving:
            self._findings += self._survey.findings(self._values, serving)
            self._findings += check_added_servers(
                self._recipe, self._survey, self._values, self._given, serving
            )

    def _check_readiness(self, names: list[str]) -> None:
        """Have the nodes run the readiness checks of the resources *names*, as if they existed."""
        self._findings += self._survey.unanswered()

        reported = [finding.text for finding in self._findings]
        if self._is_adoption:  # the server that has the port is the one to adopt
            reported.append(PORT_IN_USE.format(self._values["port"]))
        findings = check_start_readiness(self._session.document(), names, reported)
        self._findings += map(_refuse_unchecked, findings)

    def _judge_findings(self) -> None:
        try:
            self._run.judge(self._findings)
        except Refused:
            # The same recipe may have just started the service from another node. Other changes
            # do not count, or each update of a volume's record would repeat all checks.
            self._run.check_if_overtaken(self._session.base, section="resources")
            raise

    def _commit(self, names: list[str]) -> None:
        """Commit the change, and with `--wait`, wait until the resources *names* have come up."""
        run = self._run
        is_dry_run = run.flag("dry-run")
        is_awaited = self._is_live_service and run.wait_s is not None and not is_dry_run

        if self._servers is not None and self._is_adoption and not is_dry_run:
            from pcsx.shell.services.databases.adoption import DatabaseAdoption

            DatabaseAdoption(run, self._servers, self._values).commit(self._session)
        else:
            self._session.commit(waits=not is_awaited)
        run.mark_no_change()

        if is_awaited:
            if run.changed:
                run.mark_acted()
            ComingUp(run, names, self._find_awaited).wait()

    def _report_local_data(self, names: list[str]) -> None:
        """Report the data that the program has turned out to keep on its node."""
        run = self._run
        has_run = self._is_live_service and run.wait_s is not None and not run.flag("dry-run")
        if self._recipe.may_keep_local_data and has_run and run.changed:
            run.judge(local_data_findings(names))

    def _find_awaited(self, replicas: Replicas) -> list[str]:
        parts = self._recipe.all_parts
        return [line for part in parts for line in part.awaited(self._values, replicas)]

    def _print_advice(self) -> None:
        is_created = self._run.changed and not (self._is_adoption or self._run.flag("dry-run"))
        if not is_created:
            return

        if self._recipe.advice is not None:
            self._run.print(self._recipe.advice(self._values))
        for address in self._recipe.addresses:
            if advice := address.advise(self._values):
                self._run.print(advice)


def _refuse_unchecked(finding: Finding) -> Finding:
    """Return *finding*, as an error if it says that a node could not be checked."""
    if (finding.code, finding.severity) != ("not-checked", Severity.WARNING):
        return finding
    return replace(finding, severity=Severity.ERROR, force="not-checked")


def _make_survey(run: Run, recipe: Recipe, arguments: Values) -> NodeSurvey:
    """Return a survey of the nodes that may run the service; refuse unknown node names.

    When working on a file, this machine stands in for the nodes.
    """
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
