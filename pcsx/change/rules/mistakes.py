"""Findings about changes that are valid, but are almost always a mistake."""

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
lazy from difflib import get_close_matches

from pcsx.change.facts import PendingChange, active_instances
from pcsx.change.intent import Intent, Origin
from pcsx.change.rules.hazards import hazards
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import every_parameter, node_names
from pcsx.cib.elements import RESOURCES
from pcsx.cib.nodes.remote import implied_nodes
from pcsx.cib.properties.options import META
from pcsx.cib.resources.health_checks import configured
from pcsx.cib.resources.virtual_ips import virtual_ips
from pcsx.errors import Finding, Severity, added_findings
from pcsx.text.listing import listed
lazy from pcsx.cib.evaluate import integer_of

_DEFAULT_PORTS = {"http": {"80"}, "https": {"443"}}
_REFUSED = ("hazard", "meta-unknown")
"""The mistakes that need `--force`. Their harm shows only in the next failure."""


def check_mistakes(
    change: PendingChange, find: Callable[[Cib], list[Finding]]
) -> Iterator[Finding]:
    """Yield the mistakes that *change* introduces. Those that were already there refuse nothing."""
    mistakes = find(change.new)
    if not mistakes:
        return

    # An undo must bring back what was there, and a deletion may leave a rule without its node.
    may_refuse = change.origin is not Origin.HISTORY and Intent.DELETES not in change.intent
    for mistake in added_findings(find(change.base), mistakes):
        if mistake.code in _REFUSED and may_refuse:
            yield replace(mistake, severity=Severity.ERROR, force=mistake.code)
        else:
            yield mistake


def check_remote_addresses(change: PendingChange) -> Iterator[Finding]:
    """Warn of a new address for a connected remote or guest node, which nothing can test first."""
    before = implied_nodes(change.base)
    after = implied_nodes(change.new)
    for name in sorted(before.keys() & after.keys()):
        old = before[name].params
        new = after[name].params
        is_moved = any(old.get(key) != new.get(key) for key in ("server", "addr", "port"))
        if is_moved and active_instances(change.read_state(), name):
            text = (
                f"if {name} does not answer at its new address and port, it will count as lost "
                "and may be fenced"
            )
            yield Finding.warning("hazard", name, text)


def check_outdated_health_checks(change: PendingChange) -> Iterator[Finding]:
    """Warn of each health check that still uses a port or an address that its service gives up."""
    base = change.base
    new = change.new
    if not change.alters_resources or not (checks := configured(new)):
        return

    known = set(configured(base))
    addresses = {vip.address for vip in virtual_ips(base)} - {
        kept.address for kept in virtual_ips(new)
    }
    for entry in (entry for entry in checks if entry in known and not entry.check.is_of_network):
        id = entry.resource
        check = entry.check
        before = every_parameter(base, id)
        after = every_parameter(new, id)
        if before == after and not addresses:
            continue

        used = _endpoints(check.command or [check.target.split("/")[2].rpartition("@")[2]])
        ports = {word for word in used if word.isdecimal()} or _DEFAULT_PORTS.get(check.kind, set())
        given_up = addresses | _endpoints(before.values())
        if after.get("port") and not before.get("port"):  # the service used the agent's default
            given_up |= ports

        if outdated := sorted(((used | ports) & given_up) - _endpoints(after.values())):
            result = f", and {id} will be restarted whenever it fails" if check.can_restart else ""
            text = (
                f"the health check {check.label} still uses {listed(outdated)}{result}. To find "
                f"and replace it, start with: pcsx resource check list {id}"
            )
            yield Finding.warning("outdated-check", id, text)


def _endpoints(texts: Iterable[str]) -> set[str]:
    """Return the words in *texts* that look like an IP address or a port."""
    pattern = r"(?<![\w.])(?:\d+(?:\.\d+){3}|(?:[\da-f]{0,4}:){2,7}[\da-f]{1,4}|\d{2,5})(?![\w.])"
    return {word for text in texts for word in re.findall(pattern, text.lower())}


def find_mistakes(cib: Cib) -> Iterator[Finding]:
    """Yield all warnings for *cib*."""
    for pair in cib.tree.iterfind(".//utilization/nvpair"):
        if integer_of(value := pair.get("value")) is None:
            name = pair.get("name", "")
            text = f"the utilization value {name}={value} is not an integer, and is treated as 0"
            yield Finding.warning("utilization-value", name, text)
    yield from _misspelt_meta(cib)
    for pair in cib.tree.iterfind("configuration//meta_attributes/nvpair[@name]"):
        if pair.get("value") is None and pair.get("id-ref") is None:
            name = pair.get("name", "")
            text = f"{name} has become a meta attribute without a value. Is it a stray word?"
            yield Finding.warning("meta-unknown", name, text)
    yield from hazards(cib)
    resources = {
        str(element.get("id")): element
        for section in cib.tree.iterfind("configuration/resources")
        for element in section.iter(*RESOURCES)
    }
    for name in node_names(cib):
        if name in resources and resources[name].get("type") != "remote":
            text = (
                f"the resource {name} has the same name as a node, which will make messages "
                "ambiguous"
            )
            hint = f"pcsx configure rename {name} NEW"
            yield Finding.warning("named-like-node", name, text, hint=hint)
    for element in cib.tree.iterfind("configuration/constraints/rsc_colocation"):
        id = str(element.get("id"))
        operands = (element.get("rsc", ""), element.get("with-rsc", ""))
        for inner, outer in (operands, operands[::-1]):
            parents = resources[inner].iterancestors(*RESOURCES) if inner in resources else ()
            if any(parent.get("id") == outer for parent in parents):
                text = f"{id}: {inner} is part of {outer}, so the resource is colocated with itself"
                yield Finding.warning("colocation-self", id, text)


def _misspelt_meta(cib: Cib) -> Iterator[Finding]:
    names = {
        str(pair.get("name"))
        for pairs in cib.tree.iter("meta_attributes")
        for pair in pairs.iterchildren("nvpair")
    }
    for name in sorted(names - set(META)):
        if similar := get_close_matches(name, META, 1, 0.85):
            text = f"the meta attribute {name} has no effect. Did you mean: {similar[0]}?"
            yield Finding.warning("meta-unknown", name, text)
