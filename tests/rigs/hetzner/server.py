"""Serves a `Cloud` over HTTP or HTTPS."""

import json
import socket
import ssl
import subprocess
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

from tests.rigs.hetzner.cloud import HOURLY_LIMIT, Cloud, Rejection


def create_certificate(directory: Path, address: str) -> Path:
    """Write a self-signed certificate for *address*, with its key beside it; return its path."""
    certificate = directory / "stand-in.crt"
    command = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        f" -subj /CN=stand-in -addext subjectAltName=IP:{address}"
        " -addext keyUsage=digitalSignature,keyCertSign"
    )
    files = ("-out", certificate, "-keyout", certificate.with_suffix(".key"))
    subprocess.run([*command.split(), *files], capture_output=True, check=True)
    return certificate


class StandIn(ThreadingHTTPServer):
    """Listens on *host* at once, and answers while it is used as a context manager."""

    request_queue_size = 64

    def __init__(
        self, cloud: Cloud, host: str = "127.0.0.1", certificate: Path | None = None
    ) -> None:
        super().__init__((host, 0), _Handler)
        self.cloud = cloud
        self.url = f"{'https' if certificate else 'http'}://{host}:{self.server_port}/v1"
        self.is_closed = threading.Event()

        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate, certificate.with_suffix(".key"))
            self.socket = context.wrap_socket(
                self.socket, server_side=True, do_handshake_on_connect=False
            )

    def server_bind(self) -> None:
        self.socket.bind(self.server_address)  # without the base class's DNS query
        self.server_port = self.socket.getsockname()[1]

    def __enter__(self) -> StandIn:
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_closed.set()
        self.shutdown()
        self.server_close()

    def handle_error(self, request, client_address) -> None:
        if not isinstance(sys.exception(), OSError):  # clients give up, or lose their power
            super().handle_error(request, client_address)


class _Handler(BaseHTTPRequestHandler):
    server: StandIn
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_: object) -> None:
        pass

    def _serve(self) -> None:
        cloud = self.server.cloud
        data = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        time.sleep(cloud.faults.delay_s)

        if cloud.faults.away == "gateway":
            return self._respond(502, b"<html>Bad Gateway</html>")
        while cloud.faults.away == "hang" and not self.server.is_closed.is_set():
            time.sleep(0.1)
        if cloud.faults.away or self.server.is_closed.is_set():
            return self._drop()

        with cloud.lock:
            status, reply, remaining = self._answer(data)
            if self.command == "POST" and cloud.faults.lost_responses:
                cloud.faults.lost_responses -= 1
                return self._drop()
        return self._respond(status, json.dumps(reply).encode(), remaining)

    do_GET = do_PUT = do_POST = do_DELETE = _serve

    def _answer(self, data: bytes) -> tuple[int, dict, int]:
        cloud = self.server.cloud
        url = urlsplit(self.path)
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        remaining = 0

        try:
            remaining = cloud.admit(self.command, url.path, token)
            if not url.path.startswith("/v1/"):
                raise Rejection(404, "not_found")
            try:
                body = json.loads(data or "{}")
            except ValueError:
                raise Rejection(400, "json_error") from None
            query = dict(parse_qsl(url.query))
            reply = cloud.answer(self.command, url.path.removeprefix("/v1"), query, body)
        except Rejection as rejection:
            error = {"code": rejection.code, "message": str(rejection), "details": None}
            return rejection.status, {"error": error}, remaining
        return 201 if self.command == "POST" else 200, reply, remaining

    def _respond(self, status: int, content: bytes, remaining: int = 0) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "text/html" if status == 502 else "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.send_header("RateLimit-Limit", str(HOURLY_LIMIT))
        self.send_header("RateLimit-Remaining", str(remaining))
        self.send_header("RateLimit-Reset", str(int(time.time()) + HOURLY_LIMIT - remaining))
        self.end_headers()
        self.wfile.write(content)

    def _drop(self) -> None:
        self.close_connection = True
        self.connection.shutdown(socket.SHUT_RDWR)
