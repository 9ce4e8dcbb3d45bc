"""The movers of `ocf:pcsx:move-address`: a command of the user's, and any OCF agent."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from pcsx.catalog.tables import ADDRESS_PARAMETERS
from pcsx.services.ocf.call import (
    NOT_CONFIGURED,
    NOT_RUNNING,
    OK,
    UNKNOWN_ACTION,
    ActionFailed,
    get_parameter,
)
from pcsx.services.virtual_ip.agent.route.mover import (
    MOVE_LIMIT_S,
    QUERY_LIMIT_S,
    RELEASE_LIMIT_S,
    AddressLocation,
    Mover,
    MoverRefused,
    MoverUnavailable,
    Unprovable,
)
from pcsx.services.virtual_ip.config import ViaAgent, parse_via
from pcsx.system.memory_file import memory_file

_NO: Final = 1
"""The exit status with which a command answers no. Any other failure is no answer."""
_CANNOT_EXECUTE: Final = (126, 127)
_OUTPUT_MAX: Final = 1 << 14
_LINE_MAX: Final = 200
_EXIT_REASON: Final = "ocf-exit-reason:"
_PARAMETER: Final = "OCF_RESKEY_"


class _Result(NamedTuple):
    status: int
    line: str
    """The exit reason, or else the last line of the output."""

    @property
    def reason(self) -> str:
        return self.line or f"exit status {self.status}"


def _run(argv: Sequence[str], environment: Mapping[str, str]) -> _Result:
    """Run a program. An interruption, as by a time limit, kills it with its children."""
    # With a pipe, a server that the program leaves running would block this or get SIGPIPE.
    with open(memory_file("output"), "w+b") as output:
        try:
            process = subprocess.Popen(
                argv,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
            )
        except OSError as error:
            raise MoverRefused(f"cannot run {argv[0]}, {error.strerror}") from None

        try:
            status = process.wait()
        except BaseException:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            raise

        output.seek(max(output.seek(0, os.SEEK_END) - _OUTPUT_MAX, 0))
        lines = output.read().decode(errors="replace").strip().splitlines()

    reasons = [line.removeprefix(_EXIT_REASON) for line in lines if line.startswith(_EXIT_REASON)]
    line = (reasons or lines or [""])[-1].strip()
    # A cut could leave half of a secret, which would no longer be recognised.
    return _Result(status, line if len(line) <= _LINE_MAX else line[:_LINE_MAX].rpartition(" ")[0])


def _inherited_environment() -> dict[str, str]:
    """Return this agent's environment without its own parameters, and with the token."""
    environment = {
        name: value
        for name, value in os.environ.items()
        if name not in (f"{_PARAMETER}{own}" for own in ("via", "ip", "token"))
    }
    environment.pop("OCF_CHECK_LEVEL", None)
    return environment | {"PCSX_IP": get_parameter("ip"), "PCSX_TOKEN": get_parameter("token")}


class CommandMover(Mover):
    """Runs *argv* with `status`, `move` or `check` as its last argument."""

    def __init__(self, argv: Sequence[str]) -> None:
        self._argv = argv
        self.address = get_parameter("ip") or "the address"

    def locate(self) -> AddressLocation:
        result = self._call("status")
        if result.status not in (OK, _NO):
            raise MoverUnavailable(result.reason)
        return AddressLocation(is_here=result.status == OK, holder=result.line)

    def move(self) -> None:
        self._require("move")

    def prove(self) -> None:
        self._require("check")

    def _require(self, action: str) -> None:
        result = self._call(action)
        if result.status == _NO:
            raise MoverRefused(result.reason)
        if result.status != OK:
            raise MoverUnavailable(result.reason)

    def _call(self, action: str) -> _Result:
        result = _run([*self._argv, action], _inherited_environment())
        if result.status in _CANNOT_EXECUTE:
            raise MoverRefused(result.reason)
        return result


class AgentMover(Mover):
    """Calls an OCF agent, whose results then cannot stop the service or fence the node."""

    def __init__(self, agent: ViaAgent) -> None:
        self._agent = agent
        self.address = get_parameter("ip") or "the address"

    def locate(self) -> AddressLocation:
        result = self._call("monitor", QUERY_LIMIT_S)
        # Some agents report "not running" when their API is down, and others report an error when
        # the address is elsewhere. A start is harmless in both cases, and its failure is reported.
        if result.status == OK:
            return AddressLocation(is_here=True)
        if result.status == NOT_RUNNING:
            return AddressLocation(is_here=False)
        return AddressLocation(is_here=False, holder=f"an unknown place ({result.reason})")

    def move(self) -> None:
        if (result := self._call("start", MOVE_LIMIT_S)).status != OK:
            raise MoverUnavailable(result.reason)

    def prove(self) -> None:
        result = self._call("validate-all", QUERY_LIMIT_S)
        if result.status not in (OK, UNKNOWN_ACTION):
            raise MoverRefused(result.reason)
        raise Unprovable(f"{self._agent.type} cannot prove its credentials without a move")

    def release(self) -> None:
        if (result := self._call("stop", RELEASE_LIMIT_S)).status != OK:
            raise MoverUnavailable(result.reason)

    def _call(self, action: str, limit_s: int) -> _Result:
        agent = self._agent
        parameters = dict(agent.parameters)
        if get_parameter("ip") and (name := ADDRESS_PARAMETERS.get(agent.type)):
            parameters.setdefault(name, get_parameter("ip"))

        # Agents look less closely in a probe, which they recognise by an interval of 0.
        parameters |= {
            "CRM_meta_name": action,
            "CRM_meta_interval": "10000" if action == "monitor" else "0",
            "CRM_meta_timeout": str(limit_s * 1000),
        }
        environment = _inherited_environment()
        environment |= {f"{_PARAMETER}{name}": value for name, value in parameters.items()}
        environment |= {"OCF_RESOURCE_PROVIDER": agent.provider, "OCF_RESOURCE_TYPE": agent.type}

        root = os.environ.get("OCF_ROOT", "/usr/lib/ocf")
        return _run([f"{root}/resource.d/{agent.provider}/{agent.type}", action], environment)


def create_mover() -> Mover:
    """Return the mover that the parameter `via` describes."""
    try:
        via = parse_via(get_parameter("via"))
    except ValueError as error:
        raise ActionFailed(str(error), NOT_CONFIGURED) from None
    return AgentMover(via) if isinstance(via, ViaAgent) else CommandMover(via.argv)
