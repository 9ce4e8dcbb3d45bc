"""Fence agent that switches a machine through its BMC over HTTPS (Redfish).

A BMC's certificate is rarely signed by an authority, so it is identified by its fingerprint.
Without a fingerprint, a session is opened only with `ssl_insecure`. Each session is ended, even
after an error or SIGTERM: a BMC allows only a few, and keeps an abandoned one for half an hour.
"""

from __future__ import annotations

import hashlib
import os
import sys

sys.path.append(os.path.dirname(os.path.abspath(__file__)))
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from pcsx.agents.bundled.fence_protocol import FenceAgent, Trouble, wait_at_most
else:
    from fence_protocol import FenceAgent, Trouble, wait_at_most

TRUE = ("1", "true", "yes", "on")


LOGOUT_S = 3
"""Longest time to end the sessions, in seconds: it delays the result of the fencing."""


class Sessions:
    """The sessions that pyghmi opens through its *connection* class and never ends."""

    def __init__(self, connection: Any) -> None:
        self._open: list[tuple[Any, str, str]] = []
        answer = connection.getresponse

        def getresponse(http: Any, *given: Any, **named: Any) -> Any:
            response = answer(http, *given, **named)
            token, place = response.getheader("X-Auth-Token"), response.getheader("Location")
            if token and place and "/Sessions/" in place:
                self._open.append((http, place, token))
            return response

        connection.getresponse = getresponse

    def close(self) -> None:
        """End all sessions; give up after `LOGOUT_S`."""
        if self._open:
            wait_at_most(LOGOUT_S, self._log_out)

    def _log_out(self) -> None:
        from urllib.parse import urlsplit

        while self._open:
            http, place, token = self._open.pop()
            try:
                fresh = http.dupe()
                headers = {"X-Auth-Token": token, "Accept": "application/json"}
                fresh.request("DELETE", urlsplit(place).path, headers=headers)
                fresh.getresponse().read()
            except Exception:  # end the next session, whatever the library raises
                continue


class Redfish:
    """One session with a machine's BMC."""

    def __init__(self, options: Mapping[str, str]) -> None:
        pin = options.get("fingerprint", "").replace(":", "").lower().removeprefix("sha256")
        self._pin = pin
        self._seen = ""
        if not pin and options.get("ssl_insecure", "").lower() not in TRUE:
            raise Trouble("set fingerprint to that of the BMC's certificate, or set ssl_insecure=1")
        # Otherwise pyghmi reads all certificate authorities of the machine for each connection,
        # which takes 50 ms of CPU six times in a session. `_verify` accepts only the pinned
        # certificate anyway.
        os.environ["SSL_CERT_FILE"] = os.environ["SSL_CERT_DIR"] = os.devnull
        from http.client import HTTPException

        from pyghmi.exceptions import PyghmiException, UnrecognizedCertificate  # takes 0.2 s
        from pyghmi.redfish.command import Command
        from pyghmi.util.webclient import SecureHTTPConnection

        self._failures = (
            PyghmiException, UnrecognizedCertificate, HTTPException, OSError, TypeError,
            ValueError, KeyError,
        )  # fmt: skip
        self._where = options["ip"]
        self._sessions = Sessions(SecureHTTPConnection)
        wanted: dict[str, Any] = {}
        if options.get("systems_uri"):
            wanted["sysurl"] = options["systems_uri"]
        port = options.get("ipport", "443")
        if not port.isdigit():
            raise Trouble(f"'{port}' is not a port")
        if port != "443":
            wanted["port"] = int(port)
        try:
            self._command: Any = Command(
                options["ip"], options["username"], _password(options), self._verify, **wanted
            )
        except self._failures as error:
            self.close()
            raise self._trouble("cannot log in", error) from None
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """End the session."""
        self._sessions.close()

    def _verify(self, certificate: bytes) -> bool:
        self._seen = hashlib.sha256(certificate).hexdigest()
        return not self._pin or self._seen == self._pin

    def _trouble(self, what: str, error: Exception) -> Trouble:
        if self._pin and self._seen and self._seen != self._pin:
            return Trouble(
                f"{self._where}: the BMC has another certificate, with SHA256 {self._seen}"
            )
        return Trouble(f"{self._where}: {what}: {str(error) or type(error).__name__}")

    def plugs(self) -> list[tuple[str, str]]:
        """Return an empty list, because a BMC has one machine, after checking that it answers."""
        self.state("")
        return []

    def state(self, plug: str) -> str:
        """Return the power state of the machine, as its BMC reports it."""
        try:
            state = str(self._command.get_power()["powerstate"]).lower()
        except self._failures as error:
            raise self._trouble("no power state", error) from None
        if state not in ("on", "off"):
            raise Trouble(f"{self._where}: the power state is '{state}'")
        return state

    def switch(self, plug: str, state: str) -> None:
        """Request *state* by force: a machine that must be fenced cannot shut down by itself."""
        try:
            self._command.set_power(state, wait=False)
        except self._failures as error:
            raise self._trouble(f"cannot switch it {state}", error) from None


def _password(options: Mapping[str, str]) -> str:
    path = options.get("password_file", "")
    if not path:
        return options.get("password", "")
    try:
        with open(path) as file:
            return file.read().rstrip("\n")
    except OSError as error:
        raise Trouble(f"cannot read {path}: {error.strerror}") from None


AGENT = FenceAgent(
    "fence_pcsx_redfish",
    "Power by a machine's BMC over Redfish",
    "Switches a machine by its baseboard management controller over HTTPS, by Redfish. The "
    "controller's certificate is pinned by its fingerprint. The machine counts as off only "
    "after the controller has reported that twice. A reboot switches it off, verifies that, and "
    "switches it on.",
    (
        ("ip", "string", None, "Address of the BMC", "ipaddr"),
        ("ipport", "integer", "443", "TCP port of the BMC", ""),
        ("username", "string", None, "Name to log in with", "login"),
        ("password", "string", "", "Password to log in with", "passwd"),
        ("password_file", "string", "", "A file that holds the password, on each node", ""),
        ("systems_uri", "string", "", "Path of the system, where the BMC has several", ""),
        ("fingerprint", "string", "", "SHA256 of the BMC's certificate, in hex", ""),
        ("ssl_insecure", "boolean", "0", "Accept any certificate", ""),
    ),
    Redfish,
    plug_required=False,
    libraries=("pyghmi.redfish.command",),
    actions=("off", "on", "reboot", "status", "monitor"),
)

if __name__ == "__main__":
    AGENT.main()
