"""The recipe `app`: a command or a systemd unit, with an optional virtual IP and health check."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from pcsx.cib.changes.equivalence import without
from pcsx.cib.document import Cib
from pcsx.cib.edit import tree
from pcsx.cib.edit.delete import delete
from pcsx.cib.edit.read import agent_of, every_parameter
from pcsx.cib.resources import health_checks as checks
from pcsx.cib.resources.agents import virtual_ip_in
from pcsx.errors import Finding, PcsxError, Refused
from pcsx.readiness.machine import needs, unit_stops
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.app.config import APP_AGENT, PARAMETERS, STOP_TIMEOUT, Application
from pcsx.services.recipes.recipe import Gathered, Recipe, Values, filled, service_values
from pcsx.shell.crm.lexer import quote
from pcsx.text.listing import listed

_CHECK: Final = f"{checks.PREFIX}0"
"""`resource check add` counts from 1, so the recipe never replaces an administrator's check."""
_KILL_S: Final = 10
"""The time that a stop has left once systemd sends SIGKILL."""
_SHELL_SYNTAX: Final = r"[|&;<]+|[12&]?>.*|(\S+=)?\$\{?\w+\}?"

_VALUES: Final = f"""command=: the program and its arguments; it must stay in the foreground
    unit=: an existing systemd unit, instead of command
    user=: the user who runs the command; defaults to root
    directory=: the working directory of the command
    env_file=: a file on each node with the command's environment variables
    stop_timeout=: the time between SIGTERM and SIGKILL; defaults to {STOP_TIMEOUT}
    ip=: a virtual IP that moves with the program
    prefix=: the prefix length of the network, such as 24
    nic=: the interface for the virtual IP
    port=: the TCP port to check
    url=: the URL to check, or only its path, such as /health
    requires=: nothing, if a brief second copy is harmless; it then fails over without fencing"""

_TEXT: Final = """
?ip primitive ${id}-ip ocf:pcsx:virtual-ip params ip=$ip \\
?prefix   cidr_netmask=$prefix \\
?nic   nic=$nic \\
?ip   op monitor interval=10s timeout=20s
primitive ${id}-server $agent \\
?check   meta $check \\
  op start timeout=${start_s}s op stop timeout=${stop_s}s op monitor interval=10s timeout=60s
group $id $members $group_meta
"""


def _invalid(name: str, text: str) -> Refused:
    return Refused([Finding.error("recipe-value", name, text, hint="pcsx recipe app --help")])


def _derive(values: Values) -> Values:
    if bool(values["command"]) == bool(values["unit"]):
        raise _invalid("command", "the recipe app needs either command= or unit=")
    if not values["ip"] and (values["prefix"] or values["nic"]):
        raise _invalid("ip", "prefix= and nic= need ip=")
    target = _check_target(values)
    check = f"{_CHECK}={quote(checks.from_words([target, 'interval=2s']).text)}" if target else ""
    if values["requires"] not in ("", "nothing"):
        raise _invalid("requires", "the only value of requires is nothing")
    group_meta = "meta requires=nothing" if values["requires"] else ""
    server = _describe_unit(values) if values["unit"] else _describe_command(values)
    return {"check": check, "group_meta": group_meta, **server}


def _describe_unit(values: Values) -> Values:
    for name in PARAMETERS:
        if values[name]:
            raise _invalid(name, f"{name}= needs command=; a unit has this setting in its own file")
    return {"agent": f"systemd:{values['unit']}"}


def _describe_command(values: Values) -> Values:
    params = {name: values[name] for name in PARAMETERS if values[name]}
    # A playbook or a script may spread the command over several lines.
    params["command"] = re.sub(r"(?<=\s)\\\r?\n", "\n", params["command"])
    try:
        application = Application.parse(params)
    except ValueError as error:
        raise _invalid("command", str(error)) from None
    if not all(word.isprintable() for word in application.argv):
        raise _invalid("command", "an argument has a newline or a control character; use a script")
    if not params["command"].isprintable():
        params["command"] = shlex.join(application.argv)
    pairs = " ".join(f"{name}={quote(value)}" for name, value in params.items())
    stop_s = application.stop_timeout_ms // 1000 + _KILL_S
    return {
        "agent": f"{':'.join(APP_AGENT)} params {pairs}",
        "start_s": "60",
        "stop_s": str(stop_s),
    }


