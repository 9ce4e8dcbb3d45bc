"""Agents' questions about the cluster: `crm_node`, `crm_mon`, `pacemakerd`."""

from __future__ import annotations

from collections.abc import Mapping
from html import escape

from pcsx.cib.cluster_options import cluster_options
from pcsx.cib.remote import NodeKind, implied_nodes
from pcsx.daemon.tools.port import (
    NO_QUORUM,
    NO_SUCH,
    UNSUPPORTED,
    VERSION,
    NodeFacts,
    Running,
    ToolFacts,
    ToolResult,
    Wrong,
)
from pcsx.daemon.tools.words import parsed
from pcsx.pe.digests import escaped


def crm_node(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call."""
    options, _ = parsed(
        words,
        "name|n cluster-id|i list|l partition|p quorum|q name-for-id|N= remove|R= force|f "
        "quiet|Q verbose|V",
    )
    if "remove" in options:  # nothing is kept of nodes that have left
        if facts.node(options["remove"]):
            raise Wrong(
                f"this node is in the cluster: pcsx cluster node remove {options['remove']}"
            )
        return ToolResult()
    if "name" in options:
        return ToolResult(stdout=f"{env.get('PCSX_NODE') or facts.me}\n")
    if "quorum" in options:
        return ToolResult(stdout="1\n") if facts.quorate else ToolResult(NO_QUORUM, stdout="0\n")
    if "cluster-id" in options:
        node = facts.node(facts.me)
        return ToolResult(stdout=f"{node.id}\n") if node else ToolResult(NO_SUCH)
    if "name-for-id" in options:
        named = [node.name for node in facts.nodes if str(node.id) == options["name-for-id"]]
        return ToolResult(stdout=f"{named[0]}\n") if named else ToolResult(NO_SUCH)
    if last := [word for word in options if word in ("partition", "list")][-1:]:
        if last == ["partition"]:  # the later word wins, which agents build on
            return ToolResult(
                stdout=" ".join(node.name for node in facts.nodes if node.online) + " \n"
            )
        states = ((node, "member" if node.online else "lost") for node in facts.nodes)
        return ToolResult(
            stdout="".join(f"{node.id} {node.name} {state}\n" for node, state in states)
        )
    raise Wrong("missing option: --name, --list, --partition or --quorum")


def corosync_cmapctl(
    words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts
) -> ToolResult:
    """Print the cluster's name and nodes, from which `fence_scsi` makes its keys.

    The number of a node is its id, which does not change when others leave.
    """
    known = {"totem.cluster_name (str)": cluster_options(facts.cib).cluster_name or "pcsx"}
    for node in facts.nodes:
        known[f"nodelist.node.{node.id}.name (str)"] = node.name
        known[f"nodelist.node.{node.id}.nodeid (u32)"] = str(node.id)
        status = "joined" if node.online else "left"
        known[f"runtime.members.{node.id}.status (str)"] = status
    wanted = tuple(word for word in words if not word.startswith("-")) or ("",)
    lines = [f"{key} = {value}\n" for key, value in known.items() if key.startswith(wanted)]
    return ToolResult(stdout="".join(lines)) if lines else ToolResult(1, stderr="Can't get key\n")


def crm_mon(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call. The loop for calls that run in the background is in `io/compat.py`."""
    options, _ = parsed(
        words,
        """one-shot|1 output-as= as-xml|X inactive|r group-by-node|n show-node-attributes|A
        output-to= html|as-html|h= interval|i= quiet|Q verbose|V daemonize|d pid-file|p=
        failcounts|f operations|o timing-details|t tickets|c brief|b show-detail|R
        hide-headers|D neg-locations|L? fence-history|m? disable-ncurses|N include|I= exclude|U=""",
    )
    kind = options.get("output-as") or ("xml" if "as-xml" in options else "text")
    if "html" in options or kind == "html":
        return ToolResult(stdout=status_html(facts))
    if kind == "xml":
        return ToolResult(stdout=status_xml(facts))
    return ToolResult(stdout=status_text(facts))


def status_text(facts: ToolFacts) -> str:
    """Return nodes and resources in the text format of `crm_mon`."""
    dc = next((node.name for node in facts.nodes if node.dc), "NONE")
    online = [node.name for node in facts.nodes if node.online]
    lines = ["Cluster Summary:", f"  * Current DC: {dc} - partition "
             + ("with quorum" if facts.quorate else "WITHOUT quorum"),
             f"  * {_count(len(facts.nodes), 'node')} configured", "", "Node List:"]  # fmt: skip
    for node in facts.nodes:
        if node.online and (node.standby or node.maintenance):
            lines.append(f"  * Node {node.name}: {'standby' if node.standby else 'maintenance'}")
        elif not node.online and not node.clean:
            lines.append(f"  * Node {node.name}: UNCLEAN (offline)")
    away = [node.name for node in facts.nodes if not node.online and node.clean]
    remotes = _remotes(facts)
    guests = [node.name for node in remotes if _kind(node, facts) == "guest" and node.online]
    remote = [node for node in remotes if _kind(node, facts) == "remote"]
    for word, names in (
        ("Online", online),
        ("OFFLINE", away),
        ("RemoteOnline", [node.name for node in remote if node.online]),
        ("RemoteOFFLINE", [node.name for node in remote if not node.online]),
        ("GuestOnline", guests),
    ):
        if names:
            lines.append(f"  * {word}: [ {' '.join(names)} ]")
    lines += ["", "Active Resources:"]
    for entry in facts.running():
        agent = ":".join(part for part in entry.agent if part)
        failed = "FAILED " if entry.failed else ""
        lines.append(f"  * {entry.resource}\t({agent}):\t {failed}{entry.role} {entry.node}")
    return "\n".join(lines) + "\n"


def _remotes(facts: ToolFacts) -> list[NodeFacts]:
    """Return the remote and guest nodes, except offline ones whose resources were deleted."""
    implied = implied_nodes(facts.cib)
    return [node for node in facts.remotes if node.online or node.name in implied]


def _kind(node: NodeFacts, facts: ToolFacts) -> str:
    """Return the kind of node in the words of `crm_mon`."""
    if node in facts.nodes:
        return "member"
    implied = implied_nodes(facts.cib).get(node.name)
    return "guest" if implied is not None and implied.kind is not NodeKind.REMOTE else "remote"


def _count(number: int, what: str) -> str:
    return f"{number} {what}" if number == 1 else f"{number} {what}s"


def status_html(facts: ToolFacts) -> str:
    """Return the status as an HTML page that reloads itself."""
    return (
        '<!DOCTYPE html>\n<html><head><meta charset="utf-8"><meta http-equiv="refresh" '
        f'content="5"><title>Cluster Status</title></head>\n<body><pre>'
        f"{escape(status_text(facts))}</pre></body></html>\n"
    )


def status_xml(facts: ToolFacts) -> str:
    """Return nodes and resources in the XML format of `crm_mon`. Agents rely on lines and order."""
    running = facts.running()
    lines = ['<?xml version="1.0"?>', '<pacemaker-result api-version="2.38" request="crm_mon">']
    dc = {"present": "true", "with_quorum": _word(facts.quorate)}
    lines += [" <summary>", f"  <current_dc{_attributes(dc)}/>", " </summary>", " <nodes>"]
    for node in (*facts.nodes, *_remotes(facts)):
        count = sum(1 for entry in running if entry.node == node.name)
        said = {
            "name": node.name,
            "id": str(node.id) if node in facts.nodes else node.name,
            "online": _word(node.online),
            "standby": _word(node.standby),
            "maintenance": _word(node.maintenance),
            "unclean": _word(not node.clean),
            "is_dc": _word(node.dc),
            "resources_running": str(count),
            "type": _kind(node, facts),
        }
        lines.append(f"  <node{_attributes(said)}/>")
    lines += [" </nodes>", " <resources>"]
    for entry in running:
        name = _attributes({"name": entry.node})
        lines += [f"  <resource{_attributes(_resource(entry))}>", f"   <node{name}/>"]
        lines.append("  </resource>")
    lines += [" </resources>", " <node_attributes>"]
    for node in (*facts.nodes, *_remotes(facts)):
        lines.append(f"  <node{_attributes({'name': node.name})}>")
        for name, value in sorted(node.attributes.items()):
            lines.append(f"   <attribute{_attributes({'name': name, 'value': value})}/>")
        lines.append("  </node>")
    lines += [" </node_attributes>", ' <status code="0" message="OK"/>', "</pacemaker-result>"]
    return "\n".join(lines) + "\n"


def _attributes(values: Mapping[str, str]) -> str:
    return "".join(f' {name}="{escaped(value)}"' for name, value in values.items())


def _resource(entry: Running) -> dict[str, str]:
    agent = ":".join(part for part in entry.agent if part)
    return {
        "id": entry.resource, "resource_agent": agent, "role": entry.role, "active": "true",
        "orphaned": "false", "blocked": "false", "managed": "true",
        "failed": _word(entry.failed), "failure_ignored": "false", "nodes_running_on": "1",
    }  # fmt: skip


def _word(truth: bool) -> str:
    return "true" if truth else "false"


def pacemakerd(words: tuple[str, ...], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Handle one call."""
    if words in (("-$",), ("--version",)):
        return ToolResult(stdout=f"Pacemaker {VERSION}\nWritten by pcsx\n")
    return ToolResult(UNSUPPORTED, stderr="pacemakerd: pcsx runs this cluster\n")
