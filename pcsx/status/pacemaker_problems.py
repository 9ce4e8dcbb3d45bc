"""The problems in the status that only a Pacemaker cluster has."""

from collections.abc import Iterator
from typing import Final

from pcsx.cib.pacemaker.of_pacemaker import NO_STATUS
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import Status
from pcsx.pe.model import WorkingSet
from pcsx.status.expected_resources import stopped_resources
from pcsx.text.listing import listed
lazy from pcsx.cib.validation.change_check import check_cib

_ACTIONS_MAX: Final = 8


def find_ignored_resources(work: WorkingSet) -> dict[str, str]:
    """Return the configuration error of each primitive that the scheduler has left out."""
    cib = work.cib.cib
    ids = {element.get("id") for element in cib.tree.iterfind("configuration/resources//primitive")}
    ids -= {rsc.base_id for top in work.resources if not top.removed for rsc in top.primitives()}
    if not ids:
        return {}

    return {f.subject: f.text for f in check_cib(cib) if f.subject in ids and f.severity == "error"}


def pacemaker_problems(status: Status) -> Iterator[Problem]:
    """Report what the CIB leaves unknown, ignored resources, pending actions and stale nodes."""
    if not status["observed"]:
        yield new_problem(kinds.NO_STATUS, f"T{NO_STATUS[1:]}.")

    if doubt := status["cluster"]["fencing"].get("doubt"):
        text = f"Fencing is unknown, because {doubt}. Check the configuration on a node."
        if stopped := stopped_resources(status):
            text += f" The cluster is not running {listed(stopped)}."
        yield new_problem(kinds.FENCING_UNKNOWN, text)

    for id, error in status.get("ignored_resources", {}).items():
        yield new_problem(kinds.IGNORED, f"Pacemaker ignores {id}: {error}.", resources=[id])

    if actions := status.get("pending_actions"):
        text = f"Pacemaker is about to {', '.join(actions[:_ACTIONS_MAX])}"
        if len(actions) > _ACTIONS_MAX:
            text += f", and has {len(actions) - _ACTIONS_MAX} more actions pending"
        yield new_problem(kinds.ACTIONS_PENDING, f"{text}.")

    for name in status.get("stale_nodes", ()):
        text = (
            f"Node {name} is in the CIB, but not in corosync.conf. If it is a leftover, remove it "
            f"with crm_node --force --remove {name}."
        )
        yield new_problem(kinds.NODE_STALE, text, nodes=[name])
