"""Keep an administrator's tuning when a recipe runs again.

A recipe owns what follows from its values. Its operations, failure limits and health check options
are only defaults for a new resource.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit import tree
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.cib.resources import health_checks as checks
from pcsx.errors import Refused
from pcsx.values import parse_duration_ms

_TUNABLE_META: Final = ("failure-timeout", "migration-threshold", "resource-stickiness")


def keep_tuning(present: Cib, desired: Cib, id: str) -> Cib:
    """Return *desired*, with the tuning that the primitive *id* has in *present*."""
    current = tree.by_id(present.tree, id)
    if current is None or current.tag != "primitive":
        return desired

    def change(conf: tree.Element) -> None:
        if (target := tree.resource(conf, id)) is None:
            return
        # Another agent or unit might fail with the timeouts and limits of the previous one.
        is_same_agent = agent_of(present, id) == agent_of(desired, id)
        if is_same_agent:
            _keep_operations(current, target, _list_derived_timeouts(present, desired, id))
        _keep_meta(current, target, _TUNABLE_META if is_same_agent else ())

    return tree.edited(desired, change)


def _list_derived_timeouts(present: Cib, desired: Cib, id: str) -> set[str]:
    """Return the operations that might time out with less than the recipe's new timeout."""
    names = {"migrate_to"}  # it grows with the guest's memory
    old = every_parameter(present, id)
    new = every_parameter(desired, id)
    operations = {
        "stop_timeout": "stop",
        "drain_timeout": "stop",
        "directories": "promote",
        "volume_dir": "start",
    }
    for parameter, operation in operations.items():
        if old.get(parameter) != new.get(parameter):
            names.add(operation)
    return names


def _keep_operations(current: tree.Element, target: tree.Element, derived: set[str]) -> None:
    for operation in target.iterfind("operations/op"):
        candidates = [
            candidate
            for candidate in current.iterfind("operations/op")
            if all(candidate.get(key) == operation.get(key) for key in ("name", "role"))
        ]
        if not candidates:
            continue
        tuned = min(candidates, key=lambda op: op.get("interval") != operation.get("interval"))
        settings = dict(tuned.items())
        if operation.get("name") in derived and _timeout_ms(operation) > _timeout_ms(tuned):
            settings["timeout"] = operation.get("timeout", "")
        operation.attrib.clear()
        operation.attrib.update(settings)


def _timeout_ms(operation: tree.Element) -> int:
    return parse_duration_ms(operation.get("timeout", "0")) or 0


def _keep_meta(current: tree.Element, target: tree.Element, names: tuple[str, ...]) -> None:
    """Keep the meta attributes *names*, and the options of health checks."""
    path = "meta_attributes/nvpair"
    tuned = {pair.get("name"): pair.get("value") for pair in reversed(current.findall(path))}
    for pair in target.iterfind(path):
        name = pair.get("name", "")
        if (value := tuned.get(name)) is None:
            continue
        if name in names:
            pair.set("value", value)
        elif name.startswith(checks.PREFIX):
            with suppress(Refused):  # an invalid check is replaced
                pair.set("value", _merge_check(value, pair.get("value", "")))


def _merge_check(tuned_text: str, default_text: str) -> str:
    """Return the recipe's health check, with those of the tuned options that apply to it."""
    tuned = checks.parse(tuned_text)
    default = checks.parse(default_text)
    if (tuned.target, tuned.command) == (default.target, default.command):
        return tuned_text
    supported = checks.KINDS[default.kind].options
    options = {key: text for key, text in tuned.options if key in supported}
    if tuned.kind != default.kind:
        options = dict(default.options) | options
    return replace(default, options=tuple(sorted(options.items()))).text