def _check_target(values: Values) -> str:
    """Return the URL of the health check, or "". It takes the clients' path, the virtual IP."""
    host = values["host"] or "127.0.0.1"
    port = values["port"]
    url = values["url"]
    if port and not (re.fullmatch("[0-9]{1,5}", port) and 0 < int(port) < 65536):
        raise _invalid("port", "port must be a number from 1 to 65535")
    if url.startswith("/"):
        return f"http://{host}:{port or 80}{url}"
    if url and not url.startswith(("http://", "https://", "tcp://")):
        raise _invalid("url", "url must begin with /, http:// or https://")
    return url or (f"tcp://{host}:{port}" if port else "")


def _gather(values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
    gathered = {"members": " ".join(_list_members(values, cib))}
    name = values["unit"]
    if not name:
        return gathered, [*_check_shell_syntax(values)]
    units: dict[str, Values] = {}
    # An existing resource keeps its timeouts, and the readiness checks watch its unit.
    if cib is None or agent_of(cib, f"{values['id']}-server") != ("systemd", "", name):
        for node in nodes:
            with suppress(PcsxError):  # the survey reports a node that does not respond
                units[node.name] = node.unit_properties("unit", name)
    settings = list(units.values()) or [{}]
    gathered["start_s"] = str(max(map(unit_stops.start_timeout_s, settings)))
    gathered["stop_s"] = str(max(map(unit_stops.stop_timeout_s, settings)))
    return gathered, [*_check_stops(name, units)]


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


def _list_members(values: Values, cib: Cib | None) -> list[str]:
    """Return the group's members, with those that an administrator has added, such as a disk."""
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
        raise _invalid("id", f"the id {id} is in use, but not by an application; choose another")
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
            if server not in members and agent_of(cib, member) in (APP_AGENT, unit):
                original = member.removesuffix("-server")
                return (member, server) if original == member else (id, original)
        for member in members:
            address = virtual_ip_in(every_parameter(cib, member))
            if server in members and vip not in members and address and address == values["ip"]:
                return member, vip
    return None


def _check_shell_syntax(values: Values) -> Iterator[Finding]:
    unquoted = re.sub(r"""'[^']*'|"[^"]*\"""", "quoted", values["command"])
    if any(re.fullmatch(_SHELL_SYNTAX, word) for word in unquoted.split()):
        text = (
            "no shell runs the command, so the program receives $, |, > and & as they are. "
            "To use a shell, write command='sh -c \"exec ...\"'"
        )
        yield Finding.warning("recipe-value", "command", text)


def _remove_values(values: Values, cib: Cib) -> Cib:
    id = values["id"]
    names_by_resource: dict[str, Sequence[str]] = {
        id: ("requires",),
        f"{id}-ip": ("cidr_netmask", "nic"),
        f"{id}-server": (*PARAMETERS, _CHECK),
    }

    def change(conf: tree.Element) -> None:
        for resource_id, names in names_by_resource.items():
            if (resource := tree.resource(conf, resource_id)) is not None:
                resource.attrib.pop("provider", "")  # a unit has none
                _remove_pairs(resource, names)

    return tree.edited(cib, change)


def _remove_pairs(resource: tree.Element, names: Sequence[str]) -> None:
    for pairs in list(resource):
        for pair in pairs.findall("nvpair"):
            if pair.get("name") in names:
                pairs.remove(pair)
                if not len(pairs):
                    resource.remove(pairs)


def _prune(values: Values, cib: Cib) -> Cib:
    id = values["id"]
    group = tree.by_id(cib.tree, id)
    if group is None:
        return cib
    if not values["ip"] and any(member.get("id") == f"{id}-ip" for member in group):
        cib = delete(cib, f"{id}-ip").cib
    return cib if values["nodes"] else without(cib, [f"{id}-nodes"])


def _needs(values: Values, node: MachineFacts) -> Iterator[Unmet]:
    if values["unit"]:
        yield from needs.left_to_cluster(node, values["unit"])


def _advice(values: Values) -> str:
    id = values["id"]
    return f"To see where {id} is running, run pcsx status. To read its output, run pcsx logs {id}."


RECIPE: Final = Recipe(
    "app",
    "Your own program, from a command or a systemd unit",
    service_values(_VALUES),
    lines=lambda values: filled(_TEXT, values),
    gathered=_gather,
    derived=_derive,
    needs=_needs,
    advice=_advice,
    quoted=("command", "directory", "env_file", "url"),
    pruned=_prune,
    without_values=_remove_values,
)
