"""Decide whether a directory may start empty on a volume.

Pacemaker's tools change the configuration without the review that `gate.py` is part of, and files
can also be restored after it. So the source itself waits until it knows that no node has any.
"""

from collections.abc import Mapping, Sequence, Set
from typing import NamedTuple

FileReport = Mapping[str, bool]
"""Whether a node has files in each of the directories that are not on the volume yet."""


class FileSurvey(NamedTuple):
    """What the source knows about the nodes. All sets include the source itself."""

    reports: Mapping[str, FileReport]
    """Those of the nodes that are online. A node also reports when it is only probed."""
    members: Set[str]
    online: Set[str]
    instances: Set[str]
    """The nodes that are running the volume's agent."""
    instances_max: int


class EmptyStartHold(NamedTuple):
    """The *directory* must not start empty, because *nodes* have files, or else are silent."""

    directory: str
    nodes: tuple[str, ...]
    has_files: bool


def find_hold(survey: FileSurvey, empty: Sequence[str], *, is_new: bool) -> EmptyStartHold | None:
    """Return why one of the source's *empty* directories cannot be moved in now.

    Only a volume that *is_new* waits for silent nodes. A stopped node is not asked again when a
    directory is added, so the service would stay down for as long as a node is drained.
    """
    # Once all instances are running, the other nodes are known to be barred from the volume.
    is_complete = len(survey.instances) >= survey.instances_max
    nodes = survey.instances if is_complete else survey.members

    for directory in empty:
        answers = {
            node: report[directory]
            for node, report in survey.reports.items()
            if node in nodes and directory in report
        }
        if holders := sorted(node for node, has_files in answers.items() if has_files):
            return EmptyStartHold(directory, tuple(holders), has_files=True)

        silent = nodes - answers.keys()
        if is_new and silent and not _are_barred(survey, silent, len(answers)):
            return EmptyStartHold(directory, tuple(sorted(silent)), has_files=False)
    return None


def _are_barred(survey: FileSurvey, silent: Set[str], answer_count: int) -> bool:
    """Return whether the *silent* nodes are so because the volume is not even probed there."""
    # A node that is offline could be one of the volume's own, and an answer from one that is not.
    is_skipped = silent <= survey.online and silent.isdisjoint(survey.instances)
    return is_skipped and answer_count >= survey.instances_max
