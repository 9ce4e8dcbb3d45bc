"""Calls a tool as the daemon does."""

from collections.abc import Mapping, Sequence

from pcsx.tools import call as calls
from pcsx.tools.exits import UNSUPPORTED
from pcsx.tools.port import ToolFacts, ToolResult


def answer(tool: str, words: Sequence[str], env: Mapping[str, str], facts: ToolFacts) -> ToolResult:
    """Return the result of a call; here it may take long."""
    try:
        return calls.answer(calls.ToolCall(tool, tuple(words), env, facts, in_child=True))
    except calls.NeedsCaller:
        return ToolResult(UNSUPPORTED, stderr="this needs the caller's process")
