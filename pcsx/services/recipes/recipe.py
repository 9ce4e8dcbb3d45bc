"""The `Recipe` class: its parameters ("values"), its crm text, and its checks of the nodes.

`pcsx recipe NAME` configures a common service from such a template. The text has `$NAME` for each
value. A line that begins with `?NAME` is used only if that value is not empty. A recipe may
generate its lines with a function instead.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from pcsx.cib.document import Cib
from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused, did_you_mean
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet

Values = Mapping[str, str]
Gathered = tuple[Values, list[Finding]]

_SAFE_CHARACTERS: Final = r"\w./:,@%+\-"
_URL: Final = rf"[{_SAFE_CHARACTERS}?=&~\[\]]+"
_TAGGED_DEVICE: Final = r"((?:PART)?(?:UUID|LABEL))=([\w.:@+-]+)"
_EXTENDED_PATTERNS: Final = {
    "clients": rf"[{_SAFE_CHARACTERS}*?\[\]]+",
    "device": _TAGGED_DEVICE,
    "hypervisor": _URL,
    "postgresql data": rf"~/[{_SAFE_CHARACTERS}]+",
    "statusurl": _URL,
    "uri": rf"/{_URL}",
}
"""Patterns for values that need more characters. None of them is used in a shell command."""


@dataclass(frozen=True, slots=True)
class Value:
    """A recipe parameter: its name, its description, and its default (None if it is required)."""

    name: str
    text: str
    default: str | None = None


@dataclass(frozen=True, slots=True)
class Recipe:
    """A recipe. Its crm *text* is a template, unless the function *lines* generates it.

    The other functions are optional hooks.
    """

    name: str
    summary: str
    values: tuple[Value, ...]
    text: str = ""
    lines: Callable[[Values], Iterator[str]] | None = None
    defaults: Callable[[Values, MachineFacts], Values] | None = None
    """Returns the defaults that suit one node. They replace only values that the user omitted."""
    from_cluster: Callable[[Values, Cib], Values] | None = None
    """Returns the values that depend on the cluster's configuration."""
    gathered: Callable[[Values, Cib | None, Sequence[MachineFacts]], Gathered] | None = None
    """Returns extra template variables that it reads from the nodes, and any errors or warnings."""
    derived: Callable[[Values], Values] | None = None
    """Returns extra template variables that follow from the values; may raise `Refused`."""
    needs: Callable[[Values, MachineFacts], Iterable[Unmet]] | None = None
    """Yields the prerequisites that one node lacks. The virtual IP `ip` is always checked."""
    must_match: Callable[[Values, MachineFacts], Values] | None = None
    """Returns the facts of one node that must be equal on all nodes, keyed by description."""
    conflicts: Callable[[Values, Sequence[MachineFacts]], Iterable[str]] | None = None
    """Yields the errors that only a comparison of the nodes shows."""
    advice: Callable[[Values], str] | None = None
    """Returns how to use the new service."""
    inspected: Callable[[Values, Values], Values] | None = None
    """Returns the parameters with which the bundled agent looks for servers to adopt, if it does.

    It gets all values, and those that the user has given.
    """
    quoted: tuple[str, ...] = ()
    """The values that can have any character, because the recipe checks and quotes them."""
    pruned: Callable[[Values, Cib], Cib] | None = None
    """Returns the CIB without the elements of an earlier run that the values no longer call for."""
    without_values: Callable[[Values, Cib], Cib] | None = None
    """Returns the CIB without an earlier run's values, so that an update drops the omitted ones."""
    is_shape: bool = False
    """Whether it is a redundancy model that only places existing services; no node is checked."""

    def with_defaults(self, given: Values) -> dict[str, str]:
        """Return *given* with the static defaults added; raises `Refused` with all errors."""
        if errors := list(self._check_values(given)):
            raise Refused(errors)
        return {value.name: value.default or "" for value in self.values} | dict(given)

    def template_variables(self, values: Values) -> dict[str, str]:
        """Return *values* with the derived template variables.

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
        # Older versions of the agent Filesystem take only paths.
        if tag := re.fullmatch(_TAGGED_DEVICE, values.get("device", "")):
            variables["device"] = f"/dev/disk/by-{tag[1].lower()}/{tag[2]}"
        return variables | dict(self.derived(variables)) if self.derived else variables

    def render(self, values: Values) -> str:
        """Render the text with the `template_variables`, and restrict all resources to `nodes`."""
        lines = list(self.lines(values) if self.lines else filled(self.text, values))
        if nodes_in(values) and not self.is_shape:
            elsewhere = " and ".join(f"#uname ne {name}" for name in nodes_in(values))
            lines += [
                f"location {id}-nodes {id} resource-discovery=never rule -inf: {elsewhere}"
                for id in _outermost(lines)
            ]
        return "".join(f"{line}\n" for line in lines)

    def check_characters(self, name: str, text: str) -> Iterator[Finding]:
        """Yield an error if the value *text* has characters that crm or a shell would interpret."""
        if name in self.quoted:
            return
        pattern = _EXTENDED_PATTERNS.get(f"{self.name} {name}") or _EXTENDED_PATTERNS.get(name)
        if not re.fullmatch(f"[{_SAFE_CHARACTERS}]*", text) and not (
            pattern and re.fullmatch(pattern, text)
        ):
            message = f"{name}='{text}': spaces, quotes and shell metacharacters are not allowed"
            yield Finding.error("recipe-value", name, message)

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
            if value.default is None and not given.get(name, "").strip(","):
                message = f"the recipe {self.name} needs {name}: {value.text}"
                yield Finding.error("recipe-value", name, message)
        nodes = nodes_in(given)
        if not self.is_shape and len(set(nodes)) < len(nodes):
            yield Finding.error(
                "recipe-value", "nodes", f"nodes={given['nodes']} lists a node more than once"
            )


_ID: Final = Value("id", "the prefix of all resource ids")
_NODES: Final = Value(
    "nodes", "the nodes that can run the service, separated by commas (default: all)", ""
)


def parse_values(text: str) -> Iterator[Value]:
    """Parse lines of `name[=default]: description` into parameters."""
    for line in text.strip().splitlines():
        head, _, meaning = line.strip().partition(": ")
        word, equals, default = head.partition("=")
        yield Value(word, meaning, default if equals else None)


def service_values(text: str) -> tuple[Value, ...]:
    """Parse the parameters in *text*, and add `id` and `nodes`, which every service has."""
    parameters = tuple(parse_values(text))
    return (
        (_ID, *parameters)
        if any(value.name == "nodes" for value in parameters)
        else (_ID, *parameters, _NODES)
    )


def nodes_in(values: Values) -> list[str]:
    """Return the names in the value `nodes`; an empty list means all nodes."""
    return [name for name in values.get("nodes", "").split(",") if name]


def defined_in(text: str) -> list[str]:
    """Return the ids that the text of a recipe defines."""
    return re.findall(r"^(?!set |property )[a-z]\S* (\S+)", text, re.MULTILINE)


def filled(text: str, values: Values) -> Iterator[str]:
    """Yield the lines of a recipe's *text*, with the *values* substituted."""
    for line in text.strip("\n").splitlines():
        condition = re.match(r"\?(\w+) ", line)
        if condition is None or values[condition[1]]:
            rest = line[condition.end() :] if condition else line
            yield re.sub(r"\$\{?(\w+)\}?", lambda m: values[m[1]], rest)


def _outermost(lines: list[str]) -> list[str]:
    """Return the resources in *lines* that are in no group and no clone."""
    heads = [line.split() for line in lines if line.startswith(("primitive ", "group ", "clone "))]
    inner = {id for words in heads if words[0] != "primitive" for id in words[2:]}
    return [words[1] for words in heads if words[1] not in inner]
