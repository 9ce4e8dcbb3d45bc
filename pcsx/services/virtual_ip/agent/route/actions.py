"""The actions of every agent that moves an address. It is running while its state file exists."""

import contextlib
import json
import os
import signal
import sys
import time
from collections.abc import Callable
from typing import Final

from pcsx.catalog.model import UNAVAILABLE, UNPROVABLE
from pcsx.common.health import AgentHealth
from pcsx.services.ocf import files
from pcsx.services.ocf.background import BackgroundJob
from pcsx.services.ocf.call import (
    FAILED,
    NOT_INSTALLED,
    NOT_RUNNING,
    OK,
    UNKNOWN_ACTION,
    ActionFailed,
    get_parameter,
    is_probe,
    print_exit_reason,
)
from pcsx.services.ocf.tools import publish_health
from pcsx.services.virtual_ip.agent.entitlement import ask_for_objection, is_known_to_lack_quorum
from pcsx.services.virtual_ip.agent.route.mover import (
    QUERY_LIMIT_S,
    RELEASE_LIMIT_S,
    Mover,
    MoverError,
    MoverRefused,
    Unprovable,
)
from pcsx.services.virtual_ip.agent.route.steering import RouteState, steer, time_limit
from pcsx.text.redact import secrets_in, without_values

START_WAIT_S: Final = 10
"""How long a start waits for the move. A slower one continues in the background."""
_READINESS_LEVEL: Final = "10"

type CreateMover = Callable[[], Mover]
"""Builds the mover from the parameters, without a request. Raises `ActionFailed` for bad ones."""


