"""Creating a resource whose agent cannot work under pcsx succeeds with a warning."""

import pytest

from tests.shell.support import Shell


@pytest.mark.parametrize(
    ("command", "words"),
    [
        (
            "resource create o2cb ocf:pacemaker:o2cb --force",
            "o2cb: it cannot run, because OCFS2 no longer includes",
        ),
        (
            "stonith create san fence_scsi devices=/dev/sda --force",
            "san: it can fence only nodes that are lost",
        ),
    ],
)
def test_the_limit_is_reported_and_the_resource_is_created(shell: Shell, command: str, words: str):
    ran = shell(command)
    assert (ran.status, words in ran.err) == (0, True)
    assert command.split()[2] in shell.ids("primitive")
    verified = shell("configure verify")
    assert words in verified.err + verified.out
