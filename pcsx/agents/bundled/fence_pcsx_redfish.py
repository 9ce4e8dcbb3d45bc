"""Fence agent that controls a machine's power through its BMC over HTTPS (Redfish).

A BMC's certificate is rarely signed by an authority, so it is pinned by its fingerprint. Without a
fingerprint, a session is opened only with `ssl_insecure`. Every session is closed, even after an
error or SIGTERM, because a BMC allows only a few and keeps an abandoned one for half an hour.

The agent uses only the standard library, so it works with every Python that pcsx runs on.
"""

import base64
import hashlib
import json
import os
import re
import ssl
import sys
import time
from email.utils import mktime_tz, parsedate_tz
from http.client import HTTPException, HTTPMessage, HTTPSConnection
from urllib.parse import urlsplit
lazy from collections.abc import Mapping
lazy from typing import Any

sys.path.append(os.path.dirname(os.path.abspath(__file__)))
TYPE_CHECKING = False  # mypy knows the module beside this script only by its full name
if TYPE_CHECKING:
    from pcsx.agents.bundled.fence_protocol import (
        GOING_OFF,
        FenceAgent,
        FenceError,
        Unanswered,
        Unsettled,
        password_of,
        wait_at_most,
    )
else:
    from fence_protocol import (
        GOING_OFF,
        FenceAgent,
        FenceError,
        Unanswered,
        Unsettled,
        password_of,
        wait_at_most,
    )

TRUE = ("1", "true", "yes", "on")

ROOT = "/redfish/v1/"
SESSIONS = f"{ROOT}SessionService/Sessions"

STATES = {"on": "on", "poweringon": "on", "paused": "on", "poweringoff": GOING_OFF, "off": "off"}
"""Redfish's power states. Only *Off* proves that the machine runs nothing."""

RESPONSE_TIMEOUT_S = 60
"""The timeout for each response from the BMC."""
LOGOUT_TIMEOUT_S = 3
"""The timeout for logging out, which delays the result of the fencing."""
RESPONSE_BYTES_MAX = 4 << 20
REDIRECTS_MAX = 3
PAGES_MAX = 64
BUSY_RETRY_S = 10
"""How long one request is retried while the BMC reports that it is busy."""


class ErrorResponse(FenceError):
    """The BMC answered a request with the error *status*."""

    def __init__(self, text: str, status: int) -> None:
        super().__init__(text)
        self.status = status


class Connection:
    """Requests to one BMC. Nothing is sent before its certificate is checked against *pin*."""

    def __init__(self, host: str, port: int, pin: str) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        self._https = HTTPSConnection(
            host.strip("[]"), port, timeout=RESPONSE_TIMEOUT_S, context=context
        )
        self._pin = pin
        self.login: dict[str, str] = {}
        """The header that authenticates each request."""
        self.lost_responses = 0
        """How many requests may have reached the BMC without being answered."""

    def ask(self, method: str, path: str, body: object = None) -> tuple[Any, HTTPMessage]:
        """Send a request; return the response's JSON object and headers, or raise `FenceError`."""
        for _ in range(REDIRECTS_MAX + 1):
            status, headers, data = self._exchange_with_retry(method, _local_part(path), body)
            if status not in (301, 302, 307, 308):
                break
            path = headers.get("Location", "")  # only its path is used, so never another host
        try:
            answer = json.loads(data)
        except ValueError:
            answer = None
        answer = answer if isinstance(answer, dict) else {}
        if not 200 <= status < 300:
            text = f"status {status} for {path}: {_error_message(answer)}".removesuffix(": ")
            raise ErrorResponse(text, status)
        return answer, headers

    def _exchange_with_retry(
        self, method: str, path: str, body: object
    ) -> tuple[int, HTTPMessage, bytes]:
        """Send the request, and repeat it while the BMC reports that it is briefly busy."""
        deadline = time.monotonic() + BUSY_RETRY_S
        while True:
            status, headers, data = self._exchange(method, path, body)
            delay_s = _retry_delay_s(headers) if status in (429, 503) else None
            # If no session is free, basic authentication works at once, and waiting would delay the
            # fencing.
            if delay_s is None or not self.login:
                return status, headers, data
            delay_s = max(0.2, delay_s)
            if time.monotonic() + delay_s > deadline:
                return status, headers, data
            time.sleep(delay_s)

    def _exchange(self, method: str, path: str, body: object) -> tuple[int, HTTPMessage, bytes]:
        headers = {"Accept": "application/json", "OData-Version": "4.0", **self.login}
        data = None
        if body is not None:
            data = json.dumps(body).encode()
            headers["Content-Type"] = "application/json"

        was_open = self._https.sock is not None
        is_sent = False
        is_complete = False
        try:
            if not was_open:
                self._connect()
            is_sent = True
            self._https.request(method, path, data, headers)
            response = self._https.getresponse()
            answer = response.read(RESPONSE_BYTES_MAX)
            is_complete = response.isclosed()
            return response.status, response.headers, answer
        except (OSError, HTTPException, ValueError) as error:
            self.lost_responses += is_sent
            if not was_open or isinstance(error, TimeoutError):
                raise FenceError(str(error) or type(error).__name__) from None
        finally:
            if not is_complete:
                self._https.close()
        return self._exchange(method, path, body)  # the BMC had closed the idle connection

    def _connect(self) -> None:
        self._https.connect()
        assert isinstance(self._https.sock, ssl.SSLSocket)
        fingerprint = hashlib.sha256(
            self._https.sock.getpeercert(binary_form=True) or b""
        ).hexdigest()
        if self._pin and fingerprint != self._pin:
            raise FenceError(
                "the BMC presented a different certificate, with the SHA256 fingerprint "
                f"{fingerprint}"
            )


