"""The base classes of the parts that a recipe is composed of: address, storage, server, check."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from pcsx.cib.document import Cib
from pcsx.common.health import ReplicaState
from pcsx.errors import Finding
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.shell.services.recipes.template import Values, filled

Gathered = tuple[Values, list[Finding]]
"""More template variables, and any errors or warnings."""


class RecipePart:
    """Some resources of a service, and what they need. A part overrides only what concerns it.

    The methods are listed in the order in which `pcsx recipe` calls them.
    """

    text: str = ""
    """Its crm template."""
    members: tuple[str, ...] = ()
    """The resources that it adds to a `GroupPart`."""
    constraints: str = ""
    """The template of its constraints on that group."""
    patterns: Mapping[str, str] = {}
    """Patterns for values that need more than the safe characters. No shell may get them."""

    def flatten(self) -> Iterator[RecipePart]:
        """Yield this part and those that it contains, in the order of their texts."""
        yield self

    def defaults(self, values: Values, node: MachineFacts) -> Values:
        """Return the defaults that suit one node, for the values that the user has omitted."""
        return {}

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        """Return what it reads from the configuration and the nodes. A preview has no *cib*.

        *values* include what the earlier parts have returned.
        """
        return {}, []

    def derive(self, values: Values) -> Values:
        """Return the template variables that follow from the values, or raise `Refused`."""
        return {}

    def lines(self, values: Values) -> Iterable[str]:
        """Return its configuration."""
        return filled(self.text, values)

    def prune(self, values: Values, cib: Cib) -> Cib:
        """Return *cib* without the elements of an earlier run that the values no longer call for.

        This and `owned_settings` are called only if the recipe `is_declarative`.
        """
        return cib

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        """Return the parameters and meta attributes that an update may remove, by resource."""
        return {}

    def needs(self, values: Values, node: MachineFacts) -> Iterable[Unmet]:
        """Return the prerequisites that one node lacks."""
        return ()

    def must_match(self, values: Values, node: MachineFacts) -> Values:
        """Return the facts of one node that must be equal on all nodes, by their description."""
        return {}

    def conflicts(self, values: Values, nodes: Sequence[MachineFacts]) -> Iterable[str]:
        """Return the errors that only a comparison of the nodes shows."""
        return ()

    def awaited(self, values: Values, replicas: Mapping[str, Sequence[ReplicaState]]) -> list[str]:
        """Return what `--wait` still waits for, given what each primitive's instances report."""
        return []


class AddressPart(RecipePart):
    """How clients find the service. Its errors come last, since the others matter more.

    Its `prune` and `owned_settings` are called in every recipe.
    """

    def replaces(self, name: str, given: Values) -> bool:
        """Return whether the *given* values make the required value *name* unnecessary."""
        return False

    def split_values(self, values: Values) -> Values:
        """Return the variables into which its values divide, before any other part sees them."""
        return {}

    def arrange(self, members: Sequence[str], values: Values) -> list[str]:
        """Return the *members* of its group, with exactly its own present resources."""
        return list(members)

    def advise(self, values: Values) -> str:
        """Return what the user of a new service should know about its address, if anything."""
        return ""


class CheckPart(RecipePart):
    """A health check. It has no resource, but a line in the text of its server."""

    meta: str
    """The template of that line."""


class DatabasePart(RecipePart):
    """The servers of a bundled database *agent*, which adopts those that it finds on the nodes."""

    agent: str

    def inspection_parameters(self, values: Values, given: Values) -> Values:
        """Return the parameters with which the agent looks for servers; none if it must not.

        *given* are those of the *values* that the user has specified.
        """
        raise NotImplementedError
