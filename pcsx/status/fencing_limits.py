"""What keeps the cluster from fencing (`pe/recovery/fence_limits.py`), as the status shows it."""

from collections.abc import Collection, Iterator

from pcsx.cib.document import Cib
from pcsx.cib.state.status import WATCHDOG_ONLY
from pcsx.cib.validation.unsupported_agents import reader_reports, sbd_devices, unusable_devices
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import FenceLimits, Status, leaves
from pcsx.pe.model import Primitive, WorkingSet
from pcsx.pe.recovery.fence_limits import (
    fencing_failures,
    kept_off_causes,
    kept_out_advice,
    reason_to_spare,
)


def limits_object(work: WorkingSet, cib: Cib) -> FenceLimits:
    """Return the resources that are kept off, postponed fencings, and unusable fence devices."""
    unusable = unusable_devices(cib) if work.options.fencing_enabled else {}
    devices = (rsc for top in work.resources for rsc in top.primitives() if rsc.is_fence_device)
    has_others = bool(unusable) and any(
        rsc.base_id not in unusable and not _uses_template(cib, rsc, unusable) for rsc in devices
    )
    has_others |= work.options.watchdog_timeout_ms != 0

    disk_reports = reader_reports(cib) if sbd_devices(cib) else {}
    kept_off = {id: cause for node in work.nodes for id, cause in kept_off_causes(node).items()}
    return {
        "kept_off": [{"resource": id, "cause": cause} for id, cause in sorted(kept_off.items())],
        "kept_out": [
            {"node": name, "text": text, "next": commands}
            for name, (text, commands) in kept_out_advice(work).items()
        ],
        "stuck": [
            {"node": node.name, "resource": rsc.base_id}
            for rsc, node in work.stuck_standbys
            if node.online
        ],
        "postponed": [
            {
                "node": node.name,
                "resource": rsc.base_id,
                "action": task,
                "watchdog_only": WATCHDOG_ONLY in node.attrs,
            }
            for rsc, node, task in fencing_failures(work)
            if rsc.base_id not in kept_off and reason_to_spare(rsc, node)
        ],
        "unusable": [
            {
                "device": id,
                "why": fault.why,
                "advice": fault.advice,
                "text": fault.sentence(id),
                "severity": "warning" if has_others else "critical",
            }
            for id, fault in unusable.items()
        ],
        "disk_faults": [
            {"node": name, "fault": report.fault}
            for name, report in disk_reports.items()
            if report is not None and report.fault
        ],
    }


def _uses_template(cib: Cib, rsc: Primitive, templates: Collection[str]) -> bool:
    users = cib.tree.iterfind("configuration/resources//primitive[@template]")
    return any(
        primitive.get("id") == rsc.base_id and primitive.get("template") in templates
        for primitive in users
    )


def limit_problems(status: Status) -> Iterator[Problem]:
    """Report the `fence_limits`, except for a suspension that is the reason of another problem."""
    limits = status["fence_limits"]
    reported = {
        rsc["id"].partition(":")[0]
        for rsc in leaves(status["resources"])
        if rsc.get("why_code") == "suspended"
    }

    for suspended in limits["kept_off"]:
        if (id := suspended["resource"]) not in reported:
            text = (
                f"{id} is suspended, because {suspended['cause']}. Until you clean it up, it will "
                "not be started and will not cause any more fencing."
            )
            yield new_problem(kinds.SUSPENDED, text, resources=[id])

    for out in limits["kept_out"]:
        yield new_problem(
            kinds.NODE_KEPT_OFF, out["text"], nodes=[out["node"]], commands=out["next"]
        )

    for stuck in limits["stuck"]:
        id = stuck["resource"]
        node = stuck["node"]
        text = (
            f"{id} cannot be probed or stopped on {node}, so it might be running there. It cannot "
            f"fail over until you have repaired {node} and cleaned it up."
        )
        yield new_problem(kinds.STANDBY_STUCK, text, nodes=[node], resources=[id])

    for postponed in limits["postponed"]:
        id = postponed["resource"]
        node = postponed["node"]
        if postponed.get("watchdog_only"):
            text = (
                f"{id} is blocked after its failed {postponed['action']} on {node}, because that "
                "node cannot reset itself with its watchdog. Stop it there and clean it up, or "
                f"power {node} off."
            )
            yield new_problem(kinds.WATCHDOG_CANNOT_FENCE, text, nodes=[node], resources=[id])
            continue
        text = (
            f"Node {node} was not fenced after the failed {postponed['action']} of {id}, because "
            "the other nodes would lose quorum without it."
        )
        yield new_problem(kinds.FENCING_POSTPONED, text, nodes=[node], resources=[id])

    for device in limits["unusable"]:
        id = device["device"]
        text = f"Fence device {device['text']}. {device['advice']}"
        kind = kinds.NO_USABLE_DEVICE if device["severity"] == "critical" else kinds.DEVICE_UNUSABLE
        yield new_problem(kind, text, resources=[id])

    for fault in limits["disk_faults"]:
        node = fault["node"]
        text = f"Node {node} cannot read all of its SBD disks: {fault['fault']}."
        yield new_problem(kinds.SBD_DISK_UNREADABLE, text, nodes=[node])
