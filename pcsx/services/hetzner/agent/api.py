"""Sends requests to the Hetzner Cloud API, and classifies its errors.

The token is sent only over verified TLS or to this machine's loopback, and never follows a
redirect. Only requests that change nothing are repeated here. Before a change is repeated, its
caller must read the state again.
"""

import base64
import json
import re
import ssl
import time
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from ipaddress import ip_address
from typing import Final, NotRequired, TypedDict
from urllib.parse import SplitResult, unquote, urlsplit
from urllib.request import getproxies, proxy_bypass

from pcsx.services.hetzner.config import TOKEN_COMMAND
from pcsx.text.typed_json import decode

RESPONSE_TIMEOUT_S: Final = 10.0
RETRY_S: Final = 1.0
"""The rate limit allows one more request each second, so faster retries would gain nothing."""
_RESPONSE_BYTES_MAX: Final = 8 << 20
_MESSAGE_MAX: Final = 120

NOT_FOUND: Final = "not_found"
_BUSY_CODES: Final = ("locked", "conflict", "rate_limit_exceeded")
_TOKEN_FAULTS: Final = {
    "unauthorized": "Hetzner Cloud rejects the API token",
    "token_readonly": "the API token for Hetzner Cloud is read-only",
    "forbidden": "the API token for Hetzner Cloud lacks a permission",
}


class HetznerError(Exception):
    """A request has failed, and repeating it will not help. *code* is the API's own, if any."""

    def __init__(self, text: str, code: str = "") -> None:
        super().__init__(text)
        self.code = code


class TokenRejected(HetznerError):
    """The token is unknown or revoked, or may not make this request."""

    def __init__(self, fault: str, code: str = "") -> None:
        super().__init__(f"{fault}; replace it with {TOKEN_COMMAND}", code)
        self.fault = fault


class TransientError(HetznerError):
    """A later attempt may succeed."""


class ApiBusy(TransientError):
    """The request was not carried out, because of the rate limit or another action."""


class NoApiAnswer(TransientError):
    """There was no usable response, so the request may have been carried out."""


class ErrorDetails(TypedDict):
    code: str
    message: NotRequired[str]


class _ErrorReply(TypedDict):
    error: ErrorDetails


class HetznerApi:
    """One connection to the API at *url*. A query is repeated for up to *patience_s*."""

    def __init__(
        self, url: str, token: str, *, patience_s: float, timeout_s: float = RESPONSE_TIMEOUT_S
    ) -> None:
        # The library's own error for an invalid header would quote the token.
        if not re.fullmatch(r"[!-~]{1,512}", token):
            raise TokenRejected("the API token is empty, or has spaces or invalid characters")

        endpoint = _parse_url(url)
        self._connection = _create_connection(endpoint, timeout_s)
        self._base_path = endpoint.path.rstrip("/")
        self._token = token
        self._patience_s = patience_s

    def close(self) -> None:
        self._connection.close()

    def get[T](self, path: str, kind: type[T]) -> T:
        """Return the response to a query as a *kind*."""
        deadline = time.monotonic() + self._patience_s
        while True:
            try:
                return self.send("GET", path, None, kind)
            except TransientError:
                if time.monotonic() + RETRY_S > deadline:
                    raise
            time.sleep(RETRY_S)

    def send[T](self, method: str, path: str, body: object, kind: type[T]) -> T:
        """Send one request, and return its response as a *kind*."""
        status, data = self._exchange(method, path, body)
        try:
            reply = json.loads(data)
            if 200 <= status < 300:
                return decode(kind, reply)
            error = decode(_ErrorReply, reply)["error"]
        except ValueError, RecursionError:
            # This may be a proxy's page, whose status says nothing about the token or the server.
            text = f"the Hetzner Cloud API sent an unexpected response (status {status})"
            raise NoApiAnswer(text) from None
        raise self._classify(status, error)

    def describe(self, error: ErrorDetails) -> str:
        """Return the API's *error* as one short line, without the token."""
        text = f"{error.get('message', '')} ({error['code']})".replace(self._token, "********")
        return " ".join(text.split())[:_MESSAGE_MAX]

    def _classify(self, status: int, error: ErrorDetails) -> HetznerError:
        code = error["code"]
        if code in _TOKEN_FAULTS:
            return TokenRejected(_TOKEN_FAULTS[code], code)

        text = f"Hetzner Cloud reports {self.describe(error)}"
        if code in _BUSY_CODES:
            return ApiBusy(text, code)
        if status >= 500:
            return NoApiAnswer(text, code)
        return HetznerError(text, code)

    def _exchange(self, method: str, path: str, body: object) -> tuple[int, bytes]:
        headers = {"Authorization": f"Bearer {self._token}", "User-Agent": "pcsx"}
        data = None
        if body is not None:
            data = json.dumps(body).encode()
            headers["Content-Type"] = "application/json"

        was_open = self._connection.sock is not None
        try:
            self._connection.request(method, self._base_path + path, data, headers)
            response = self._connection.getresponse()
            content = response.read(_RESPONSE_BYTES_MAX)
        except ssl.SSLCertVerificationError as error:
            self.close()
            raise HetznerError(
                f"cannot verify the certificate of {self._connection.host} "
                f"({error.verify_message}); check the clock and the package ca-certificates"
            ) from None
        except (OSError, HTTPException, ValueError) as error:
            self.close()
            if was_open and method == "GET" and not isinstance(error, TimeoutError):
                return self._exchange(method, path, body)  # it had closed the idle connection
            reason = getattr(error, "strerror", None) or type(error).__name__
            raise NoApiAnswer(f"the Hetzner Cloud API does not respond ({reason})") from None

        if not response.isclosed():
            self.close()
        return response.status, content


def _parse_url(url: str) -> SplitResult:
    """Return the parts of *url*, if the token is safe on the way there."""
    try:
        endpoint = urlsplit(url)
        is_valid = bool(endpoint.hostname) and endpoint.port != 0
        if endpoint.scheme != "https":
            is_local = ip_address(endpoint.hostname or "").is_loopback
            is_valid = is_valid and endpoint.scheme == "http" and is_local
    except ValueError:
        is_valid = False

    if not is_valid or not re.fullmatch(r"[!-~]+", url):
        raise HetznerError("the URL of the Hetzner Cloud API must have the form https://HOST/v1")
    return endpoint


def _create_connection(endpoint: SplitResult, timeout_s: float) -> HTTPConnection:
    host = endpoint.hostname or ""
    if endpoint.scheme == "http":
        return HTTPConnection(host, endpoint.port or 80, timeout=timeout_s)

    port = endpoint.port or 443
    context = ssl.create_default_context()
    proxy_url = getproxies().get("https", "")
    if not proxy_url or proxy_bypass(host):
        return HTTPSConnection(host, port, timeout=timeout_s, context=context)

    # A server without a public address reaches the API only through a proxy or NAT.
    try:
        proxy = urlsplit(proxy_url if "://" in proxy_url else f"http://{proxy_url}")
        proxy_port = proxy.port or 80
    except ValueError:
        raise HetznerError("https_proxy is not a valid URL") from None

    headers = {}
    if proxy.username:
        login = unquote(f"{proxy.username}:{proxy.password or ''}").encode()
        headers["Proxy-Authorization"] = f"Basic {base64.b64encode(login).decode()}"

    connection = HTTPSConnection(
        proxy.hostname or "", proxy_port, timeout=timeout_s, context=context
    )
    connection.set_tunnel(host, port, headers)
    return connection
