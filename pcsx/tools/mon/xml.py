"""Formats the cluster status as `crm_mon`'s XML. Agents grep it, so attribute order matters."""

from collections.abc import Iterator
from datetime import UTC, datetime

from pcsx.pe.model import Bundle, Clone, FailedOperation, Node, Primitive, Resource, WorkingSet
from pcsx.pe.output.report import (
    PENDING,
    health_of,
    instance_counts,
    is_active,
    is_disabled,
    shown_name,
    shown_role,
)
from pcsx.pe.output.status_details import RESULTS, STATES, shown_attributes
from pcsx.tools.crm_ticket import ticket_values
from pcsx.tools.fencings import event_xml
from pcsx.tools.markup import element, joined, time_text
from pcsx.tools.mon.connectivity import expected_scores
from pcsx.tools.mon.records import RecordedResource, task_of
from pcsx.tools.mon.selection import ALL, Ban, Selection, bans, chosen_records
from pcsx.tools.mon.view import MonitorView
from pcsx.tools.table import VERSION


def status_xml(view: MonitorView, *, by_node: bool = False) -> list[str]:
    """Return the chosen sections. With *by_node*, running resources are inside of their nodes."""
    work = view.work
    chosen = view.chosen
    shown = view.chosen.sections
    nodes = [node for node in work.nodes if chosen.has_node(node.name)]
    top_level = [top for top in work.resources if not (by_node and is_active(top, partly=False))]
    history = "operations" if "operations" in shown else "failcounts"

    def section(name: str, tag: str, elements: Iterator[list[str]]) -> list[str]:
        inner = joined(elements) if name in shown or not name else []
        return element(tag, None, inner) if inner else []

    lines = section("", "summary", _summary(view))
    lines += section("nodes", "nodes", (_node(view, node, by_node=by_node) for node in nodes))
    if "resources" in shown:
        lines += element("resources", None, joined(resource_xml(top, chosen) for top in top_level))
    lines += section("attributes", "node_attributes", (_attributes(work, n) for n in nodes))
    lines += section(
        history, "node_history", _history(view, with_operations=history == "operations")
    )
    lines += section("failures", "failures", map(_failure, chosen.failures(work)))
    if view.fencings is not None and any(name.startswith("fencing") for name in shown):
        events = joined(map(event_xml, chosen.fencings(view.fencings)))
        lines += element("fence_history", {"status": 0}, events)
    tickets = (element("ticket", ticket_values(*item)) for item in view.tickets.items())
    lines += section("tickets", "tickets", tickets)
    return lines + section("bans", "bans", map(_ban, bans(work, chosen)))


def _summary(view: MonitorView) -> Iterator[list[str]]:
    work = view.work
    options = view.work.options
    shown = view.chosen.sections
    if "stack" in shown:
        yield element("stack", {"type": "corosync"})

    if "dc" in shown:
        dc: dict[str, object] = {"present": view.dc is not None}
        if view.dc is not None:
            dc |= {"version": VERSION, "name": view.dc.name, "id": view.dc.id}
            dc |= {"with_quorum": work.quorate, "mixed_version": False}
        yield element("current_dc", dc)

    if "times" in shown:
        yield element("last_update", {"time": time_text(work.now_s)})
        yield element("last_change", view.last_change)

    if "counts" in shown:
        yield element("nodes_configured", {"number": len(work.nodes)})
        counts = zip(("number", "disabled", "blocked"), instance_counts(work), strict=True)
        yield element("resources_configured", dict(counts))

    if "options" in shown:
        values = {
            "stonith-enabled": options.fencing_enabled,
            "symmetric-cluster": options.symmetric,
            "no-quorum-policy": options.no_quorum_policy.value,
            "maintenance-mode": options.maintenance_mode,
            "stop-all-resources": options.stop_all,
            "stonith-timeout-ms": options.fencing_timeout_ms,
            "priority-fencing-delay-ms": options.priority_fencing_delay_ms,
        }
        yield element("cluster_options", values)


def _node(view: MonitorView, node: Node, *, by_node: bool) -> list[str]:
    launcher = node.connection.launcher if node.connection is not None else None
    values = {
        "name": node.name,
        "id": node.id,
        "online": node.online and not node.is_lost,
        "standby": node.standby,
        "standby_onfail": node.standby_by_failure,
        "maintenance": node.in_maintenance and not node.is_lost,
        "pending": node.pending,
        "unclean": node.unclean,
        "health": health_of(view.work, node).lower() or "green",
        "shutdown": node.shutting_down,
        "expected_up": node.expected_up,
        "is_dc": node.is_dc,
        "resources_running": len({rsc.id for rsc in node.running}),
        "type": "remote" if node.is_pcmk_remote else "member",
        "id_as_resource": launcher and launcher.id,
    }

    running = (_primitive(rsc) for rsc in node.running if by_node and view.chosen.has(rsc))
    return element("node", values, joined(running))


