"""A recipe: the parts of a service, from which `pcsx recipe NAME` generates its configuration."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator

from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused, did_you_mean
from pcsx.shell.services.recipes.part import AddressPart, DatabasePart, RecipePart
from pcsx.shell.services.recipes.template import SAFE_CHARACTERS, Value, Values, nodes_in


@dataclass(frozen=True, slots=True)
class Recipe:
    """A recipe. A service's `recipe.py` defines one as `RECIPE`."""

    name: str
    summary: str
    values: tuple[Value, ...]
    parts: tuple[RecipePart, ...]
    advice: Callable[[Values], str] | None = None
    """Returns how to use the new service."""
    shows_template: bool = True
    """Whether `recipe show` prints the template, which is useless if most of it is derived."""
    is_declarative: bool = False
    """Whether it may always run again, and an update removes what the values no longer call for."""
    may_keep_local_data: bool = False
    """Whether it runs a program that pcsx does not know, whose data might not follow it."""
    is_experimental: bool = False
    """Whether it has yet to pass a trial with the real software, clients and faults."""
    is_shape: bool = False
    """Whether it is a redundancy model that only places existing services; no node is checked."""

    @property
    def all_parts(self) -> list[RecipePart]:
        """The parts and those that they contain, in the order of their errors."""
        return sorted(self._flatten(), key=lambda part: isinstance(part, AddressPart))

    @property
    def addresses(self) -> list[AddressPart]:
        """The parts through which clients find the service."""
        return [part for part in self._flatten() if isinstance(part, AddressPart)]

    @property
    def database(self) -> DatabasePart | None:
        """The part that can adopt running servers, if there is one."""
        return next((part for part in self.all_parts if isinstance(part, DatabasePart)), None)

    @property
    def text(self) -> str:
        """The template for `recipe show`; empty if it has none."""
        texts = [part.text.strip("\n") for part in self._flatten() if part.text]
        return "\n".join(["", *texts, ""]) if texts and self.shows_template else ""

    def with_defaults(self, given: Values) -> dict[str, str]:
        """Return *given* with the static defaults added; raises `Refused` with all errors."""
        if errors := list(self._check_values(given)):
            raise Refused(errors)

        values = {value.name: value.default or "" for value in self.values} | dict(given)
        for address in self.addresses:
            values |= address.split_values(values)
        return values

    def template_variables(self, values: Values) -> dict[str, str]:
        """Return *values* with the variables that the parts derive; raises `Refused`.

        `node_count` and `node_list` (space-separated) come from `nodes`. `host` is `ip` as in a
        URL.
        """
        nodes = nodes_in(values)
        ip = values.get("ip", "")
        variables = dict(values) | {
            "node_count": str(len(nodes) or ""),
            "node_list": " ".join(nodes),
            "host": f"[{ip}]" if ":" in ip else ip,
        }

        for part in self.all_parts:
            variables |= part.derive(variables)
        return variables

    def render(self, values: Values) -> str:
        """Render the text with the `template_variables`, and restrict all resources to `nodes`."""
        lines = [line for part in self._flatten() for line in part.lines(values)]
        if nodes_in(values) and not self.is_shape:
            lines += [confine_to_nodes(id, nodes_in(values)) for id in _outermost(lines)]
        return "".join(f"{line}\n" for line in lines)

    def check_characters(self, name: str, text: str) -> Iterator[Finding]:
        """Yield an error if the value *text* has characters that crm or a shell would interpret."""
        patterns = [part.patterns[name] for part in self.all_parts if name in part.patterns]
        if not any(re.fullmatch(pattern, text) for pattern in (f"[{SAFE_CHARACTERS}]*", *patterns)):
            message = f"{name}='{text}': spaces, quotes and shell metacharacters are not allowed"
            yield Finding.error("recipe-value", name, message)

    def _flatten(self) -> Iterator[RecipePart]:
        for part in self.parts:
            yield from part.flatten()

    def _check_values(self, given: Values) -> Iterator[Finding]:
        known = {value.name: value for value in self.values}
        for name, text in given.items():
            if name not in known:
                hint = did_you_mean([name], known) or f"Valid parameters: {', '.join(known)}"
                message = f"the recipe {self.name} has no parameter {name}"
                yield Finding.error("recipe-value", name, message, hint=hint)
            else:
                yield from self.check_characters(name, text)

        for name, value in known.items():
            is_replaced = any(address.replaces(name, given) for address in self.addresses)
            if value.default is None and not (given.get(name, "").strip(",") or is_replaced):
                message = f"the recipe {self.name} needs {name}: {value.text}"
                yield Finding.error("recipe-value", name, message)

        nodes = nodes_in(given)
        if not self.is_shape and len(set(nodes)) < len(nodes):
            message = f"nodes={given['nodes']} lists a node more than once"
            yield Finding.error("recipe-value", "nodes", message)


def confine_to_nodes(id: str, nodes: Iterable[str]) -> str:
    """Return the constraint that keeps the resource *id* off all nodes except *nodes*."""
    elsewhere = " and ".join(f"#uname ne {name}" for name in nodes)
    return f"location {id}-nodes {id} resource-discovery=never rule -inf: {elsewhere}"


def defined_in(text: str) -> list[str]:
    """Return the ids that the text of a recipe defines."""
    return re.findall(r"^(?!set |property )[a-z]\S* (\S+)", text, re.MULTILINE)


def _outermost(lines: list[str]) -> list[str]:
    """Return the resources in *lines* that are in no group and no clone."""
    heads = [line.split() for line in lines if line.startswith(("primitive ", "group ", "clone "))]
    inner = {id for words in heads if words[0] != "primitive" for id in words[2:]}
    return [words[1] for words in heads if words[1] not in inner]
