"""The threads of the checker take turns, and a check that hangs holds up no other."""

from __future__ import annotations

import threading

from pcsx.checker import main
from pcsx.cib.checks import HOLDS, parse
from tests.waiting import until


def test_a_check_is_tried_while_another_one_hangs(monkeypatch):
    hangs, ends = threading.Event(), threading.Event()

    def hang() -> str:
        hangs.set()
        ends.wait()
        return ""

    monkeypatch.setattr(main, "attempt_of", lambda check: hang if check.kind == "tcp" else str)
    slow, quick = (
        main.CheckThread(parse(text), lambda: None)
        for text in ("tcp://127.0.0.1:1", "http://127.0.0.1/")
    )
    try:
        slow.start()
        until(hangs.is_set, 10, "the first check hangs")
        quick.start()
        until(lambda: quick.verdict.result == HOLDS, 10, "the second check passes")
        assert not slow.verdict.result
    finally:
        slow.is_wanted = quick.is_wanted = False
        ends.set()
