"""A directory starts empty only when no node that may hold the volume can have files for it."""

import pytest

from pcsx.services.volume.decisions_founding import FileSurvey, find_hold

DIRECTORY = "/var/lib/shop"


def hold(n2, n3, instances_max=3, is_new=True):
    """Each node is `off`, or online with any of the words `running`, `empty` and `files`."""
    states = {"n1": "running empty", "n2": n2, "n3": n3}
    survey = FileSurvey(
        reports={
            node: {DIRECTORY: "files" in state}
            for node, state in states.items()
            if "files" in state or "empty" in state
        },
        members=set(states),
        online={node for node, state in states.items() if state != "off"},
        instances={node for node, state in states.items() if "running" in state},
        instances_max=instances_max,
    )
    result = find_hold(survey, [DIRECTORY], is_new=is_new)
    return result and (*result.nodes, "files" if result.has_files else "silent")


@pytest.mark.parametrize(
    ("n2", "n3", "instances_max", "expected"),
    [
        ("running empty", "running empty", 3, None),
        ("running empty", "running files", 3, ("n3", "files")),
        ("running empty", "empty", 3, None),
        ("running empty", "files", 3, ("n3", "files")),
        ("running empty", "off", 3, ("n3", "silent")),
        ("running empty", "", 3, ("n3", "silent")),
        # n3 is barred from the volume.
        ("running empty", "off", 2, None),
        ("running empty", "files", 2, None),
        ("empty", "", 2, None),
        ("off", "empty", 2, ("n2", "silent")),
        ("running", "empty", 2, ("n2", "silent")),
    ],
)
def test_new_volume_waits_for_each_node_that_may_have_files(n2, n3, instances_max, expected):
    assert hold(n2, n3, instances_max) == expected


def test_added_directory_is_held_by_files_but_not_by_silence():
    assert hold("running empty", "off", is_new=False) is None
    assert hold("running files", "off", is_new=False) == ("n2", "files")
