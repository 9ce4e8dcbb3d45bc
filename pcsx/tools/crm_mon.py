"""`crm_mon`: the state of the cluster, for people, agents and monitoring."""

from collections.abc import Iterator
from html import escape
from typing import Final

from pcsx.cib.document import Cib
from pcsx.pe.output.report import instance_counts
from pcsx.text.listing import counted
from pcsx.text.plain_text import one_line
from pcsx.text.redact import masked
from pcsx.tools.call import Program, ToolCall
from pcsx.tools.exits import ERROR, ToolError
from pcsx.tools.fencings import events
from pcsx.tools.markup import element
from pcsx.tools.mon.selection import selection
from pcsx.tools.mon.text import status_text
from pcsx.tools.mon.view import MonitorView
from pcsx.tools.mon.xml import status_xml
from pcsx.tools.port import ToolResult, shown
from pcsx.tools.table import VERSION

_DEFAULT_INTERVAL_MS: Final = 5000


def crm_mon(call: ToolCall) -> ToolResult:
    """Print the cluster status once, or with --daemonize write it to a file periodically."""
    options = call.options
    if "xml-file" in options:
        return call.rerun_with({"xml-file": None}, file=options["xml-file"])
    if "as-html" in options:
        return call.rerun_with(
            {"as-html": None, "output-as": "html", "output-to": options["as-html"]}
        )

    path = options.get("output-to", "-")
    if "daemonize" in options:
        return _daemonize(call, path)
    if path != "-":
        return call.write_output(path, call.rerun_with({"output-to": None}))

    form = options.get("output-as") or ("xml" if "as-xml" in options else "text")
    view = _view(call, is_xml=form == "xml")
    if "nodes" in options:
        return shown(_node_list(view, mask_secrets=call.is_terminal))
    if "simple-status" in options:
        return _nagios_line(view)

    if form == "xml":
        xml = status_xml(view, by_node="group-by-node" in options)
        return shown(['<?xml version="1.0"?>', *element("crm_mon", {"version": VERSION}, xml)], xml)

    is_page = form == "html" or "web-cgi" in options
    text = status_text(view, options, mask_secrets=is_page or call.is_terminal)
    if form == "none":
        return ToolResult(stdout="")
    return ToolResult(stdout=_html_page(call, text) if is_page else text)


def _view(call: ToolCall, *, is_xml: bool) -> MonitorView:
    work = call.work
    facts = call.view
    chosen = selection(facts.cib, call.options, xml=is_xml)
    fencings = None
    if not facts.file and any(name.startswith("fencing") for name in chosen.sections):
        full_history = call.options.get("fence-history", "3" if is_xml else "") == "3"
        fencings = events(facts.fencings(), whole=full_history)
    return MonitorView(facts.document(), work, chosen, fencings)


def _interval_ms(call: ToolCall) -> int:
    return call.duration_ms("interval") or _DEFAULT_INTERVAL_MS


def _daemonize(call: ToolCall, path: str) -> ToolResult:
    if path == "-":
        raise ToolError("--daemonize requires --output-to")

    def page() -> str:
        """Return the status, or why it is unavailable, so that the page is never stale."""
        result = call.rerun_with({"daemonize": None, "output-to": None})
        is_page = call.options.get("output-as") == "html"
        return result.stdout or (_html_page(call, result.stderr) if is_page else result.stderr)

    selection(Cib.from_bytes(b"<cib/>"), call.options, xml=False)  # validates the sections
    call.host.repeat(page, path, _interval_ms(call), call.options.get("pid-file", ""))
    return ToolResult()


def _html_page(call: ToolCall, text: str) -> str:
    """Return *text* as an HTML page that reloads itself."""
    options = call.options
    header = "Content-Type: text/html\n\n" if options.keys() & {"html-cgi", "web-cgi"} else ""
    styles = (
        f'<link rel="stylesheet" href="{escape(url)}">' for url in options.all_of("html-stylesheet")
    )
    return (
        f'{header}<!DOCTYPE html>\n<html><head><meta charset="utf-8"><meta http-equiv="refresh" '
        f'content="{max(1, _interval_ms(call) // 1000)}">{"".join(styles)}'
        f"<title>{escape(options.get('html-title', 'Cluster Status'))}</title></head>\n"
        f"<body><pre>{escape(text)}</pre></body></html>\n"
    )


def _nagios_line(view: MonitorView) -> ToolResult:
    """Return one line for Nagios; the exit status is 1 for a warning."""
    nodes = view.work.nodes
    warnings = [f"offline node: {node.name}" for node in nodes if not node.online or node.is_lost]
    warnings += [f"standby node: {node.name}" for node in nodes if node.standby]
    if parts := [*([] if view.dc else ["No DC"]), *([" ".join(warnings)] if warnings else [])]:
        return shown([f"CLUSTER WARN: {', '.join(parts)}"], status=ERROR)
    instances = counted(instance_counts(view.work)[0], "resource instance")
    return shown([f"CLUSTER OK: {counted(len(nodes), 'node')} online, {instances} configured"])


def _node_list(view: MonitorView, *, mask_secrets: bool) -> Iterator[str]:
    """Yield the chosen nodes with their attributes, for `crm node show`."""
    work = view.work
    offline = {
        node.name for node in work.nodes if work.cib.states and (node.is_lost or not node.online)
    }

    nodes = view.cib.tree.iterfind("configuration/nodes/node")
    for node in sorted(nodes, key=lambda node: node.get("uname", "")):
        name = node.get("uname", "")
        id = node.get("id")
        if not view.chosen.has_node(name):
            continue

        title = name if id == name else f"{name}({id})"
        yield f"{title}: {node.get('type') or 'member'}{'(offline)' if name in offline else ''}"

        pairs = [
            (pair.get("name", ""), pair.get("value", ""))
            for pair in node.iterfind("instance_attributes/nvpair")
        ]
        if pairs:
            yield "\t" + " ".join(
                f"{key}={one_line(masked(key, value)) if mask_secrets else value}"
                for key, value in pairs
            )


PROGRAM: Final = Program(
    crm_mon,
    """one-shot|1 interval|i= daemonize|d pid-file|p= include|I= exclude|U= node= resource=
    group-by-node|n inactive|r failcounts|f operations|o timing-details|t tickets|c
    fence-history|m? neg-locations|L? show-node-attributes|A hide-headers|D show-detail|R brief|b
    pending|j simple-status|s as-xml|X as-html|h= web-cgi|w html-cgi html-stylesheet= html-title=
    disable-ncurses|N xml-file|x= quiet|Q nodes""",
    {
        "external-agent|E= external-recipient|e= watch-fencing|W": (
            "to run a program for each event, use pcsx alert create"
        ),
        "show-description": "to see descriptions, use pcsx resource config",
    },
    formats=("text", "xml", "html", "console", "none"),
    handles_output_to=True,
)
