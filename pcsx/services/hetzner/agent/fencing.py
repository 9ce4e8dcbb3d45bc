"""The fence agent for Hetzner Cloud. A plug is the ID of a server.

Only the status `off` counts as off. A server that the API does not know may belong to another
project, and one that is `unknown`, `stopping` or `migrating` may still be running.
"""

import re
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Final

from pcsx.agents.bundled.fence_protocol import (
    GOING_OFF,
    FenceAgent,
    FenceError,
    Unanswered,
    Unsettled,
    parse_seconds,
)
from pcsx.services.hetzner.agent.api import (
    ApiBusy,
    HetznerApi,
    HetznerError,
    NoApiAnswer,
    TransientError,
)
from pcsx.services.hetzner.agent.identity import get_own_server
from pcsx.services.hetzner.agent.project import HetznerProject, poll_interval_s
from pcsx.services.hetzner.config import ENABLE_COMMAND, FENCE_AGENT, TOKEN, URL

PATIENCE_S: Final = 5.0
"""How long a query is repeated. The next fencing level, or the watchdog, waits for that."""

_STATES: Final = {
    "off": "off",
    "stopping": GOING_OFF,
    "deleting": GOING_OFF,
    "running": "on",
    "starting": "on",
    "initializing": "on",
    "migrating": "on",
    "rebuilding": "on",
}
_POWER_OFF_COMMAND: Final = "stop_server"


@contextmanager
def _as_fence_error() -> Iterator[None]:
    try:
        yield
    except HetznerError as error:
        raise FenceError(str(error)) from None


def _parse_server_id(plug: str) -> int:
    if not re.fullmatch(r"[0-9]{1,18}", plug):
        raise FenceError(f"no server ID is recorded for {plug}; run {ENABLE_COMMAND}")
    return int(plug)


class HetznerPower:
    """The fence device for a project's servers."""

    def __init__(self, options: Mapping[str, str]) -> None:
        self._is_status_query = options.get("action", "").lower() == "status"
        self._timeout_s = parse_seconds(options, "power_timeout")
        self._own_id = _parse_server_id(options["own_plug"]) if options.get("own_plug") else None
        self._waiting_since: float | None = None
        self._wanted_state = ""
        self._last_state = ""

        with _as_fence_error():
            api = HetznerApi(options[URL], options[TOKEN], patience_s=PATIENCE_S)
            self._project = HetznerProject(api)
            if self._own_id is not None:
                get_own_server(self._project, self._own_id)

    def close(self) -> None:
        self._project.close()

    def plugs(self) -> list[tuple[str, str]]:
        """Check that the API accepts the token. The host map says which servers are nodes."""
        with _as_fence_error():
            self._project.check_token()
        return []

    def state(self, plug: str) -> str:
        """Return the power state of the server *plug*."""
        server_id = _parse_server_id(plug)
        self._pace()

        self._last_state = ""
        with _as_fence_error():
            status = self._project.get_server(server_id)["status"]
            # A read-only token passes every query, and would be found out only by a fencing.
            if self._is_status_query and status == "running":
                with suppress(TransientError):
                    self._project.check_write_access(self._own_id or server_id)

        if status not in _STATES:
            raise Unsettled(f"Hetzner Cloud reports the status of server {plug} as {status!r}")
        self._last_state = _STATES[status]
        return self._last_state

    def switch(self, plug: str, state: str) -> None:
        """Cut or restore the power, and wait for the end of that action."""
        server_id = _parse_server_id(plug)
        if state != self._wanted_state:
            self._wanted_state = state
            self._waiting_since = time.monotonic()
        if state == "off":
            self._check_own_power(server_id)

        try:
            action = self._project.start_action(f"/servers/{server_id}/actions/power{state}")
            self._project.await_action(action, self._timeout_s)
        except ApiBusy as error:
            raise Unsettled(str(error)) from None
        except NoApiAnswer as error:
            raise Unanswered(str(error)) from None
        except HetznerError as error:
            raise FenceError(str(error)) from None

        self._waiting_since = time.monotonic()  # the result is verified without a pause

    def _check_own_power(self, target_id: int) -> None:
        """Refuse to fence another server while this one is being powered off.

        A power-off can take longer than a node's turn in the fence race. Without this check, the
        loser would send its own request meanwhile, and both nodes would lose power.
        """
        if self._own_id is None or self._own_id == target_id:
            return
        with _as_fence_error():
            actions = self._project.list_running_actions(self._own_id)
        if any(action["command"] == _POWER_OFF_COMMAND for action in actions):
            raise FenceError("this node is being powered off itself, so it fences no other node")

    def _pace(self) -> None:
        """Slow down the protocol's polling, which at five requests a second would be throttled."""
        if self._waiting_since is None or self._last_state == self._wanted_state:
            return
        waited_s = time.monotonic() - self._waiting_since
        if waited_s > 1:
            time.sleep(poll_interval_s(waited_s))


AGENT: Final = FenceAgent(
    FENCE_AGENT,
    "Fence agent for Hetzner Cloud (experimental)",
    f"Controls the power of servers through the Hetzner Cloud API. {ENABLE_COMMAND} creates the "
    "device, and records the ID of each node's server in pcmk_host_map. A server is considered off "
    "only after the API has reported this twice.",
    (
        (URL, "string", None, "URL of the API, including /v1", ""),
        (TOKEN, "string", None, "API token with read and write permission", ""),
        ("power_timeout", "integer", "50", "Seconds to wait for the power state to change", ""),
        ("own_plug", "string", "", "ID of the calling node's server, which the cluster sets", ""),
    ),
    HetznerPower,
    plug_required=True,
    actions=("off", "on", "reboot", "status", "monitor"),
)