class Redfish:
    """One session with a machine's BMC."""

    def __init__(self, options: Mapping[str, str]) -> None:
        pin = options.get("fingerprint", "").replace(":", "").lower().removeprefix("sha256")
        if not pin and options.get("ssl_insecure", "").lower() not in TRUE:
            raise FenceError(
                "set the fingerprint parameter to the SHA256 fingerprint of the BMC's "
                "certificate, or set ssl_insecure=1"
            )
        port = options.get("ipport", "443")
        if not (port.isascii() and port.isdigit() and int(port) < 65536):
            raise FenceError(f"'{port}' is not a valid port")

        self._endpoint = options["ip"]
        self._session = ""
        self._bmc = Connection(options["ip"], int(port), pin)
        self._machine: Any = {}
        """The BMC's last description of the system."""

        try:
            self._root, _ = self._bmc.ask("GET", ROOT)
            self._account = options["username"], password_of(options)
            self._log_in()
            self._system = self._find_system(self._root, options.get("systems_uri", ""))
        except BaseException as error:
            self.close()
            if isinstance(error, FenceError):
                raise FenceError(f"{self._endpoint}: cannot log in: {error}") from None
            raise

    def _log_in(self) -> None:
        """Open a session. If the BMC does not grant one, send the password with each request."""
        root = self._root
        user, password = self._account
        self._bmc.login = {}
        self._session = ""

        pair = f"{user}:{password}".encode(errors="surrogateescape")
        login = {"Authorization": f"Basic {base64.b64encode(pair).decode()}"}
        if sessions := _json_get(root, "Links", "Sessions", "@odata.id") or (
            "SessionService" in root and SESSIONS
        ):
            try:
                session, headers = self._bmc.ask(
                    "POST", sessions, {"UserName": user, "Password": password}
                )
            except ErrorResponse:
                pass
            else:
                if token := headers.get("X-Auth-Token"):
                    login = {"X-Auth-Token": token}
                    self._session = headers.get("Location") or session.get("@odata.id", "")
        self._bmc.login = login

    def _ask(self, method: str, path: str, body: object = None) -> Any:
        """Send a request, and return the response's JSON object. Renew an expired session.

        A session can expire after only 30 s, and a preloaded agent may wait longer for its request.
        """
        try:
            return self._bmc.ask(method, path, body)[0]
        except ErrorResponse as error:
            # Without a session, the password was wrong, and repeating it could lock the account.
            if error.status != 401 or "X-Auth-Token" not in self._bmc.login:
                raise
        self._log_in()
        return self._bmc.ask(method, path, body)[0]

    def _find_system(self, root: Any, wanted: str) -> str:
        """Return the path of the system *wanted* (a path or its last part), or of the only one."""
        paths = self._list_systems(_json_get(root, "Systems", "@odata.id") or f"{ROOT}Systems")
        if wanted:
            tail = "/" + wanted.strip("/")
            matching = [path for path in paths if path.rstrip("/").endswith(tail)]
        else:  # a network card with its own processor is listed as a system too
            matching = [path for path in paths if "DPU" not in path or len(paths) == 1]
        if len(matching) != 1:
            raise FenceError(
                f"set systems_uri to one of the BMC's systems: {' '.join(paths) or 'none'}"
            )
        return matching[0]

    def _list_systems(self, page: str) -> list[str]:
        """Return the paths of all systems.

        All pages are read, because the first one may list only the wrong machine.
        """
        paths: list[str] = []
        for _ in range(PAGES_MAX):
            collection, _headers = self._bmc.ask("GET", page)
            paths += [
                str(_json_get(member, "@odata.id")) for member in collection.get("Members") or ()
            ]
            if not (page := str(collection.get("Members@odata.nextLink") or "")):
                return list(dict.fromkeys(paths))
        raise FenceError(f"the BMC's list of systems has more than {PAGES_MAX} pages")

    def close(self) -> None:
        """End the session; give up after `LOGOUT_TIMEOUT_S`."""
        if self._session:
            wait_at_most(LOGOUT_TIMEOUT_S, self._log_out)

    def _log_out(self) -> None:
        session = self._session
        self._session = ""
        try:
            self._bmc.ask("DELETE", session)
        except FenceError:  # the session will time out on the BMC
            return

    def plugs(self) -> list[tuple[str, str]]:
        """Check that the BMC answers, and return an empty list: it controls only one machine."""
        self.state("")
        return []

    def state(self, plug: str) -> str:
        """Return the power state of the machine, as its BMC reports it."""
        try:
            self._machine = self._ask("GET", self._system)
        except FenceError as failure:
            raise FenceError(f"{self._endpoint}: cannot read the power state: {failure}") from None
        if self._reported_state not in STATES:
            raise Unsettled(f"{self._endpoint}: the power state is '{self._reported_state}'")
        return STATES[self._reported_state]

    @property
    def _reported_state(self) -> str:
        return str(self._machine.get("PowerState")).strip().lower()

    def switch(self, plug: str, state: str) -> None:
        """Force the power to *state*. A machine that must be fenced cannot shut down gracefully."""
        if state == "on" and self._reported_state == "poweringoff":
            raise Unsettled(f"{self._endpoint}: the machine is still powering off")

        reset = _json_get(self._machine, "Actions", "#ComputerSystem.Reset")
        target = (
            _json_get(reset, "target") or f"{self._system.rstrip('/')}/Actions/ComputerSystem.Reset"
        )
        kind = "ForceOff"
        if state == "on":
            allowed = _json_get(reset, "ResetType@Redfish.AllowableValues") or ()
            kind = "ForceOn" if "ForceOn" in allowed and "On" not in allowed else "On"

        lost_before = self._bmc.lost_responses
        try:
            self._ask("POST", target, {"ResetType": kind})
        except FenceError as failure:
            text = f"{self._endpoint}: cannot power {state} the machine: {failure}"
            # If the connection broke after the BMC had accepted the request, the BMC refuses the
            # repetition, and may report the old power state for a few more seconds.
            is_denied = isinstance(failure, ErrorResponse) and failure.status in (401, 403)
            if self._bmc.lost_responses > lost_before and not is_denied:
                raise Unanswered(text) from None
            # A BMC may refuse requests while the power state is changing.
            is_transient = isinstance(failure, ErrorResponse) and self._reported_state.startswith(
                "powering"
            )
            raise (Unsettled if is_transient else FenceError)(text) from None


