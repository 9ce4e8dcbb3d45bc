"""What the database agents need to adopt a running server, and to release it again.

During such a *handover*, the configuration has the constraint `RESOURCE-handover`, which allows a
primary on only one node. So the agent may leave a writable server behind when it is told to stop.
`pcsx recipe` calls these additional actions:

- `inspect` prints an `ExistingServer`, and changes nothing.
- `adopt-begin` notes how the server runs. Until `adopt-end`, a stop makes it run like that again.
- `release` turns the server into an ordinary one, and prints a `ReleasedServer`. `release-check`
  fails if it could not, and otherwise prints what it expects.
- `handover-verify` fails unless a server that was handed back accepts writes or replicates.
"""

import contextlib
import json
import os
import re
from collections.abc import Callable, Iterable
from typing import Final, Literal, TypedDict

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove
from pcsx.system.files import write_atomically
from pcsx.system.polling import poll

from .tools import call_tool

HANDOVER_ACTIONS: Final = (
    "inspect",
    "adopt-begin",
    "adopt-end",
    "release-check",
    "release",
    "handover-verify",
)
VERIFY_S: Final = 20
"""How long a server that was handed back gets to do its work. Replicas may have to reconnect."""
type HandoverPhase = Literal["", "adopting", "released"]


class ExistingServer(TypedDict):
    """What a node has before the recipe runs. The texts are for people, and have no secrets."""

    role: Literal["", "primary", "replica"]
    """Empty if there is nothing to adopt."""
    is_running: bool
    identity: str
    """It is the same on a primary and its replicas. An empty Redis has no role, but has an identity
    if it could be adopted."""
    has_unloaded_data: bool
    """Whether a stopped Redis has left files with data."""
    was_managed: bool
    """Whether that data is still a cluster's copy, which nobody has taken over by hand."""
    settings: dict[str, str]
    """The server parameters that the cluster must set."""
    changes: list[str]
    leftovers: list[str]
    errors: list[str]


class ReleasedServer(TypedDict):
    """How a server runs after its release."""

    unit: str
    """Its systemd unit; empty if it runs outside of any."""
    fault: str
    """Why it does not run under the unit that it has."""


def no_server() -> ExistingServer:
    return ExistingServer(
        role="",
        is_running=False,
        identity="",
        has_unloaded_data=False,
        was_managed=False,
        settings={},
        changes=[],
        leftovers=[],
        errors=[],
    )


def constraint_of(resource: str) -> str:
    """Return the id of the constraint that exists during a handover of the primitive."""
    return f"{resource}-handover"


def records_of(resource: str, names: Iterable[str]) -> list[str]:
    """Return those of the cluster properties *names* that describe the data of *resource*."""
    pattern = rf"{re.escape(resource)}(-record(-[a-z]+)?|-read-by|-data-status|_REPL_INFO)"
    return [name for name in names if re.fullmatch(pattern, name)]


def await_success(check: Callable[[], None], seconds: float) -> None:
    """Repeat *check* until it no longer raises `ActionFailed`, for up to *seconds*."""
    for _ in poll(seconds, 0.5):
        with contextlib.suppress(ActionFailed):
            return check()
    return check()


class HandoverMarker:
    """The file *path*, which holds the phase of this node's handover."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._resource = os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]

    def set(self, phase: HandoverPhase) -> None:
        write_atomically(self._path, json.dumps([self._resource, phase]))

    def clear(self) -> None:
        remove(self._path)

    def _read_stored_phase(self) -> HandoverPhase:
        try:
            resource, text = json.loads(read(self._path))
        except OSError, ValueError:
            return ""
        if resource != self._resource:
            return ""
        return "released" if text == "released" else "adopting"

    def refuse_kill(self) -> None:
        """Raise `ActionFailed` during a handover, in which a stop leaves the server running."""
        if self._read_stored_phase():
            raise ActionFailed("the server cannot be killed while it is being adopted or released")

    def read_phase(self) -> HandoverPhase:
        """Return the phase; none if the cluster manages the server as usual."""
        if not (phase := self._read_stored_phase()):
            return ""
        try:
            configuration = call_tool("cibadmin", "--query", "--scope=configuration")
        except ActionFailed:  # when in doubt, start no primary, and stop nobody else's server
            return "released" if phase == "released" else ""
        ids = re.findall(r'<(?:primitive|rsc_location)\b[^>]* id="([^"]+)"', configuration)
        # Another node may be promoted now, so a server that outlived its stop would be a second
        # primary. Somebody has removed the constraint, or has created the resource again.
        if self._resource in ids and constraint_of(self._resource) not in ids:
            with contextlib.suppress(OSError):
                self.clear()
            return ""
        return phase

    def forget_records(self) -> None:
        """Delete the cluster's records of the data, which would stand in a new adoption's way."""
        with contextlib.suppress(ActionFailed):  # the recipe then names the record
            properties = call_tool("cibadmin", "--query", "--scope=crm_config")
            for name in records_of(self._resource, re.findall(r' name="([^"]+)"', properties)):
                call_tool("crm_attribute", "--type=crm_config", f"--name={name}", "--delete")
