"""How the fencing history is printed."""

from typing import Any

import pytest

from pcsx.shell.commands.stonith.fencing import record_text

CASE = {
    "case": 7, "target": "n2", "action": "reboot", "origin": "root", "verdict": "done",
    "reason": "", "device": "power", "delegate": "n1", "began_s": 0, "ended_s": 60, "took_ms": 1234,
}  # fmt: skip


@pytest.mark.parametrize(
    ("more", "text"),
    [
        ({}, "n2 was rebooted by n1 with power in 1.2 s, requested by root"),
        ({"action": "off"}, "n2 was powered off by n1 with power in 1.2 s, requested by root"),
        ({"verdict": "pending", "ended_s": 0}, "n2: a reboot is in progress, requested by root"),
        (
            {"verdict": "failed", "reason": "no answer in time"},
            "n2: a reboot FAILED (no answer in time), requested by root",
        ),
        (
            {"verdict": "void", "reason": "the node is sending heartbeats again"},
            "n2: a reboot was cancelled (the node is sending heartbeats again), requested by root",
        ),
    ],
)
def test_a_fencing_is_one_sentence(more: dict[str, Any], text: str) -> None:
    assert record_text({**CASE, **more}).split("  ", 1)[1] == text
