"""Resolve the sets of cluster properties: which pair takes effect for each option.

The set `cib-bootstrap-options` has the highest precedence, followed by the other sets by score;
among equal scores, the later one in the CIB wins. An option's newer name overrides its older one.
`cluster_options` parses the values.
"""

from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.properties.options import CLUSTER, Option
from pcsx.values import score_of
lazy from pcsx.cib.evaluate import RuleContext, passes
lazy from pcsx.cib.objects.document import Document
lazy from pcsx.cib.objects.rules import Rule

BOOTSTRAP: Final = "cib-bootstrap-options"
_UNSET: Final = "#default"
"""This value cancels what sets of higher precedence have set."""

type Find = Callable[[str], etree._Element | None]
"""Returns the element of the configuration with an id."""


class Setting(NamedTuple):
    """One pair of a set, with references resolved."""

    name: str
    value: str
    pair: etree._Element
    block: etree._Element
    rule: etree._Element | None

    @property
    def option(self) -> Option | None:
        """Return the option that is set, or None for the properties of other programs."""
        return CLUSTER.get(self.name)

    @property
    def key(self) -> str:
        """The option's canonical name, which is the same for all its aliases."""
        return key_of(self.name)


def key_of(name: str) -> str:
    """Return the name that we write for the option *name*; an unknown name stays as it is."""
    return CLUSTER[name].name if name in CLUSTER else name


def settings_in(blocks: Iterable[etree._Element], find: Find) -> list[Setting]:
    """Return the pairs of the property sets *blocks*, in order of precedence."""
    resolved = [
        block for element in blocks if (block := _resolve_reference(element, find)) is not None
    ]
    resolved.reverse()
    resolved.sort(key=lambda block: (block.get("id") != BOOTSTRAP, -score_of(block.get("score"))))
    return [setting for block in resolved for setting in _settings_of(block, find)]


def settings_under(configuration: etree._Element) -> list[Setting]:
    """Return the pairs of all property sets of *configuration*, in order of precedence."""

    def find(id: str) -> etree._Element | None:
        return next(
            (element for element in configuration.iter("*") if element.get("id") == id), None
        )

    return settings_in(configuration.iterfind("crm_config/cluster_property_set"), find)


def _resolve_reference(element: etree._Element, find: Find) -> etree._Element | None:
    if (id := element.get("id-ref")) is None:
        return element
    referred = find(id)
    return referred if referred is not None and referred.tag == element.tag else None


def _settings_of(block: etree._Element, find: Find) -> Iterator[Setting]:
    rule = block.find("rule")
    for pair in block.iterfind("nvpair"):
        if (source := _resolve_reference(pair, find)) is not None:
            name = pair.get("name") or source.get("name")
            value = source.get("value")
            if name is not None and value is not None:
                yield Setting(name, value, pair, block, rule)


def prevailing(settings: Iterable[Setting]) -> dict[str, Setting]:
    """Return the effective setting of each option, by `Setting.key`, taking all rules as true."""
    by_name: dict[str, Setting] = {}
    for setting in settings:
        if setting.value == _UNSET:
            by_name.pop(setting.name, None)
        else:
            by_name.setdefault(setting.name, setting)
    effective: dict[str, Setting] = {}
    for name, setting in by_name.items():
        names = CLUSTER[name].names if name in CLUSTER else (name,)
        effective[setting.key] = next(by_name[alias] for alias in names if alias in by_name)
    return effective


def in_effect(
    cib: Cib, wall: datetime | None = None, turns: list[int] | None = None
) -> dict[str, Setting]:
    """Return the effective setting of each option, by `Setting.key`.

    Rules are evaluated at the time *wall*, and *turns* collects the times at which a result
    changes. Without *wall*, sets with a rule are ignored. An option that the daemon reads
    (`Option.clockless`) always has the safest value that its rules can give.
    """
    configuration = cib.tree.find("configuration")
    settings = [] if configuration is None else settings_under(configuration)
    untimed = safely_in_effect(settings)
    rules = list(dict.fromkeys(setting.rule for setting in settings if setting.rule is not None))
    if wall is None or not rules:
        return untimed
    true_rules = _true_rules(cib, rules, wall, [] if turns is None else turns)
    timed = prevailing(
        setting for setting in settings if setting.rule is None or setting.rule in true_rules
    )
    return {
        **{key: setting for key, setting in untimed.items() if not _obeys_rules(key)},
        **{key: setting for key, setting in timed.items() if _obeys_rules(key)},
    }


def _obeys_rules(key: str) -> bool:
    return key not in CLUSTER or not CLUSTER[key].clockless or CLUSTER[key].follows_clock


def safely_in_effect(settings: list[Setting]) -> dict[str, Setting]:
    """Return the effective setting of each option when the time is unknown, by `Setting.key`.

    A pair under a rule is ignored, unless its value is safer (`Option.safer`).
    """
    effective = prevailing(candidate for candidate in settings if candidate.rule is None)
    for setting in settings:
        if setting.rule is not None and (option := setting.option) is not None and option.safer:
            current = effective[option.name].value if option.name in effective else option.default
            if option.safety(setting.value) > option.safety(current):
                effective[option.name] = setting
    return effective


def _true_rules(
    cib: Cib, rules: list[etree._Element], wall: datetime, turns: list[int]
) -> set[etree._Element]:
    context = RuleContext(wall, turns=turns)
    document = Document(cib)
    return {rule for rule in rules if passes(Rule.from_xml(rule), context, document)}
