"""The HTTP server of `pcsx metrics --listen`: Prometheus metrics and load balancer checks."""

import contextlib
import ipaddress
import socket
import sys
import threading
from collections.abc import Callable, Sequence
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Final
from urllib.parse import unquote

from pcsx.client import Client, socket_path
from pcsx.errors import Failed, PcsxError, Usage
from pcsx.shell.monitor.local_services import LocalServices
from pcsx.shell.web.incidents import IncidentJson, incidents_in, incidents_json
from pcsx.shell.web.overview import overview_of
from pcsx.shell.web.records import ClusterRecords, with_new_events
from pcsx.shell.web.watcher import fetch_state

PORT: Final = 9664
CHECKS_PORT: Final = 9665
CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"
REQUEST_S: Final = 10
"""Longest time that a client may take to send its request, in seconds."""

type Failovers = Sequence[IncidentJson]


def place_of(listen: str, option: str = "listen", default_port: int = PORT) -> tuple[str, int]:
    """Return the address and port in *listen* (`IP`, `IP:PORT` or `[IP]:PORT`)."""
    host = listen
    port = str(default_port)
    if listen.count(":") == 1 or listen.startswith("["):
        host, _, rest = listen.removeprefix("[").rpartition(":" if "]" not in listen else "]")
        port = rest.removeprefix(":") or port
    try:
        address = str(ipaddress.ip_address(host))
    except ValueError:
        raise Usage(f"--{option}={listen}: '{host}' is not an IP address") from None
    if not (port.isascii() and port.isdigit() and 0 <= int(port) < 65536):
        raise Usage(f"--{option}={listen}: '{port}' is not a valid port number")
    return address, int(port)


def serve(
    listen: str, read: Callable[[Failovers], str], report: Callable[[str], None], checks: str = ""
) -> None:
    """Serve the text that *read* returns at *listen*, until the program is interrupted.

    The address *checks* gets only the checks for load balancers. Either may be empty.
    """
    records = ClusterRecords()
    lock = threading.Lock()
    failovers: Failovers = []

    def text() -> str:
        nonlocal records, failovers
        with lock:  # `read` is not thread-safe, either
            with (
                contextlib.suppress(PcsxError),
                Client(socket_path(), timeout_s=REQUEST_S, only_asks=True) as client,
            ):
                if (newer := with_new_events(client, records)) is not records:
                    overview = overview_of(fetch_state(client))
                    failovers = incidents_json(incidents_in(newer.events), overview)
                    records = newer
            return read(failovers)

    with contextlib.ExitStack() as stack:
        servers = []
        if listen:
            servers.append(stack.enter_context(_open_server(listen, place_of(listen), text)))
        if checks:
            place = place_of(checks, "checks", CHECKS_PORT)
            servers.append(stack.enter_context(_open_server(checks, place, None)))

        for server in servers:
            report(server.url)
        sys.stdout.flush()

        for server in servers[1:]:
            threading.Thread(target=server.serve_forever, daemon=True).start()
        with contextlib.suppress(KeyboardInterrupt):
            servers[0].serve_forever()


def _open_server(name: str, place: tuple[str, int], text: Callable[[], str] | None) -> _Server:
    try:
        return _Server(place, text)
    except OSError as error:
        raise Failed(f"cannot listen on {name}: {error.strerror}") from error


class _Server(ThreadingHTTPServer):
    """Answers each request with the current metrics, or with whether a resource runs here.

    Without *text*, it has no metrics.
    """

    daemon_threads = True

    def __init__(self, place: tuple[str, int], text: Callable[[], str] | None) -> None:
        self.address_family = socket.AF_INET6 if ":" in place[0] else socket.AF_INET
        self.text = text
        self.local_services = LocalServices(socket_path())
        super().__init__(place, _Request)

        host = f"[{place[0]}]" if ":" in place[0] else place[0]
        self.url = f"http://{host}:{self.server_address[1]}/{'metrics' if text else 'runs/ID'}"


class _Request(BaseHTTPRequestHandler):
    server: _Server
    timeout = REQUEST_S

    def do_GET(self) -> None:
        """Answer one request."""
        path = self.path.partition("?")[0]
        question, _, id = path.removeprefix("/").partition("/")
        if question in ("runs", "promoted", "replica") and id:
            name = unquote(id.removesuffix("/"))
            is_serving, text = self.server.local_services.answer(
                name, promoted=question == "promoted", readable=question == "replica"
            )
            self._send(
                200 if is_serving else 503, "text/plain; charset=utf-8", f"{text}\n".encode()
            )
            return

        if path not in ("/", "/metrics") or self.server.text is None:
            self.send_error(404)
            return
        try:
            body = self.server.text().encode()
        except PcsxError as error:
            self.send_error(503, str(error).splitlines()[0])
            return
        self._send(200, CONTENT_TYPE, body)

    do_HEAD = do_OPTIONS = do_GET  # HAProxy asks with OPTIONS

    def _send(self, status: int, kind: str, body: bytes) -> None:
        with contextlib.suppress(ConnectionError):  # load balancers hang up after the status
            self.send_response(status)
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(body)))
            self.send_header("Cache-Control", "no-store")
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        """Log nothing, as Prometheus sends a request every few seconds."""
