"""Ask a node about its files, programs and units, through the bundled agent `ocf:pcsx:facts`.

A query has a type (`question`, such as "read a file") and an argument (`about`, such as the path).
"""

import base64
import json
import zlib
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from pcsx.client import Client
from pcsx.errors import Failed
from pcsx.protocol import RunAgent
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.replies import AgentReply
from pcsx.shell.agents.runs import run_without_daemon

_AGENT: Final = "ocf:pcsx:facts"
_COMPRESSED: Final = "zlib:"
_RC_UNKNOWN_QUERY: Final = 3
_TIMEOUT_S: Final = 30


def facts_of(node: str, call: Callable[[RunAgent], AgentReply] | None = None) -> MachineFacts:
    """Return the facts of a node of the running cluster. *call* replaces a new connection."""
    return MachineFacts(node, partial(_run_query, call or _call_daemon, node))


def local_facts() -> MachineFacts:
    """Return the facts of this machine, as far as this user can read them."""
    return MachineFacts("this machine", partial(_run_query, run_without_daemon, ""))


def _call_daemon(request: RunAgent) -> AgentReply:
    with Client(timeout_s=_TIMEOUT_S + 10) as client:
        return client.call(request)


def _run_query(call: Callable[[RunAgent], AgentReply], node: str, question: str, about: str) -> Any:
    params = (("question", question), ("about", about), ("compress", "true"))
    result = call(
        RunAgent(
            agent=_AGENT,
            task="ask",
            resource="facts",
            params=params,
            meta=(),
            timeout_ms=_TIMEOUT_S * 1000,
            node=node,
        )
    )
    if result["rc"] == _RC_UNKNOWN_QUERY:
        raise Failed("its pcsx version is too old for this check")
    if result["rc"] or result["status"]:
        raise Failed(result["reason"] or result["stderr"].strip() or "no reason was reported")

    text = result["stdout"]
    try:
        if text.startswith(_COMPRESSED):
            return json.loads(zlib.decompress(base64.b64decode(text.removeprefix(_COMPRESSED))))
        return json.loads(text)
    except ValueError, zlib.error:
        raise Failed(f"the response for {about} is too long") from None
