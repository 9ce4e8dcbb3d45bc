"""The parts of the recipe `app`: the program, and the group that an update may change."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from pcsx.agents.command_unit import APP_AGENT, PARAMETERS, Application
from pcsx.catalog.compose import COMPOSE_AGENT
from pcsx.catalog.job import JOB_AGENT
from pcsx.cib.changes.equivalence import without
from pcsx.cib.document import Cib
from pcsx.cib.edit import tree
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.cib.resources.agents import virtual_ip_in
from pcsx.cib.resources.required_data import DATA, DISPENSABLE, REQUIRED
from pcsx.errors import Finding, PcsxError, Refused
from pcsx.readiness.machine import unit_stops
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.app.readiness import UNWATCHED, is_unwatched
from pcsx.shell.crm.lexer import quote
from pcsx.shell.services.recipes.common_parts import GroupPart, UnitServer
from pcsx.shell.services.recipes.part import CheckPart, Gathered, RecipePart
from pcsx.shell.services.recipes.template import (
    ANY_TEXT,
    Values,
    invalid_value,
)
from pcsx.text.listing import listed

HINT: Final = "pcsx recipe app --help"
_SERVER_AGENTS: Final = (APP_AGENT, COMPOSE_AGENT, JOB_AGENT)
_KILL_S: Final = 10
"""The time that a stop has left once systemd sends SIGKILL."""
_SHELL_SYNTAX: Final = r"[|&;<]+|[12&]?>.*|.*[;&]|(\S+=)?~\w*(/.*)?|.*/[^/]*\*.*"
"""An unquoted word that is an operator, a redirection, a home directory or a file pattern."""
_SUBSTITUTION: Final = r"(?<!\\)(\$[A-Za-z_{(]|`)"
_SHELL_SCRIPT: Final = r"\b(ba|da|a|z|k)?sh\s+(-\w+\s+)*-\w*c\s"


class ApplicationServer(UnitServer):
    """The value `command`, for which the cluster creates a unit, or else an existing `unit`."""

    agent = "$agent"
    start_timeout = "${start_s}s"
    stop_timeout = "${stop_s}s"
    patterns = dict.fromkeys(("command", "directory", "env_file"), ANY_TEXT)

    def __init__(self, check: CheckPart) -> None:
        super().__init__("$unit", check)

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        """Return the timeouts that a unit needs, and the errors in how it stops."""
        name = values["unit"]
        if values.get("is_job"):  # `job/parts.py` describes the resource
            return {}, []
        if not name:
            return {}, [*_check_shell_syntax(values)]

        # An existing resource keeps its timeouts, and the readiness checks watch its unit.
        units: dict[str, Values] = {}
        if cib is None or agent_of(cib, f"{values['id']}-server") != ("systemd", "", name):
            for node in nodes:
                with suppress(PcsxError):  # the survey reports a node that does not respond
                    units[node.name] = node.unit_properties("unit", name)

        settings = list(units.values()) or [{}]
        timeouts = {
            "start_s": str(max(map(unit_stops.start_timeout_s, settings))),
            "stop_s": str(max(map(unit_stops.stop_timeout_s, settings))),
        }
        return timeouts, [
            *_check_stops(name, units),
            *_check_is_watched(values, units),
        ]

    def derive(self, values: Values) -> Values:
        if values["compose"]:  # `compose/parts.py` describes the resource
            return {}
        if bool(values["command"]) == bool(values["unit"]):
            raise invalid_value(
                "command", "the recipe app needs either command=, unit= or compose=", HINT
            )
        if values.get("is_job"):
            return {}
        return _describe_unit(values) if values["unit"] else _describe_command(values)

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        return {f"{values['id']}-server": PARAMETERS}


class ApplicationGroup(GroupPart):
    """A group that keeps the members that an administrator has added, such as a disk."""

    def __init__(self, *parts: RecipePart) -> None:
        super().__init__(*parts)
        self.text = "group $id $members $group_meta"

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        # An earlier release has set no attribute, and its playbook must not see a difference.
        group = None if cib is None else tree.by_id(cib.tree, values["id"])
        is_unmarked = group is not None and not tree.value_of(group, "meta_attributes", DATA)
        members = " ".join(_list_members(values, cib))
        return {"members": members, "data_meta": "" if is_unmarked else REQUIRED}, []

    def derive(self, values: Values) -> Values:
        if values["requires"] not in ("", "nothing"):
            raise invalid_value("requires", "the only value of requires is nothing", HINT)

        data = DISPENSABLE if "none" in values["data"].split(",") else values.get("data_meta", "")
        meta = {"requires": values["requires"], DATA: data}
        pairs = " ".join(f"{name}={value}" for name, value in meta.items() if value)
        return {"group_meta": f"meta {pairs}" if pairs else ""}

    def prune(self, values: Values, cib: Cib) -> Cib:
        if values["nodes"] or tree.by_id(cib.tree, values["id"]) is None:
            return cib
        return without(cib, [f"{values['id']}-nodes"])

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        return {values["id"]: ("requires", DATA)}


def _describe_unit(values: Values) -> Values:
    for name in PARAMETERS:
        if values[name]:
            raise invalid_value(
                name, f"{name}= needs command=; a unit has this setting in its own file", HINT
            )
    return {"agent": f"systemd:{values['unit']}"}


def _describe_command(values: Values) -> Values:
    params = {name: values[name] for name in PARAMETERS if values[name]}

    # A playbook or a script may spread the command over several lines.
    params["command"] = re.sub(r"(?<=\s)\\\r?\n", "\n", params["command"])
    try:
        application = Application.parse(params)
    except ValueError as error:
        raise invalid_value("command", str(error), HINT) from None

    if not all(word.isprintable() for word in application.argv):
        raise invalid_value(
            "command", "an argument has a newline or a control character; use a script", HINT
        )
    if not params["command"].isprintable():
        params["command"] = shlex.join(application.argv)

    pairs = " ".join(f"{name}={quote(value)}" for name, value in params.items())
    stop_s = application.stop_timeout_ms // 1000 + _KILL_S
    return {
        "agent": f"{':'.join(APP_AGENT)} params {pairs}",
        "start_s": "60",
        "stop_s": str(stop_s),
    }


def _check_shell_syntax(values: Values) -> Iterator[Finding]:
    if _has_shell_syntax(values["command"]):
        text = (
            "no shell runs the command, so the program receives $, ~, *, |, > and & as they are. "
            "To use a shell, write command='sh -c \"exec ...\"'"
        )
        yield Finding.warning("recipe-value", "command", text)


def _has_shell_syntax(command: str) -> bool:
    """Return whether a shell would pass the program other words than systemd does."""
    quotation = r"""'[^']*'|"(?:\\.|[^"\\])*\""""
    unquoted = re.sub(quotation, "quoted", command)
    if any(re.fullmatch(_SHELL_SYNTAX, word) for word in unquoted.split()):
        return True

    # A shell substitutes within double quotes too. In the script of `sh -c`, that shell does it.
    is_script = re.search(_SHELL_SCRIPT, unquoted) is not None
    double_quoted = [text for text in re.findall(quotation, command) if text.startswith('"')]
    exposed = [unquoted] if is_script else [unquoted, *double_quoted]
    return any(re.search(_SUBSTITUTION, text) for text in exposed)


