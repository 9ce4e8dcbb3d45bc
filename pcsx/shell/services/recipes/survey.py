"""Query the nodes that may run a recipe's service for defaults and missing prerequisites."""

from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from ipaddress import ip_address

from pcsx.apps.keys import Texts, Values
from pcsx.apps.spec import RecipeSpec
from pcsx.errors import Finding, PcsxError, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.unmet_findings import findings_of_unmet
from pcsx.shell.services.recipes.recipe import Recipe, Site


def _differences(texts_by_node: Mapping[str, Texts]) -> Iterator[tuple[str, str]]:
    """Yield each name whose value differs between the nodes, with a message."""
    for name in sorted({name for texts in texts_by_node.values() for name in texts}):
        by_node = {node: texts[name] for node, texts in texts_by_node.items() if name in texts}
        if len(set(by_node.values())) > 1:
            values = ", ".join(f"{value or 'none'} on {node}" for node, value in by_node.items())
            yield name, f"the nodes differ in {name}: {values}"


class NodeSurvey[SpecT: RecipeSpec]:
    """Runs the checks of one *recipe* at a *site*. A node that does not respond is an error."""

    def __init__(self, recipe: Recipe[SpecT], site: Site) -> None:
        self.site = site
        self._recipe = recipe
        self._nodes = site.nodes
        self._unreachable: dict[str, str] = {}
        """The error of each node that did not respond."""
        self._reported: set[str] = set()

    @property
    def node_names(self) -> list[str]:
        """The nodes that have answered so far."""
        return [node.name for node in self._nodes if node.name not in self._unreachable]

    def resolve(self, values: Values) -> SpecT:
        """Return the complete specification with *values*, or raise `Refused`."""
        keys = self._recipe.spec_type.keys_by_name()
        resolved = {
            name: values[name] for name in values if name in keys and keys[name].is_resolved
        }
        chosen = {name: values[name] for name in values if name not in resolved}

        spec = self._add_defaults(chosen, resolved).recall(self.site.configured)
        return self._recipe.resolve(spec, self.site)

    def _add_defaults(self, values: Values, resolved: Values) -> SpecT:
        spec_type = self._recipe.spec_type
        defaults_by_node = self._query_all(
            partial(self._recipe.detect, spec_type.from_values(values))
        )

        for name, text in _differences(defaults_by_node):
            if name not in values:
                hint = f"Configure the nodes identically, or specify {name}= or nodes=."
                finding = Finding.error("recipe-value", name, text, hint=hint, force="recipe-value")
                self.site.findings.append(finding)

        # In reverse, so that the first node's defaults win.
        defaults: dict[str, str] = {}
        for node_defaults in reversed(defaults_by_node.values()):
            defaults |= node_defaults

        try:
            return spec_type.from_values({**spec_type.parse_texts(defaults), **values}, resolved)
        except Refused as refusal:
            raise Refused([*map(_blame_default, refusal.findings)]) from None

    def find_holders(self, ip: str) -> list[str]:
        """Return the nodes that already have the address *ip*."""
        try:
            wanted = ip_address(ip)
        except ValueError:
            return []  # `check_prerequisites` reports it
        return [
            node
            for node, links in self._query_all(MachineFacts.interfaces).items()
            if any(own.ip == wanted for name in links.keys() - {"lo"} for own in links[name])
        ]

    def check_prerequisites(
        self, id: str, spec: SpecT, serving: Collection[str] = ()
    ) -> Iterator[Finding]:
        """Yield what the nodes lack for the service *id*, and an error for each silent node.

        The nodes in *serving* already run the service, and are only compared with the others.
        """
        # `nodes` may have come from a default
        if selected := [name.lower() for name in spec.nodes]:
            self._nodes = [node for node in self._nodes if node.name.lower() in selected]

        yield from findings_of_unmet(id, self._query_all(partial(self._unmet, spec, serving)))

        hint = "Configure the nodes identically."
        for _, text in _differences(self._query_all(partial(self._recipe.must_match, spec))):
            yield Finding.error("cannot-start", id, text, hint=hint, force="cannot-start")

        yield from self._conflicts(id, spec)
        yield from self.unanswered()

    def unanswered(self) -> Iterator[Finding]:
        """Yield an error for each node that did not respond and has not been reported yet.

        Such a node may have data that the new service would overwrite.
        """
        for node in self._nodes:
            if node.name in self._unreachable and node.name not in self._reported:
                self._reported.add(node.name)
                text = f"the recipe cannot check {node.name} ({self._unreachable[node.name]})"
                hint = "Try again when the node is responding, or exclude it with nodes=."
                yield Finding.error("not-checked", node.name, text, hint=hint, force="not-checked")

    def _conflicts(self, id: str, spec: SpecT) -> Iterator[Finding]:
        nodes = [node for node in self._nodes if node.name not in self._unreachable]
        try:
            for text in self._recipe.conflicts(spec, nodes):
                yield Finding.error("cannot-start", id, text, force="cannot-start")
        except PcsxError as error:
            text = f"the recipe cannot compare the nodes ({error})"
            yield Finding.error("not-checked", id, text, force="not-checked")

    def _unmet(self, spec: SpecT, serving: Collection[str], node: MachineFacts) -> list[Unmet]:
        if node.name in serving:
            return []

        unmet_needs: list[Unmet] = []
        try:
            for unmet in self._recipe.needs(spec, node, self.site):
                unmet_needs.append(unmet)
        # keep what was found so far; the user must see it before choosing --force
        except PcsxError as error:
            self._unreachable[node.name] = str(error)
        return unmet_needs

    def _query_all[Result](self, read: Callable[[MachineFacts], Result]) -> dict[str, Result]:
        """Call *read* for all nodes in parallel, and return the results of those that respond."""
        nodes = [node for node in self._nodes if node.name not in self._unreachable]
        with ThreadPoolExecutor(16) as threads:
            futures = {node.name: threads.submit(read, node) for node in nodes}

        results = {}
        for name, future in futures.items():
            try:
                results[name] = future.result()
            except PcsxError as error:
                self._unreachable[name] = str(error)
        return results


def _blame_default(finding: Finding) -> Finding:
    text = f"the nodes' default {finding.text}"
    return replace(finding, text=text, hint=f"Specify {finding.subject}=.")
