"""`crm_resource` commands that list resources, their operations, and why they are not running."""

import re
from collections.abc import Iterator, Sequence

from pcsx.cib.objects.status import HistoryOperation
from pcsx.cib.properties.attributes import resource_text
from pcsx.pe.model import Node, Primitive, Resource, Role, WorkingSet
from pcsx.pe.output.report import health_of, resource_lines, shown_role
from pcsx.pe.output.status_details import STATES
from pcsx.pe.read.meta import role_of
from pcsx.tools.call import ToolCall
from pcsx.tools.markup import element, item_list, joined, time_text
from pcsx.tools.mon.xml import agent_name, resource_xml
from pcsx.tools.port import ToolResult, shown
from pcsx.tools.resource.chosen import node_of, resource_of


def resources(call: ToolCall) -> ToolResult:
    """Return all resources with their state; only clones are listed with their nodes."""
    work = call.work
    lines = _without_nodes(work, resource_lines(work, work.resources))
    return shown(
        ["Full List of Resources:", *lines] if lines else ["NO resources configured"],
        element("resources", None, joined(map(resource_xml, work.resources))),
    )


def _without_nodes(work: WorkingSet, lines: Sequence[str]) -> list[str]:
    names = "|".join(re.escape(node.name) for node in work.nodes)
    node_suffix = re.compile(rf"(\t\(.*?\):\t .*?) (?:{names})(?=$| \()")
    return [node_suffix.sub(r"\1", line) for line in lines]


def names(call: ToolCall) -> ToolResult:
    """Return the id of each primitive; instances of clones are numbered."""
    ids = [
        primitive.id
        for top in call.work.resources
        for primitive in top.primitives()
        if not primitive.removed
    ]
    return shown(ids, item_list("resource names", ids, "resource"))


def configuration(call: ToolCall) -> ToolResult:
    """Return the state and the XML of a resource. --query-xml expands its template."""
    rsc = resource_of(call)
    is_raw = call.options.last(("query-xml", "query-xml-raw")) == "query-xml-raw"
    text = resource_text(call.view.cib, rsc.base_id, expanded=not is_raw)
    state = [line.removeprefix("* ") for line in resource_lines(call.work, [rsc], depth=0)]
    xml = element("resource_config", None, (*resource_xml(rsc), *element("xml", text=f"{text}\n")))
    return shown([*state, "Resource XML:", text], xml)


def operations(call: ToolCall) -> ToolResult:
    """Return a line for each operation. Its last word is "complete" or "pending"."""
    rows = sorted(_operations(call), key=lambda row: (row[1].base_id, row[0].index))

    lines = []
    xml = []
    for node, rsc, entry in rows:
        key = entry.get("operation_key") or f"{rsc.base_id}_{entry.task}_{entry.interval_ms}"
        status = STATES.get(int(entry.get("op-status") or 0), "unknown")
        when = time_text(max(0, entry.changed_s))
        taken = entry.get("exec-time") or "0"
        role = "FAILED" if rsc.failed else shown_role(rsc).label

        lines.append(
            f"{rsc.base_id}\t({agent_name(rsc)}):\t {role}: {key} (node={node.name}, "
            f"call={entry.call_id}, rc={entry.exit_code}, last-rc-change='{when}', "
            f"exec={taken}ms): {status}"
        )

        values = {
            "op": key,
            "node": node.name,
            "call": entry.call_id,
            "rc": entry.exit_code,
            "status": status,
            "rsc": rsc.base_id,
            "agent": agent_name(rsc),
            "last-rc-change": when,
            "exec-time": taken,
        }
        xml += element("operation", values)
    return shown(lines, element("operations", None, xml) if xml else ())


