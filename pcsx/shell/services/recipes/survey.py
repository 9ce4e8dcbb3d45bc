"""Query the nodes that may run a recipe's service for defaults and missing prerequisites."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from ipaddress import ip_address
from typing import TypeVar

from pcsx.cib.document import Cib
from pcsx.errors import Finding, PcsxError, Refused
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.unmet_findings import findings_of_unmet
from pcsx.shell.services.recipes.part import Gathered
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values, nodes_in

_Result = TypeVar("_Result")


def _differences(values_by_node: Mapping[str, Values]) -> Iterator[tuple[str, str]]:
    """Yield each name whose value differs between the nodes, with a message."""
    for name in sorted({name for values in values_by_node.values() for name in values}):
        by_node = {node: values[name] for node, values in values_by_node.items() if name in values}
        if len(set(by_node.values())) > 1:
            values = ", ".join(f"{value or 'none'} on {node}" for node, value in by_node.items())
            yield name, f"the nodes differ in {name}: {values}"


class NodeSurvey:
    """Runs the checks of one *recipe* on *nodes*. A node that does not respond is an error."""

    def __init__(self, recipe: Recipe, nodes: Sequence[MachineFacts]) -> None:
        self._recipe = recipe
        self._nodes = nodes
        self._unreachable: dict[str, str] = {}
        """The error of each node that did not respond."""
        self._reported: set[str] = set()

    @property
    def node_names(self) -> list[str]:
        """The nodes that have answered so far."""
        return [node.name for node in self._nodes if node.name not in self._unreachable]

    def defaults(self, given: Values) -> tuple[dict[str, str], list[Finding]]:
        """Return all values, and an error for each default on which the nodes disagree."""
        values = self._recipe.with_defaults(given)
        defaults_by_node = self._query_all(partial(self._read_defaults, dict(values)))

        # In reverse, so that the first node's defaults win.
        for node_defaults in reversed(defaults_by_node.values()):
            values |= {name: value for name, value in node_defaults.items() if name not in given}

        # A node's settings may contain spaces or quotes, which would inject words into the text.
        unsafe = [
            replace(finding, text=f"the nodes' default {finding.text}", hint=f"Specify {name}=.")
            for name, text in values.items()
            for finding in self._recipe.check_characters(name, text)
        ]
        if unsafe:
            raise Refused(unsafe)

        findings = []
        for name, text in _differences(defaults_by_node):
            if name not in given:
                hint = f"Configure the nodes identically, or specify {name}= or nodes=."
                findings.append(
                    Finding.error("recipe-value", name, text, hint=hint, force="recipe-value")
                )
        return values, findings

    def collect(self, read: Callable[[MachineFacts], Sequence[str]]) -> list[str]:
        """Return what *read* finds on all nodes that respond."""
        return [item for items in self._query_all(read).values() for item in items]

    def find_holders(self, ip: str) -> list[str]:
        """Return the nodes that already have the address *ip*."""
        try:
            wanted = ip_address(ip)
        except ValueError:
            return []  # `findings` reports it
        return [
            node
            for node, links in self._query_all(MachineFacts.interfaces).items()
            if any(own.ip == wanted for name in links.keys() - {"lo"} for own in links[name])
        ]

    def gather(self, values: Values, cib: Cib | None = None) -> Gathered:
        """Return the values that the parts read from *cib* and the nodes, and any findings."""
        variables: dict[str, str] = {}
        findings: list[Finding] = []
        for part in self._recipe.all_parts:
            part_variables, part_findings = part.gather({**values, **variables}, cib, self._nodes)
            variables |= part_variables
            findings += part_findings
        return variables, findings

    def findings(self, values: Values, serving: Collection[str] = ()) -> Iterator[Finding]:
        """Yield the prerequisites that the nodes lack, and an error for each unreachable node.

        The nodes in *serving* already run the service, and are only compared with the others.
        """
        # `nodes` may have come from a default
        if selected := [name.lower() for name in nodes_in(values)]:
            self._nodes = [node for node in self._nodes if node.name.lower() in selected]

        unmet_by_node = self._query_all(partial(self._unmet, values, serving))
        yield from findings_of_unmet(values["id"], unmet_by_node)
        yield from self._mismatches(values)
        yield from self._conflicts(values)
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

    def _read_defaults(self, values: Values, node: MachineFacts) -> Values:
        defaults: dict[str, str] = {}
        for part in self._recipe.all_parts:
            defaults |= part.defaults(values, node)
        return defaults

    def _mismatches(self, values: Values) -> Iterator[Finding]:
        id = values["id"]
        hint = "Configure the nodes identically."
        for part in self._recipe.all_parts:
            for _, text in _differences(self._query_all(partial(part.must_match, values))):
                yield Finding.error("cannot-start", id, text, hint=hint, force="cannot-start")

    def _conflicts(self, values: Values) -> Iterator[Finding]:
        id = values["id"]
        nodes = [node for node in self._nodes if node.name not in self._unreachable]
        try:
            for part in self._recipe.all_parts:
                for text in part.conflicts(values, nodes):
                    yield Finding.error("cannot-start", id, text, force="cannot-start")
        except PcsxError as error:
            text = f"the recipe cannot compare the nodes ({error})"
            yield Finding.error("not-checked", id, text, force="not-checked")

    def _unmet(self, values: Values, serving: Collection[str], node: MachineFacts) -> list[Unmet]:
        if node.name in serving:
            return []
        unmet_needs: list[Unmet] = []
        try:
            for part in self._recipe.all_parts:
                for unmet in part.needs(values, node):
                    unmet_needs.append(unmet)
        # keep what was found so far; the user must see it before choosing --force
        except PcsxError as error:
            self._unreachable[node.name] = str(error)
        return unmet_needs

    def _query_all(self, read: Callable[[MachineFacts], _Result]) -> dict[str, _Result]:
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
