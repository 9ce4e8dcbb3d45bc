"""Render the state of the cluster as Prometheus metrics, under pcsx's own names.

Every series exists from the first scrape: a stopped or lost object has the value 0 rather than a
gap. No series appears twice: the instances of a clone differ by node, or are counted together.
`reserve` is the JSON name for failover readiness, and its state `whole` means no known problem.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from math import isinf
from typing import Final

from pcsx.catalog.model import parse_key
from pcsx.catalog.tables import VOLUME_AGENTS
from pcsx.cib.edit.procedures import DRAINING, FAILED, REBOOTING, RETURNING, RUNNING
from pcsx.common.assessment import ANSWERS
from pcsx.common.readiness_model import Readiness
from pcsx.common.status_model import (
    FailedDrill,
    FencingCase,
    PassedDrill,
    ServiceDetails,
    Status,
    StatusCheck,
    StatusCluster,
    StatusNode,
    StatusPrimitive,
    leaves,
)
lazy from pcsx.shell.web.incidents import IncidentJson, ServiceOutage

type Sample = tuple[dict[str, str], object]

STATES: Final = ("online", "standby", "maintenance", "pending", "unclean")


def metrics(
    value: Status | None,
    fencings: Sequence[FencingCase] = (),
    failovers: Sequence[IncidentJson] = (),
) -> str:
    """Return the metrics of the state *value* (`pcsx-status/1`), which is None without a daemon.

    *fencings* is the fencing history, and *failovers* are the incidents from the event history,
    with the time of each step. Both are newest first.
    """
    return "".join(f"{line}\n" for line in _lines(value, fencings, failovers))


def _lines(
    value: Status | None, fencings: Sequence[FencingCase], failovers: Sequence[IncidentJson]
) -> Iterator[str]:
    up = "Whether this node's daemon is responding."
    yield from family("pcsx_up", up, [({}, value is not None)])
    if value is None:
        return

    cluster = value["cluster"]
    counts = value["counts"]
    name = {"cluster": cluster["name"]}
    fencing = cluster["fencing"]
    for metric, help, number in (
        ("quorate", "Whether this partition has quorum.", cluster["quorate"]),
        ("maintenance", "Whether the cluster is in maintenance mode.", cluster["maintenance"]),
        ("fencing_required", "Whether fencing is enabled.", fencing["required"]),
        ("fence_devices", "The number of fence devices.", fencing["devices"]),
        ("instances", "The number of resource instances.", counts["instances"]),
        (
            "instances_disabled",
            "The number of disabled resource instances.",
            counts["instances_disabled"],
        ),
        (
            "instances_blocked",
            "The number of blocked resource instances.",
            counts["instances_blocked"],
        ),
    ):
        yield from family(f"pcsx_{metric}", help, [(name, number)])

    yield from family(
        "pcsx_node_state",
        "Whether a node is in this state.",
        (
            ({"node": node["name"], "type": node["type"], "state": state}, node[state])
            for node in value["nodes"]
            for state in STATES
        ),
    )
    yield from family(
        "pcsx_node_resources",
        "The number of resources running on a node.",
        (({"node": node["name"]}, node["running"]) for node in value["nodes"]),
    )
    yield from _resource_metrics(list(leaves(value["resources"])))
    yield from _volume_metrics(leaves(value["resources"]))
    yield from _backup_metrics(value.get("services", []))

    failures: dict[tuple[str, str], int] = {}
    for failure in value["failures"]:
        key = failure["resource"], failure["node"]
        failures[key] = failures.get(key, 0) + 1
    yield from family(
        "pcsx_failures",
        "The number of recorded failed operations.",
        (({"resource": rsc, "node": node}, count) for (rsc, node), count in failures.items()),
    )

    yield from family(
        "pcsx_problems",
        "The number of problems that pcsx status reports.",
        (
            (
                {"severity": severity},
                sum(problem["severity"] == severity for problem in value["problems"]),
            )
            for severity in ("warning", "critical")
        ),
    )

    yield from _readiness_metrics(value["reserve"])
    yield from _check_metrics(value["checks"])
    yield from _procedure_metrics(value)
    yield from _alert_metrics(cluster)
    yield from _fencing_metrics(value["nodes"], fencings)
    yield from _failover_metrics(failovers)


def _backup_metrics(services: Sequence[ServiceDetails]) -> Iterator[str]:
    backups = {service["id"]: service["backup"] for service in services if "backup" in service}
    yield from family(
        "pcsx_backup_timestamp_seconds",
        "The time of a service's newest complete backup, or 0 if it has none.",
        (({"resource": id}, backup["completed_s"]) for id, backup in backups.items()),
    )
    yield from family(
        "pcsx_backup_tested_timestamp_seconds",
        "The time of a service's newest backup that was restored and checked, or 0.",
        (({"resource": id}, backup["tested_s"]) for id, backup in backups.items()),
    )


def _readiness_metrics(readiness: Readiness) -> Iterator[str]:
    yield from family(
        "pcsx_reserve",
        "Whether failover readiness is in this state. The value 'whole' means that there are no "
        "known problems.",
        (({"state": state}, readiness["state"] == state) for state in ("whole", "lost", "unknown")),
    )
    yield from family(
        "pcsx_node_may_fail",
        "Whether all services are known to be able to fail over if this online node fails.",
        (({"node": node["name"]}, bool(node["survives"])) for node in readiness["nodes"]),
    )
    yield from family(
        "pcsx_failover_readiness",
        "The worst readiness result among all services, standbys and fence devices, indicated by "
        "the value 1.",
        (({"answer": answer}, readiness["answer"] == answer) for answer in ANSWERS),
    )

    standbys = [
        ({"service": service["service"], "node": standby["node"]}, standby)
        for service in readiness["services"]
        for standby in service["standbys"]
    ]
    fencing = [({"node": row["node"]}, row) for row in readiness["fencing"]]
    for name, subject, rows in (
        ("takeover", "failover of the service to this node", standbys),
        ("fencing", "fencing of the node", fencing),
    ):
        yield from family(
            f"pcsx_{name}_readiness",
            f"The readiness result for {subject} (tested, checked, unverified or will-fail).",
            ((labels | {"answer": row["answer"]}, 1) for labels, row in rows),
        )
        yield from family(
            f"pcsx_{name}_tested_timestamp_seconds",
            f"When {subject} last succeeded, if nothing relevant has changed since then.",
            (
                (labels, int(datetime.fromisoformat(row["tested_at"]).timestamp()))
                for labels, row in rows
                if row["tested_at"]
            ),
        )


def _check_metrics(checks: Sequence[StatusCheck]) -> Iterator[str]:
    """Yield the results of health checks. A check's label is its number: URLs may be secret."""
    passing: list[Sample] = []
    failing: list[Sample] = []
    for check in checks:
        labels = {"resource": check["resource"], "check": check["number"], "kind": check["kind"]}
        for node in sorted({*check["nodes"], *check["passes"], *check["fails"]}):
            passing.append((labels | {"node": node}, node in check["passes"]))
            failing.append((labels | {"node": node}, node in check["fails"]))
    yield from family("pcsx_check_passing", "Whether a health check is passing on a node.", passing)
    yield from family("pcsx_check_failing", "Whether a health check is failing on a node.", failing)


