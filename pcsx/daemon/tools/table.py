"""Finds the tool for a name and calls it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from pcsx.daemon.tools.attributes import (
    attrd_updater,
    crm_attribute,
    crm_failcount,
    crm_master,
    has_pattern,
)
from pcsx.daemon.tools.cibadmin import cibadmin, has_xpath
from pcsx.daemon.tools.cluster import (
    corosync_cmapctl,
    crm_mon,
    crm_node,
    pacemakerd,
)
from pcsx.daemon.tools.fencing import stonith_admin
from pcsx.daemon.tools.port import UNSUPPORTED, USAGE, ToolFacts, ToolResult, Wrong
from pcsx.daemon.tools.resource import crm_resource
from pcsx.daemon.tools.tickets import crm_ticket
from pcsx.values import NOT_IN_XML

_Tool = Callable[[tuple[str, ...], Mapping[str, str], ToolFacts], ToolResult]

TOOLS: Final[dict[str, _Tool]] = {
    "attrd_updater": attrd_updater,
    "cibadmin": cibadmin,
    "corosync-cmapctl": corosync_cmapctl,
    "crm_attribute": crm_attribute,
    "crm_failcount": crm_failcount,
    "crm_master": crm_master,
    "crm_mon": crm_mon,
    "crm_node": crm_node,
    "crm_resource": crm_resource,
    "crm_ticket": crm_ticket,
    "pacemakerd": pacemakerd,
    "stonith_admin": stonith_admin,
}
"""The supported tools, by name."""


def answer(
    tool: str, words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts
) -> ToolResult:
    """Return the result of calling *tool* with the arguments *words*."""
    program = TOOLS.get(tool)
    if program is None:
        return ToolResult(UNSUPPORTED, stderr=f"{tool}: this tool does not exist\n")
    try:
        _check_text((*words, env.get("OCF_RESOURCE_INSTANCE", ""), env.get("PCSX_NODE", "")))
        return program(words, env, facts)
    except Wrong as wrong:
        return ToolResult(USAGE, stderr=f"{tool}: {wrong}\n")


def _check_text(words: tuple[str, ...]) -> None:
    """Raise `Wrong` if one of *words* has a character that the CIB cannot hold."""
    for word in words:
        if found := NOT_IN_XML.search(word):
            raise Wrong(f"an argument has the character {found[0]!a}, which the CIB cannot hold")


def searches(tool: str, words: tuple[str, ...]) -> bool:
    """Return whether the call evaluates an XPath or a pattern of its caller."""
    try:
        if tool == "cibadmin":
            return has_xpath(words)
        return has_pattern(tool, words)
    except Wrong:
        return False
