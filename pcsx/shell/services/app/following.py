"""`pcsx logs --follow`: print a service's new journal entries from all nodes.

So it needs no notice of a failover. A node that is lost is asked again from where it had got to.
"""

import queue
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Final, NoReturn

from pcsx.agents.command_unit import hook_unit_name
from pcsx.agents.invoke import unit_of_resource
from pcsx.catalog.tables import CONTAINER_AGENTS, DEPLOYMENT_AGENTS, SCHEDULED_AGENTS
from pcsx.cib.edit.read import every_parameter
from pcsx.errors import PcsxError
from pcsx.files.peers import FilePeers
from pcsx.pe.model import Primitive
from pcsx.services.compose.config import DOCKER
from pcsx.services.deployment.requests import FOLLOW_JOURNAL, FOLLOW_STACK, JournalEntry
from pcsx.services.job.config import command_unit
from pcsx.shell.agents.journal import redact_lines
from pcsx.shell.core.run import Run

_RETRY_S: Final = 1.0

type _Source = tuple[str, Mapping[str, object]]
"""A request, without the arguments that say where to begin."""


def follow_logs(
    run: Run, primitives: Iterable[Primitive], only_node: str, since_s: float
) -> NoReturn:
    """Print what the services log after the monotonic time *since_s*, until Ctrl-C."""
    primitives = list(primitives)
    matches = [match for primitive in primitives for match in _list_matches(run, primitive)]
    sources: list[_Source] = [(FOLLOW_JOURNAL, {"matches": matches})]
    for primitive in primitives:
        if primitive.agent in CONTAINER_AGENTS:
            params = every_parameter(run.cib(), primitive.base_id)
            stack = {"engine": params.get("engine") or DOCKER, "project": params.get("project", "")}
            sources.append((FOLLOW_STACK, stack))

    entries: queue.Queue[tuple[str, JournalEntry]] = queue.Queue(maxsize=10_000)
    peers = FilePeers()
    nodes = [only_node] if only_node else [*peers.online, *peers.offline]

    for node in nodes:
        for source in sources:
            arguments = (node, source, since_s, entries)
            threading.Thread(target=_follow_node, args=arguments, daemon=True).start()

    while True:
        node, entry = entries.get()
        stamp = datetime.fromtimestamp(entry["time_s"]).astimezone().isoformat(timespec="seconds")
        for line in redact_lines(run, entry["message"]):
            run.print(f"{stamp} {node} {entry['source']}: {line}")
        sys.stdout.flush()  # a pipe would get the lines only in blocks


def _list_matches(run: Run, primitive: Primitive) -> Iterator[str]:
    id = primitive.base_id
    unit = unit_of_resource(primitive.agent, id)
    if primitive.agent in SCHEDULED_AGENTS:
        unit = command_unit(id)
    elif primitive.agent in DEPLOYMENT_AGENTS:
        unit = hook_unit_name(every_parameter(run.cib(), id).get("app", ""))

    if unit:
        yield from (f"_SYSTEMD_UNIT={unit}", f"UNIT={unit}")
    else:  # the tag under which OCF agents write to syslog
        yield f"SYSLOG_IDENTIFIER={primitive.agent[2]}({id})"


def _follow_node(
    node: str, source: _Source, since_s: float, entries: queue.Queue[tuple[str, JournalEntry]]
) -> NoReturn:
    action, subject = source
    cursor = ""
    while True:
        age_s = time.monotonic() - since_s
        request = {**subject, "after_cursor": cursor, "since_s": age_s}
        with suppress(PcsxError), FilePeers().request(node, action, request) as channel:
            while True:
                entry = channel.receive(JournalEntry)
                cursor = entry["cursor"]
                entries.put((node, entry))
        time.sleep(_RETRY_S)
