"""Warnings about valid settings that defeat fencing, get a node fenced, or stop a service."""

from collections.abc import Iterator
from typing import Final
lazy from difflib import get_close_matches

from pcsx.cib.document import Cib
from pcsx.cib.edit.read import node_names
from pcsx.cib.resources.resource_structure import promotables
from pcsx.errors import Finding
from pcsx.values import parse_bool, parse_duration_ms
lazy from pcsx.cib.nodes.fencing import Device, devices_of
lazy from pcsx.cib.nodes.remote import implied_nodes

_TIMEOUT_MIN_MS: Final = 1000
_NON_FENCING_ACTIONS: Final = ("on", "monitor", "status", "list", "metadata")
_NODE_FLAGS: Final = ("standby", "maintenance")
_BUILT_IN_ATTRIBUTES: Final = (
    "#uname",
    "#id",
    "#kind",
    "#is_dc",
    "#cluster-name",
    "#site-name",
    "#role",
    "#ra-version",
)


def hazards(cib: Cib) -> Iterator[Finding]:
    """Yield a warning for each hazardous setting in *cib*."""
    for subject, text in (
        *_short_timeouts(cib),
        *_fence_settings(cib),
        *_node_flags(cib),
        *_rule_typos(cib),
        *_impossible_orders(cib),
    ):
        yield Finding.warning("hazard", subject, text)


def _short_timeouts(cib: Cib) -> Iterator[tuple[str, str]]:
    def is_short(value: str | None) -> bool:
        return 0 < (parse_duration_ms(value or "0") or 0) < _TIMEOUT_MIN_MS

    for operation in cib.tree.iterfind("configuration/resources//op[@timeout]"):
        if is_short(timeout := operation.get("timeout")):
            owner = list(operation.iterancestors())[1].get("id", "")
            name = operation.get("name")
            result = (
                "its node will be fenced"
                if name == "stop"
                else ("the operation will be treated as failed")
            )
            yield owner, f"if the {name} operation of {owner} takes longer than {timeout}, {result}"
    for pair in cib.tree.iterfind("configuration/op_defaults//nvpair[@name='timeout']"):
        if is_short(timeout := pair.get("value")):
            result = "a slow stop will cause the node to be fenced"
            yield "timeout", f"with a default timeout of {timeout}, {result}"
    for pair in cib.tree.iterfind("configuration/crm_config//nvpair"):
        name = pair.get("name", "")
        timeout = pair.get("value")
        if name in ("stonith-timeout", "fencing-timeout") and is_short(timeout):
            yield name, f"no fence device can respond within {name}={timeout}, so fencing will fail"


def _fence_settings(cib: Cib) -> Iterator[tuple[str, str]]:
    if cib.tree.find("configuration/resources//primitive[@class='stonith']") is None:
        return

    for device in devices_of(cib).devices:
        yield from ((device.id, f"{device.id} {fault}") for fault in _device_faults(device))


def _device_faults(device: Device) -> Iterator[str]:
    consequence = "so a service could run twice"
    if device.param("method") == "cycle":
        yield (
            "has method=cycle and can report success while the node is still running, "
            f"{consequence}"
        )
    for name in ("pcmk_reboot_action", "pcmk_off_action"):
        if (action := device.param(name)) in _NON_FENCING_ACTIONS:
            yield f"has {name}={action} and reports success without fencing the node, {consequence}"


def _node_flags(cib: Cib) -> Iterator[tuple[str, str]]:
    for node in cib.tree.iterfind("configuration/nodes/node"):
        for pair in node.iterfind("instance_attributes/nvpair"):
            name = pair.get("name")
            value = pair.get("value", "")
            uname = node.get("uname", "")
            if name in _NODE_FLAGS and value and parse_bool(value) is None:
                yield (
                    uname,
                    f"{name}={value} is not a valid boolean, so {uname} is not in {name} mode",
                )


def _rule_typos(cib: Cib) -> Iterator[tuple[str, str]]:
    expressions = cib.tree.findall("configuration/constraints//expression")
    if not expressions:
        return

    nodes = {name.lower() for name in (*node_names(cib), *implied_nodes(cib))}
    for expression in expressions:
        id = next(expression.iterancestors("rsc_location"), expression).get("id", "")
        name = expression.get("attribute", "")
        value = expression.get("value", "")
        is_literal = expression.get("value-source", "literal") == "literal" and "%" not in value
        is_comparison = is_literal and expression.get("operation") in ("eq", "ne")
        if name == "#uname" and is_comparison and nodes and value.lower() not in nodes:
            yield id, f"{id} compares #uname with {value}, which is not the name of a node"
        elif name.startswith("#") and name not in _BUILT_IN_ATTRIBUTES:
            for similar in get_close_matches(name, _BUILT_IN_ATTRIBUTES, 1, 0.8):
                yield id, f"{id} tests the unknown attribute {name}. Did you mean: {similar}?"


def _impossible_orders(cib: Cib) -> Iterator[tuple[str, str]]:
    orders = cib.tree.findall("configuration/constraints/rsc_order[@first-action='promote']")
    promotable = set(promotables(cib.tree)) if orders else set()
    for order in orders:
        id = order.get("id", "")
        first = order.get("first")
        then = order.get("then")
        if first not in promotable and order.get("kind", "Mandatory") == "Mandatory":
            yield id, f"{id}: {first} is not promotable, so {then} will wait for it forever"
