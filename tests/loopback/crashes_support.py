"""Helpers that `test_crashes.py` shares with other tests."""

from typing import Any

from tests import waiting


def until(question: Any) -> None:
    waiting.until(question, 90, "the wanted state", 0.2)
