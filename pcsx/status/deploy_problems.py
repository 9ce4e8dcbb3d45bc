"""The applications whose last deploy the cluster has rolled back."""

from collections.abc import Iterator

from pcsx.cib.document import Cib
from pcsx.cib.properties.options import ROLLED_BACK
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import Status


def find_rolled_back(cib: Cib) -> dict[str, str]:
    """Return the reason for each such application."""
    path = f"configuration/resources/group/meta_attributes/nvpair[@name='{ROLLED_BACK}']"
    return {
        group.get("id", ""): pair.get("value", "")
        for pair in cib.tree.iterfind(path)
        for group in pair.iterancestors("group")
    }


def deploy_problems(status: Status) -> Iterator[Problem]:
    for id, reason in status.get("rolled_back", {}).items():
        text = f"The last deploy of {id} was rolled back, because {reason}."
        yield new_problem(kinds.DEPLOY_ROLLED_BACK, text, resources=[id])