def _procedure_metrics(value: Status) -> Iterator[str]:
    """Yield the metrics of drills and rolling updates."""
    records: dict[str, PassedDrill | FailedDrill | None] = {
        "passed": value["last_drill"],
        "failed": value["failed_drill"],
    }
    yield from family(
        "pcsx_drill_failed", "Whether the last drill failed.", [({}, bool(records["failed"]))]
    )
    yield from family(
        "pcsx_last_drill_timestamp_seconds",
        "The time at which the last drill with this result finished, or 0 if none is recorded.",
        (
            ({"result": name}, _epoch_s(drill["at"]) if drill else 0)
            for name, drill in records.items()
        ),
    )

    phases = {update["node"]: update["phase"] for update in value["rolling"]}
    yield from family(
        "pcsx_rolling_update",
        "Whether a node's rolling update is in this phase.",
        (
            ({"node": node["name"], "phase": phase}, phases.get(node["name"]) == phase)
            for node in value["nodes"]
            for phase in (DRAINING, RUNNING, REBOOTING, RETURNING, FAILED)
        ),
    )


def _epoch_s(moment: str) -> int:
    try:
        return int(datetime.fromisoformat(moment).timestamp())
    except ValueError:  # the record is a node attribute, which anybody may have edited
        return 0


def _alert_metrics(cluster: StatusCluster) -> Iterator[str]:
    faults = cluster.get("alert_faults", ())
    yield from family(
        "pcsx_alerts_failing",
        "The number of alerts whose last call failed on any node.",
        [({}, len({fault["alert"] for fault in faults}))],
    )
    yield from family(
        "pcsx_alert_failing",
        "Whether an alert's last call failed on a node.",
        (({"alert": fault["alert"], "node": fault["node"]}, 1) for fault in faults),
    )
    yield from family(
        "pcsx_alert_messages_waiting",
        "The number of incident messages that have not reached all recipients yet.",
        [({}, cluster.get("alerts_waiting", 0))],
    )


