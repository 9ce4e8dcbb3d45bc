"""Completion of words that are in no configuration."""

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]


@pytest.mark.parametrize(
    ("words", "offered"),
    [
        (("why", "w"), ["web"]),
        (("why", ""), ["n1", "n2", "web"]),
        (("recipe", "run", "n"), ["nfs", "n+1", "n+m", "n-to-1", "n-to-n"]),
        (("recipe", "run", "web", "id=a", "i"), ["ip="]),
        (("stonith", "create", "p", "fence_t"), ["fence_test"]),
        (("explain", "order-l"), ["order-loop"]),
        (("demo", ""), ["kill", "start", "status", "stop"]),
        (("undo", ""), None),
    ],
)
def test_reply(shell: Shell, words: tuple[str, ...], offered: list[str] | None):
    shell.must("resource create web ocf:test:Newer")
    found = shell.bare("completion", "reply", "-f", str(shell.path), *words).out.split()
    if offered is None:
        assert len(found) == 1 and found[0].startswith("0.")
    else:
        assert found == offered