def _check_stops(name: str, units: dict[str, Values]) -> Iterator[Finding]:
    """Refuse the unit *name* if it might not stop completely. *units* are its settings by node."""
    nodes_by_unmet: dict[Unmet, list[str]] = {}
    for node, unit in units.items():
        for check in (unit_stops.check_kill_mode, unit_stops.check_stop_is_limited):
            for unmet in check(name, unit):
                nodes_by_unmet.setdefault(unmet, []).append(node)
    for unmet, nodes in nodes_by_unmet.items():
        text = f"on {listed(nodes)}, {unmet.text}"
        hint = f"Run on {', '.join(nodes)}:\n    {unmet.fix}"
        yield Finding.error("recipe-value", "unit", text, hint=hint, force="recipe-value")


def _check_is_watched(values: Values, units: dict[str, Values]) -> Iterator[Finding]:
    if not (values["port"] or values["url"]) and any(map(is_unwatched, units.values())):
        hint = "Add port=, such as port=51820/udp, or see pcsx resource check add --help."
        yield Finding.warning("recipe-value", "unit", UNWATCHED.format(values["unit"]), hint=hint)


def _list_members(values: Values, cib: Cib | None) -> list[str]:
    """Return the group's present members, with or without the virtual IP."""
    id = values["id"]
    vip = f"{id}-ip"
    server = f"{id}-server"

    if cib is not None and (renamed := _find_renamed_part(values, cib)):
        current, original = renamed
        text = f"{original} seems to have been renamed to {current}, so the recipe cannot find it"
        hint = (
            "Change the service with pcsx resource update, or restore the name:\n"
            f"    pcsx configure rename {current} {original}"
        )
        raise Refused([Finding.error("recipe-value", "id", text, hint=hint)])

    group = None if cib is None else tree.by_id(cib.tree, id)
    if group is None:
        members = [server]
    else:
        members = [str(member.get("id")) for member in group.iterfind("primitive")]
    if server not in members:
        raise invalid_value(
            "id", f"the id {id} is in use, but not by an application; choose another", HINT
        )

    if not values["ip"]:
        return [member for member in members if member != vip]
    return members if vip in members else [vip, *members]


def _find_renamed_part(values: Values, cib: Cib) -> tuple[str, str] | None:
    """Return the current and the original id of the service's renamed group or member, if any."""
    id = values["id"]
    vip = f"{id}-ip"
    server = f"{id}-server"
    unit = ("systemd", "", values["unit"])
    for group in cib.tree.iterfind("configuration/resources/group"):
        members = [member.get("id", "") for member in group.iterfind("primitive")]
        if group.get("id") != id:
            if server in members:
                return group.get("id", ""), id
            continue
        for member in members:
            if server not in members and agent_of(cib, member) in (*_SERVER_AGENTS, unit):
                original = member.removesuffix("-server")
                return (member, server) if original == member else (id, original)
        for member in members:
            address = virtual_ip_in(every_parameter(cib, member))
            if server in members and vip not in members and address and address == values["ip"]:
                return member, vip
    return None
