"""Check cluster properties as `property set` does, and options that are set twice."""

from collections.abc import Iterator
from typing import Final
lazy from difflib import get_close_matches

from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.properties.options import CLUSTER
from pcsx.cib.properties.property_sets import BOOTSTRAP, Setting, key_of, settings_under
from pcsx.common.fencing_hardware import ENABLE_COMMAND
from pcsx.errors import Finding, did_you_mean

WATCHDOG_TIMEOUT: Final = "stonith-watchdog-timeout"
NO_WATCHDOG_HINT: Final = f"There is no watchdog armed on any node. Run: {ENABLE_COMMAND}"
_SETS: Final = ("instance_attributes", "meta_attributes", "utilization", "cluster_property_set")
_SET_BY_CLUSTER: Final = ("cluster-name", "have-watchdog", "have-leases")
"""Properties that the cluster writes itself, and that have an effect."""
_EXPORT_MARKS: Final = frozenset(("cluster-uuid", "dc-version"))
"""Properties that differ if the text was saved on another cluster."""


def check_changed_properties(old: Cib, new: Cib, *, is_live: bool) -> Iterator[Finding]:
    """Yield findings for the properties that *new* adds or alters; `cib.check` checks values."""
    known = {(setting.name, setting.value) for setting in _settings(old)}
    changed = [setting for setting in _settings(new) if (setting.name, setting.value) not in known]
    is_export = any(setting.name in _EXPORT_MARKS for setting in changed)
    for setting in changed:
        name = setting.name
        if setting.option is None:
            yield from _check_unknown(setting)
        elif setting.key == WATCHDOG_TIMEOUT:
            # For a live cluster, trust only its own have-watchdog, not the one in the loaded text.
            # For a file, the text is the only source.
            if not is_watchdog_timeout_allowed(setting.value, old if is_live else new):
                text = f"{name} can only be unset or set to 0 while SBD is disabled"
                code = "property-watchdog"
                yield Finding.error(code, name, text, hint=NO_WATCHDOG_HINT, force=code)
        elif is_live and name in _SET_BY_CLUSTER and not is_export:
            text = f"the property {name} is managed by the cluster itself"
            yield Finding.error("property-internal", name, text, force="property-internal")


def is_watchdog_timeout_allowed(value: str, cib: Cib) -> bool:
    """Return whether stonith-watchdog-timeout may be *value*; any value but 0 needs a watchdog.

    Without one, a lost node would count as fenced after that time, although it is still running.
    """
    return CLUSTER[WATCHDOG_TIMEOUT].parse(value) == 0 or cluster_options(cib).have_watchdog


def _settings(cib: Cib) -> list[Setting]:
    configuration = cib.tree.find("configuration")
    return [] if configuration is None else settings_under(configuration)


def _check_unknown(setting: Setting) -> Iterator[Finding]:
    """Refuse an unknown property, unless it is in another program's set and not a typo."""
    name = setting.name
    if setting.block.get("id") == BOOTSTRAP or get_close_matches(name, CLUSTER, 1, 0.85):
        text = f"{name} is not a cluster property"
        hint = did_you_mean([name], CLUSTER, 1)
        yield Finding.error("property-unknown", name, text, hint=hint, force="property-unknown")


def check_duplicate_options(cib: Cib) -> Iterator[Finding]:
    """Yield an error for each option that has two values, with no rule or score to pick one."""
    values: dict[tuple[str, str, str, str], set[str]] = {}
    for configuration in cib.tree.iterfind("configuration"):
        for block in configuration.iter(*_SETS):
            parent = block.getparent()
            owner = parent.get("uname") or parent.get("id") if parent is not None else None
            is_ranked = block.get("score") is not None or block.find("rule") is not None
            scope = block.get("id", "") if is_ranked or not owner else ""
            for pair in block.iterfind("nvpair[@name][@value]"):
                name = pair.get("name", "")
                name = key_of(name) if block.tag == "cluster_property_set" else name
                key = (owner or scope, str(block.tag), scope, name)
                values.setdefault(key, set()).add(pair.get("value", ""))
    for (owner, _, _, name), distinct in values.items():
        if len(distinct) > 1:  # the values are left out, as they may be passwords
            text = f"{owner}: {name} is set more than once, with different values"
            yield Finding.error("option-twice", owner, text, force="option-twice")