class RouteResource:
    """The resource that the environment describes. Each public method is an action."""

    def __init__(self, create_mover: CreateMover) -> None:
        self._create_mover = create_mover
        self._id = os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]
        self._directory = f"{os.environ.get('PCSX_RUN_DIR') or '/run/pcsx'}/agents"
        prefix = f"{self._directory}/route-{self._id}"
        self._state_path = f"{prefix}.state"
        self._no_quorum_path = f"{prefix}.no-quorum"
        """Exists if the cluster has started the resource without quorum."""
        self._worker = BackgroundJob(f"{prefix}.pid")

    def validate(self) -> int:
        """Check the parameters. In a readiness check, prove that this node could move it."""
        mover = self._create_mover()
        if os.environ.get("OCF_CHECK_LEVEL") != _READINESS_LEVEL:
            return OK

        try:
            with time_limit(QUERY_LIMIT_S):
                mover.prove()
        except MoverRefused as error:
            raise ActionFailed(f"cannot move {mover.address} ({error})", NOT_INSTALLED) from None
        except Unprovable as error:
            raise ActionFailed(str(error), UNPROVABLE) from None
        except MoverError as error:
            text = f"cannot check whether {mover.address} could be moved ({error})"
            raise ActionFailed(text, UNAVAILABLE) from None
        return OK

    def start(self) -> int:
        """Move the address here. If that fails, the monitor retries it, and the service stays."""
        self._worker.terminate()
        os.makedirs(self._directory, exist_ok=True)
        self._store(RouteState())
        files.remove(self._no_quorum_path)

        self._start_worker(is_start=True)
        timeout_s = int(get_parameter("CRM_meta_timeout", "20000")) / 1000
        self._worker.wait(min(START_WAIT_S, timeout_s / 2))
        if self._worker.is_running():
            self._publish(self._load().health)
        return OK

    def stop(self) -> int:
        """Stop steering. The address stays until another node takes it. A failure would fence."""
        self._worker.terminate()
        if os.path.exists(self._state_path):
            try:
                with time_limit(RELEASE_LIMIT_S):
                    self._create_mover().release()
            except Exception as error:
                print(_hide_secrets(f"ignoring a failed cleanup: {error}"), file=sys.stderr)

        files.remove(self._state_path)
        self._publish(AgentHealth())
        return OK

    def monitor(self) -> int:
        """Begin the next attempt if one is due, without waiting for it."""
        if not os.path.exists(self._state_path):
            return NOT_RUNNING

        # A probe may have found a stray copy, which must not attract the clients.
        if is_probe() or get_parameter("CRM_meta_role") == "Stopped" or self._worker.is_running():
            self._publish(self._load().health)
        else:
            self._start_worker(is_start=False)
        return OK

    def _start_worker(self, *, is_start: bool) -> None:
        """Begin an attempt in the background, so that no operation has to wait for the API."""

        def work() -> None:
            # An orderly exit also kills the command that it is waiting for.
            signal.signal(signal.SIGTERM, lambda _number, _frame: sys.exit())
            self._attempt(is_start=is_start)

        if not self._worker.start(work):
            raise ActionFailed(f"cannot start a background process; {self._directory} may be full")

    def _attempt(self, *, is_start: bool) -> None:
        """Query or move the address, and report the outcome. This runs in the worker."""
        state = self._load()
        try:
            mover = self._create_mover()
            if state.is_due(mover.look_interval_s, time.monotonic(), mover.settings_digest):
                # A start is the cluster's own decision that the address belongs here.
                find_objection = self._note_quorum if is_start else self._find_objection
                state = steer(mover, state, find_objection, self._report)
        except Exception as error:  # a bad parameter or a bug must not leave the last good report
            state = state._replace(
                text=str(error) or type(error).__name__,
                severity="critical",
                failures=state.failures + 1,
                attempted_s=time.monotonic(),
            )
        self._report(state)

    def _note_quorum(self) -> str:
        """Record whether this start is one without quorum. It has no objection."""
        with contextlib.suppress(OSError):
            if is_known_to_lack_quorum():
                files.write(self._no_quorum_path, "")
        return ""

    def _find_objection(self) -> str:
        # A node that has taken over without quorum may finish its move, but never fights for it.
        is_finishing = os.path.exists(self._no_quorum_path) and not self._load().has_arrived
        node = get_parameter("CRM_meta_on_node")
        return ask_for_objection(self._id, node, needs_quorum=not is_finishing)

    def _report(self, state: RouteState) -> None:
        state = state._replace(text=_hide_secrets(state.text))
        with contextlib.suppress(OSError):  # with a full disk, the report matters all the more
            self._store(state)
        self._publish(state.health)

    def _publish(self, health: AgentHealth) -> None:
        with contextlib.suppress(ActionFailed, OSError):  # each monitor publishes it again
            publish_health(self._id, health)

    def _store(self, state: RouteState) -> None:
        files.write(self._state_path, json.dumps(state._asdict()))

    def _load(self) -> RouteState:
        try:
            return RouteState(**json.loads(files.read(self._state_path)))
        except ValueError, TypeError:  # another release has written it
            return RouteState()


def _hide_secrets(text: str) -> str:
    """Return *text* without secrets. Unlike an agent's output, its health is not filtered."""
    secrets = [
        secret
        for name, value in os.environ.items()
        if not name.startswith("OCF_RESKEY_CRM_meta_")
        for secret in secrets_in(name.removeprefix("OCF_RESKEY_"), value)
    ]
    return without_values(text.encode(errors="replace"), secrets).decode(errors="replace")


def run_action(action: str, create_mover: CreateMover, metadata_path: str) -> int:
    """Run *action* of the agent that *metadata_path* describes, and return its exit status."""
    if action == "meta-data":
        print(files.read(metadata_path), end="")
        return OK

    route = RouteResource(create_mover)
    actions = {
        "start": route.start,
        "stop": route.stop,
        "monitor": route.monitor,
        "validate-all": route.validate,
    }

    try:
        if action not in actions:
            raise ActionFailed(f"no such action: '{action}'", UNKNOWN_ACTION)
        return actions[action]()
    except ActionFailed as failure:
        print_exit_reason(_hide_secrets(str(failure)))
        return failure.code
    except OSError as error:
        print_exit_reason(f"the action {action} has failed: {error.strerror}")
        return FAILED