def _retry_delay_s(headers: HTTPMessage) -> float | None:
    """Return the delay in `Retry-After`, which is seconds or a date; None if there is none."""
    value = headers.get("Retry-After", "").strip()
    if re.fullmatch(r"[0-9]{1,4}", value):
        return int(value)
    if (retry_at := _parse_date(value)) is None:
        return None
    # The clock of a BMC is often wrong, so its date is compared with its own time.
    return retry_at - (_parse_date(headers.get("Date", "")) or time.time())


def _parse_date(text: str) -> float | None:
    try:
        fields = parsedate_tz(text)
        return None if fields is None else mktime_tz(fields)
    except ValueError, OverflowError:
        return None


def _local_part(url: str) -> str:
    """Return the path and query of *url*, without a host."""
    parts = urlsplit(url)
    return f"{parts.path}?{parts.query}" if parts.query else parts.path


def _json_get(value: Any, *keys: str) -> Any:
    """Return the member of nested JSON objects at *keys*, or None."""
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def _error_message(answer: Any) -> str:
    """Return the BMC's own message for an error."""
    details = _json_get(answer, "error", "@Message.ExtendedInfo")
    first = details[0] if isinstance(details, list) and details else None
    text = (
        _json_get(first, "Message")
        or _json_get(first, "MessageId")
        or _json_get(answer, "error", "message")
    )
    return str(text or "")[:200]


AGENT = FenceAgent(
    "fence_pcsx_redfish",
    "Fence agent for Redfish BMCs",
    "Controls a machine's power through its baseboard management controller (BMC), using Redfish "
    "over HTTPS. The BMC's certificate is pinned by its fingerprint. The machine is considered "
    "off only after the BMC has reported this twice. To reboot it, the agent powers it off, "
    "verifies that it is off, and then powers it on.",
    (
        ("ip", "string", None, "Address of the BMC", "ipaddr"),
        ("ipport", "integer", "443", "TCP port of the BMC", ""),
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
            "systems_uri",
            "string",
            "",
            "Path of the Redfish system, if the BMC manages more than one",
            "",
        ),
        ("fingerprint", "string", "", "SHA256 fingerprint of the BMC's certificate, in hex", ""),
        ("ssl_insecure", "boolean", "0", "Accept any certificate", ""),
    ),
    Redfish,
    plug_required=False,
    actions=("off", "on", "reboot", "status", "monitor"),
)

if __name__ == "__main__":
    AGENT.main()
