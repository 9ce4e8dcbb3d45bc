"""Fence agent that controls a machine's power through its BMC over IPMI 2.0 (RMCP+).

Each action runs in its own process with one session, because pyghmi keeps sessions in global
variables, cannot open another after one has ended, and cannot be interrupted. The caller enforces
the timeout.
"""

import os
import sys
lazy from collections.abc import Mapping
lazy from typing import Any

lazy from pyghmi.exceptions import PyghmiException
lazy from pyghmi.ipmi.command import Command

sys.path.append(os.path.dirname(os.path.abspath(__file__)))
TYPE_CHECKING = False  # mypy knows the module beside this script only by its full name
if TYPE_CHECKING:
    from pcsx.agents.bundled.fence_protocol import FenceAgent, FenceError, password_of, wait_at_most
else:
    from fence_protocol import FenceAgent, FenceError, password_of, wait_at_most

LEVELS = {"user": 2, "operator": 3, "administrator": 4, "admin": 4}
PASSWORD_BYTES = 16
LOGOUT_S = 0.1
"""The timeout for logging out. It is short, because the BMC's reply is not needed."""


class Bmc:
    """One session with a machine's BMC."""

    def __init__(self, options: Mapping[str, str]) -> None:
        level = options.get("privlvl", "administrator").lower()
        if level not in LEVELS:
            raise FenceError(f"privlvl must be one of {', '.join(LEVELS)}, not '{level}'")
        port = options.get("ipport", "623")
        if not port.isdigit():
            raise FenceError(f"'{port}' is not a valid port")

        self._expected_errors = (PyghmiException, OSError, TypeError, ValueError, KeyError)
        self._endpoint = f"{options['ip']} port {port}"
        privilege = {"privlevel": LEVELS[level]} if LEVELS[level] != 4 else {}
        # The password is an HMAC key, and a FIPS provider refuses short ones. HMAC and IPMI 1.5
        # both pad it with zeros, so doing that here changes no byte on the wire.
        password = password_of(options).encode().ljust(PASSWORD_BYTES, b"\0").decode()
        try:
            self._command: Any = Command(
                bmc=options["ip"],
                userid=options["username"],
                password=password,
                port=int(port),
                **privilege,
            )
        except self._expected_errors as error:
            raise self._wrap_error("cannot log in", error) from None

    def close(self) -> None:
        """Log out. A BMC has few sessions, and keeps an abandoned one for a minute."""
        wait_at_most(LOGOUT_S, self._log_out)

    def _log_out(self) -> None:
        try:
            self._command.ipmi_session.logout()
        except self._expected_errors:
            return

    def _wrap_error(self, what: str, error: Exception) -> FenceError:
        text = str(error)
        return FenceError(
            f"{self._endpoint}: {what}: {text if text not in ('', 'None') else 'no response'}"
        )

    def plugs(self) -> list[tuple[str, str]]:
        """Check that the BMC answers, and return an empty list: it controls only one machine."""
        self.state("")
        return []

    def state(self, plug: str) -> str:
        """Return the power state of the machine, as its BMC reports it."""
        try:
            state = str(self._command.get_power()["powerstate"])
        except self._expected_errors as error:
            raise self._wrap_error("cannot read the power state", error) from None
        if state not in ("on", "off"):
            raise FenceError(f"{self._endpoint}: the power state is '{state}'")
        return state

    def switch(self, plug: str, state: str) -> None:
        """Request *state*. `reset` is never used, because its success could not be verified."""
        try:
            answer = self._command.set_power(state, wait=False)
        except self._expected_errors as error:
            raise self._wrap_error(f"cannot power {state} the machine", error) from None
        if isinstance(answer, dict) and answer.get("error"):
            raise FenceError(
                f"{self._endpoint}: cannot power {state} the machine: {answer['error']}"
            )


AGENT = FenceAgent(
    "fence_pcsx_ipmi",
    "Fence agent for IPMI BMCs",
    "Controls a machine's power through its baseboard management controller (BMC), using IPMI 2.0 "
    "with encryption. The machine is considered off only after the BMC has reported this twice. "
    "To reboot it, the agent powers it off, verifies that it is off, and then powers it on.",
    (
        ("ip", "string", None, "Address of the BMC", "ipaddr"),
        ("ipport", "integer", "623", "UDP port of the BMC", ""),
        ("username", "string", None, "BMC user name", "login"),
        ("password", "string", "", "BMC password", "passwd"),
        (
            "password_file",
            "string",
            "",
            "Path of a file that contains the password (the file must exist on each node)",
            "",
        ),
        (
            "privlvl",
            "string",
            "administrator",
            "Privilege level: user, operator or administrator",
            "",
        ),
    ),
    Bmc,
    plug_required=False,
    libraries=("pyghmi.ipmi.command",),
    actions=("off", "on", "reboot", "status", "monitor"),
)

if __name__ == "__main__":
    AGENT.main()