def _resource_metrics(primitives: Sequence[StatusPrimitive]) -> Iterator[str]:
    """Yield the metrics of where each of *primitives* is running."""
    roles: dict[tuple[str, str], int] = {}
    places: dict[tuple[str, str, str], int] = {}
    for resource in primitives:
        key = resource["name"], resource["role"]
        roles[key] = roles.get(key, 0) + len(resource["nodes"])
        for node in resource["nodes"]:
            places[resource["name"], node, resource["role"]] = 1

    yield from family(
        "pcsx_resource_active",
        "The number of nodes on which a resource is active.",
        (({"resource": id, "role": role}, count) for (id, role), count in roles.items()),
    )
    yield from family(
        "pcsx_resource_running",
        "Where a resource is running, and in which role.",
        (
            ({"resource": id, "node": node, "role": role}, 1)
            for id, node, role in places  # a stopped resource has a 0 above
        ),
    )

    # A clone has failed or is blocked if any instance is, and is managed only if all are.
    for word in ("failed", "blocked", "managed"):
        combine = all if word == "managed" else any
        by_name: dict[str, list[bool]] = {}
        for resource in primitives:
            by_name.setdefault(resource["name"], []).append(resource[word])
        yield from family(
            f"pcsx_resource_{word}",
            f"Whether a resource is {word}.",
            (({"resource": id}, combine(flags)) for id, flags in by_name.items()),
        )


def _volume_metrics(primitives: Iterable[StatusPrimitive]) -> Iterator[str]:
    """Yield what the instances of volumes report. The space is known only while one is mounted."""
    copies: dict[str, int] = {}
    current: list[Sample] = []
    resyncs: dict[str, float] = {}
    sizes: dict[str, int] = {}
    free: dict[str, int] = {}
    for resource in primitives:
        id = resource["name"]
        replica = resource.get("replica", {})
        if parse_key(resource["agent"]) in VOLUME_AGENTS:
            copies[id] = copies.get(id, 0) + bool(replica.get("is_current"))
        if (state := replica.get("volume")) is None:
            continue

        labels = {"resource": id, "node": resource["nodes"][0], "role": state["role"]}
        current.append((labels, bool(replica.get("is_current"))))
        if state["resync_percent"] is not None:
            resyncs[id] = state["resync_percent"] / 100
        if state["size_bytes"] is not None and state["free_bytes"] is not None:
            sizes[id] = state["size_bytes"]
            free[id] = state["free_bytes"]

    if not copies:
        return
    yield from family("pcsx_volume_copy_current", "Whether a node's copy is up to date.", current)
    for metric, help, numbers in (
        ("current_copies", "The number of up-to-date copies of a volume on running nodes.", copies),
        ("resync_ratio", "The progress of a resynchronization that is under way.", resyncs),
        ("size_bytes", "The size of a volume's file system.", sizes),
        ("free_bytes", "The free space on a volume.", free),
    ):
        samples = (({"resource": id}, number) for id, number in numbers.items())
        yield from family(f"pcsx_volume_{metric}", help, samples)