def _operations(call: ToolCall) -> Iterator[tuple[Node, Primitive, HistoryOperation]]:
    """Yield the chosen operations; without --list-all-operations only those on online nodes."""
    work = call.work
    selected_node = node_of(call)
    wanted = None
    if "resource" in call.options:
        wanted = {candidate.base_id for candidate in resource_of(call).primitives()}

    for state in work.cib.states:
        node = work.node_of(state.uname or "")
        if node is None or selected_node not in (None, node):
            continue
        if not node.online and "list-all-operations" not in call.options:
            continue

        for history in state.histories:
            base = history.id.partition(":")[0]
            candidates = [*work.by_base_id.get(base, ()), work.by_id.get(history.id)]
            primitives = [candidate for candidate in candidates if isinstance(candidate, Primitive)]
            if not primitives or (wanted is not None and base not in wanted):
                continue

            # The history of a clone belongs to the instance that is running on this node.
            active = [primitive for primitive in primitives if node in primitive.active]
            rsc = (active or primitives)[0]
            for entry in sorted(history.operations, key=lambda entry: entry.call_id):
                yield node, rsc, entry


def reasons(call: ToolCall) -> ToolResult:
    """Return whether resources are running, and which of their settings prevent that (--why)."""
    node = node_of(call)
    if "resource" in call.options:
        return _reasons_of_one(call, resource_of(call), node)

    selected: Sequence[Resource] = call.work.resources if node is None else node.running
    lines = []
    xml = []
    for rsc in selected:
        is_running = _is_running([rsc], node)
        explanation, check = _explain(call.work, rsc, node, is_running=is_running)
        lines += explanation
        state = {"id": rsc.id, "running": is_running, "host": node and node.name}
        xml += element("resource", state, check)
    return shown(lines, element("reason", None, element("resources", None, xml)))


def _reasons_of_one(call: ToolCall, rsc: Resource, node: Node | None) -> ToolResult:
    # The id of a cloned primitive stands for all of its instances.
    instances = [rsc, *call.work.by_base_id.get(call.options["resource"], ())]
    is_running = _is_running(instances, node)
    lines, check = _explain(call.work, rsc, node, is_running=is_running)

    state: dict[str, object]
    if node is None:
        state = {"running": is_running}
    else:
        state = {"running_on": node.name if is_running else None}
    return shown(lines, element("reason", state, check))


def _is_running(instances: Sequence[Resource], node: Node | None) -> bool:
    """Return whether any of *instances* is active on *node*; None stands for any node."""
    active_nodes = {
        active_node
        for instance in instances
        for primitive in instance.primitives()
        for active_node in primitive.active
    }
    return bool(active_nodes) if node is None else node in active_nodes


def _explain(
    work: WorkingSet, rsc: Resource, node: Node | None, *, is_running: bool
) -> tuple[list[str], Sequence[str]]:
    """Return the state of *rsc* and what may keep it from running, as text and as XML."""
    state = "running" if is_running else "not running"
    on_host = "" if node is None else f" on host {node.name}"
    checks = list(_checks(work, rsc, node))

    lines = [f"Resource {rsc.id} is {state}{on_host}", *(text for _, _, text in checks)]
    attributes = {name: value for name, value, _ in checks}
    return lines, element("check", {"id": rsc.topmost.id} | attributes)


def _checks(
    work: WorkingSet, rsc: Resource, node: Node | None
) -> Iterator[tuple[str, object, str]]:
    """Yield each reason why *rsc* may not run, as an XML attribute, its value and a sentence."""
    id = rsc.topmost.id
    role = role_of(rsc.meta.get("target-role"))
    if role == Role.STOPPED:
        yield "remain_stopped", True, f"Configuration specifies '{id}' should remain stopped"
    elif role == Role.UNPROMOTED and rsc.top.promotable:
        yield "promotable", False, f"Configuration specifies '{id}' should not be promoted"

    if not rsc.managed:
        text = f"Configuration prevents cluster from stopping or starting unmanaged '{id}'"
        yield "unmanaged", True, text
    if rsc.lock_node is not None:
        text = f"'{id}' is locked to node {rsc.lock_node.name} due to shutdown"
        yield "locked-to", rsc.lock_node.name, text

    nodes = work.nodes if node is None else [node]
    if nodes and not rsc.allow_unhealthy_nodes and all(health_of(work, n) == "RED" for n in nodes):
        yield "unhealthy", True, f"'{id}' cannot run on unhealthy nodes"
