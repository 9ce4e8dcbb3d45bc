"""The end of the input is not taken for confirmation codes that differ."""

import io
from queue import Queue
from unittest.mock import Mock

import pytest

from pcsx.errors import Failed
from pcsx.shell.procedures import setup


@pytest.mark.parametrize(("answers", "error"), [("y\n", "code of n3"), ("n\n", "mismatch")])
def test_setup_reports_a_missing_answer_unless_a_code_differed(monkeypatch, answers, error):
    sent = Queue()

    def call(request, progress, timeout_s):
        for node in ("n2", "n3"):
            progress({"node": node, "code": "123"})
            sent.get(timeout=10)
        raise Failed("mismatch")

    client = Mock(call=call, send=sent.put)
    monkeypatch.setattr("sys.stdin", io.StringIO(answers))
    monkeypatch.setattr(setup, "COLLECT_CODES_S", 0)
    monkeypatch.setattr(setup, "connect", lambda run: client)
    with pytest.raises(Failed, match=error):
        setup._run_setup(Mock(), client, Mock(timeout_ms=1000))