def _fencing_metrics(nodes: Sequence[StatusNode], fencings: Sequence[FencingCase]) -> Iterator[str]:
    """Yield how often each node was fenced, and the time and duration of its last fencing."""
    by_node: dict[str, list[FencingCase]] = {node["name"]: [] for node in nodes}
    for record in fencings:
        if record["verdict"] == "done" and not record.get("is_lease_wait"):
            by_node.setdefault(record["target"], []).append(record)

    yield from family(
        "pcsx_fencings",
        "The number of recorded successful fencing operations for a node.",
        (({"node": node}, len(records)) for node, records in by_node.items()),
    )

    last = [(node, records[0]) for node, records in by_node.items() if records]
    yield from family(
        "pcsx_last_fencing_timestamp_seconds",
        "When a node was last fenced.",
        (({"node": node}, record["ended_s"]) for node, record in last),
    )
    yield from family(
        "pcsx_last_fencing_seconds",
        "How long the last fencing operation for a node took.",
        (({"node": node}, record.get("took_ms", 0) / 1000) for node, record in last),
    )


def _failover_metrics(failovers: Sequence[IncidentJson]) -> Iterator[str]:
    """Yield the last failure of each node and service: the time of each step, and the downtime.

    A failover has a timeline (`lanes`) with the phases of each node, and the outage of each
    service. Times are in milliseconds.
    """
    newest: dict[str, IncidentJson] = {}
    for failover in failovers:
        newest.setdefault(failover["node"] or failover["services"][0]["service"], failover)
    yield from family(
        "pcsx_last_failover_timestamp_seconds",
        "When a node or service last failed.",
        (({"subject": name}, failover["began"] / 1000) for name, failover in newest.items()),
    )
    steps: dict[tuple[str, str], float] = {}
    for name, failover in newest.items():
        for lane in failover["lanes"]:
            if lane["node"] != failover["node"]:
                continue

            for at_ms, phase in lane["phases"]:
                if at_ms >= failover["began"]:
                    steps.setdefault((name, phase), (at_ms - failover["began"]) / 1000)
    yield from family(
        "pcsx_last_failover_step_seconds",
        "The time from the failure until the failed node entered this phase.",
        (({"subject": name, "step": step}, seconds) for (name, step), seconds in steps.items()),
    )
    services: dict[str, ServiceOutage] = {}
    for failover in failovers:
        for outage in failover["services"]:
            services.setdefault(outage["service"], outage)
    yield from family(
        "pcsx_last_interruption_seconds",
        "The duration of a service's last outage.",
        (
            (
                {"resource": id, "from": outage["from"], "to": outage["to"]},
                (outage["back"] - outage["began"]) / 1000,
            )
            for id, outage in services.items()
            if outage["back"]
        ),
    )


def family(name: str, help: str, samples: Iterable[Sample]) -> Iterator[str]:
    """Yield one metric family with its samples, in Prometheus's text format."""
    yield f"# HELP {name} {help}"
    yield f"# TYPE {name} gauge"
    for labels, number in samples:
        listed = ",".join(f'{label}="{_escape_label(text)}"' for label, text in labels.items())
        yield (
            f"{name}{{{listed}}} {_format_number(number)}"
            if listed
            else f"{name} {_format_number(number)}"
        )


def _format_number(value: object) -> str:
    if isinstance(value, float) and isinf(value):
        return "+Inf" if value > 0 else "-Inf"
    if isinstance(value, float):
        return f"{value:.3f}".rstrip("0").rstrip(".")
    return str(int(value)) if isinstance(value, int) else "0"


def _escape_label(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")