def resource_xml(rsc: Resource, chosen: Selection = ALL) -> list[str]:
    """Return the chosen part of a resource, with everything inside it."""
    is_removed = rsc.removed and not is_active(rsc, partly=True)
    if is_removed or not (chosen.has(rsc) and chosen.is_on_selected_node(rsc)):
        return []
    if isinstance(rsc, Primitive):
        return _primitive(rsc)

    is_failed = any(primitive.failed for primitive in rsc.primitives())
    if isinstance(rsc, Bundle):
        identity = {"id": rsc.id, "type": rsc.launcher_type, "image": rsc.image}
        state = {"unique": rsc.globally_unique, **_management(rsc), "failed": is_failed}
        return element("bundle", identity | state, joined(_replicas(rsc)))

    inner = joined(resource_xml(child, chosen) for child in rsc.children)
    state = {**_management(rsc), "disabled": is_disabled(rsc)}
    if not isinstance(rsc, Clone):
        return element(
            "group", {"id": rsc.id, "number_resources": len(rsc.children), **state}, inner
        )

    values = {
        "id": rsc.id,
        "multi_state": rsc.promotable,
        "unique": rsc.globally_unique,
        **state,
        "failed": is_failed,
        "failure_ignored": False,
        "target_role": rsc.meta.get("target-role"),
    }
    return element("clone", values, inner)


def _management(rsc: Resource) -> dict[str, object]:
    """Return the management attributes. Pacemaker 2.1.5's schema forbids `maintenance="false"`."""
    return {"maintenance": rsc.maintenance or None, "managed": rsc.managed}


def _replicas(bundle: Bundle) -> Iterator[list[str]]:
    for replica in bundle.replicas:
        parts = (replica.ip, replica.child, replica.container, replica.connection)
        inner = joined(_primitive(part) for part in parts if isinstance(part, Primitive))
        yield element("replica", {"id": replica.number}, inner)


def agent_name(rsc: Resource) -> str:
    """Return the full name of the resource's agent."""
    return ":".join(filter(None, rsc.agent))


def _primitive(rsc: Primitive) -> list[str]:
    # Galera's agent asks during its own promotion whether an instance is promoted already.
    pending = PENDING.get(rsc.pending_task or "")
    values = {
        "id": shown_name(rsc),
        "resource_agent": agent_name(rsc),
        "role": pending or shown_role(rsc).label,
        "target_role": rsc.meta.get("target-role"),
        "active": is_active(rsc, partly=True),
        "orphaned": rsc.removed,
        "blocked": rsc.blocked,
        **_management(rsc),
        "failed": rsc.failed,
        "failure_ignored": rsc.failure_ignored,
        "nodes_running_on": len(rsc.active),
        "pending": pending or ("Monitoring" if rsc.pending_task == "monitor" else None),
        "locked_to": rsc.lock_node and rsc.lock_node.name,
    }
    nodes = ({"name": node.name, "id": node.id, "cached": node.online} for node in rsc.active)
    return element("resource", values, joined(element("node", node) for node in nodes))


def _attributes(work: WorkingSet, node: Node) -> list[str]:
    expected = expected_scores(work, node)
    inner = joined(
        element("attribute", {"name": name, "value": value, "expected": expected.get(name)})
        for name, value in shown_attributes(node).items()
    )
    return element("node", {"name": node.name}, inner) if inner else []


def _history(view: MonitorView, *, with_operations: bool) -> Iterator[list[str]]:
    for name, resources in chosen_records(view.work, view.chosen, with_operations=with_operations):
        inner = joined(_recorded(record, with_operations=with_operations) for record in resources)
        yield element("node", {"name": name}, inner)


def _recorded(record: RecordedResource, *, with_operations: bool) -> list[str]:
    values = {"id": record.id, "orphan": record.orphan, "migration-threshold": record.threshold}
    if record.fail_count:
        values |= {
            "fail-count": record.fail_count,
            "last-failure": time_text(record.last_failure_s),
        }

    entries = record.operations if with_operations else ()
    operations = (
        {
            "call": entry.call_id,
            "task": task_of(entry),
            "rc": entry.exit_code,
            "rc_text": RESULTS.get(entry.exit_code, "unknown"),
            "interval": f"{entry.interval_ms}ms" if entry.interval_ms else None,
            "last-rc-change": time_text(entry.changed_s) if entry.changed_s > 0 else None,
            **{name: f"{ms}ms" for name in ("exec-time", "queue-time") if (ms := entry.get(name))},
        }
        for entry in entries
    )

    inner = joined(element("operation_history", operation) for operation in operations)
    return element("resource_history", values, inner)


def _failure(failure: FailedOperation) -> list[str]:
    entry = failure.operation
    values = {
        "op_key": f"{failure.rsc.base_id}_{entry.task}_{entry.interval_ms}",
        "node": failure.node.name,
        "exitstatus": RESULTS.get(failure.exit_code, "unknown"),
        "exitreason": entry.get("exit-reason") or "none",
        "exitcode": failure.exit_code,
        "call": entry.call_id,
        "status": STATES.get(failure.status, "unknown"),
    }
    if entry.changed_s > 0:
        values |= {
            "last-rc-change": f"{datetime.fromtimestamp(entry.changed_s, UTC):%Y-%m-%d %H:%M:%SZ}",
            "queued": entry.get("queue-time") or "0",
            "exec": entry.get("exec-time") or "0",
            "interval": entry.interval_ms,
            "task": entry.task,
        }
    return element("failure", values)


def _ban(ban: Ban) -> list[str]:
    only = dict.fromkeys(("promoted-only", "master_only"), ban.promoted_only)
    values = {"id": ban.id, "resource": ban.resource, "node": ban.node, "weight": ban.score}
    return element("ban", values | only)
