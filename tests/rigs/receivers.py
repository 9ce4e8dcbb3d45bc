"""A mail server and a web server on loopback, which keep what they receive."""

import base64
import hmac
import json
import socketserver
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from email import message_from_bytes, policy
from http.server import BaseHTTPRequestHandler
from typing import Any

REFUSALS = {
    "nobody": "550 no such user",
    "later": "451 4.7.1 try again later",
    "surplus": "552 too many recipients",
    "outside": "554 5.7.1 relay access denied",
}
"""The mail server's reply to these local parts of an address."""


class Receiver(socketserver.ThreadingTCPServer):
    """`received` has each mail, or each request's path, headers and JSON."""

    daemon_threads = True
    tls: ssl.SSLContext | None = None
    account = ""
    """The user and password that the mail server wants, with a colon between them."""
    mechanism = "PLAIN"
    """The login mechanisms that the mail server offers, with blanks between them."""
    status = 200

    def __init__(self, handler: type) -> None:
        super().__init__(("127.0.0.1", 0), handler)
        self.received: list[Any] = []
        self.place = f"127.0.0.1:{self.server_address[1]}"


class Smtp(socketserver.StreamRequestHandler):
    """The server's side of RFC 5321, with STARTTLS and AUTH PLAIN, LOGIN or CRAM-MD5."""

    server: Receiver

    def handle(self) -> None:
        with suppress(OSError):
            self._converse()

    def _converse(self) -> None:
        self._reply("220 test")
        recipients = []
        while line := self.rfile.readline().decode().strip():
            verb = line.split()[0].upper()
            if verb == "EHLO":
                self._reply(
                    "250-test",
                    *["250-STARTTLS"] * bool(self.server.tls),
                    f"250 AUTH {self.server.mechanism}",
                )
            elif verb == "STARTTLS" and self.server.tls:
                self._reply("220 go on")
                self.request = self.server.tls.wrap_socket(self.request, server_side=True)
                self.setup()
            elif verb == "AUTH":
                account = self._read_account(line)
                self._reply("235 ok" if account == self.server.account else "535 wrong password")
            elif verb == "RCPT":
                address = line.partition("<")[2].rstrip(">")
                refusal = REFUSALS.get(address.partition("@")[0])
                recipients += [] if refusal else [address]
                self._reply(refusal or "250 ok")
            elif verb == "DATA":
                self._reply("354 go on")
                lines = [each.removeprefix(b".") for each in iter(self.rfile.readline, b".\r\n")]
                mail = message_from_bytes(b"".join(lines), policy=policy.default)
                self.server.received.append((recipients, mail))
                self._reply("250 taken")
            else:
                self._reply("221 bye" if verb == "QUIT" else "250 ok")

    def _read_account(self, command: str) -> str:
        _, mechanism, *response = command.split()
        if mechanism not in self.server.mechanism.split():
            return "wrong mechanism"
        if mechanism == "CRAM-MD5":
            self._reply("334 Pw==")
            user, _, password = self.server.account.partition(":")
            expected = f"{user} {hmac.digest(password.encode(), b'?', 'md5').hex()}"
            is_right = base64.b64decode(self.rfile.readline()).decode() == expected
            return self.server.account if is_right else "wrong digest"
        if mechanism == "PLAIN":
            return base64.b64decode(response[0]).decode()[1:].replace("\0", ":")
        while len(response) < 2:
            self._reply("334 Pw==")
            response.append(self.rfile.readline().decode())
        return ":".join(base64.b64decode(word).decode() for word in response)

    def _reply(self, *lines: str) -> None:
        self.request.sendall("".join(f"{line}\r\n" for line in lines).encode())


class Hook(BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.received.append((self.path, self.headers, json.loads(body)))
        self.send_response(self.server.status)
        self.send_header("Location", "/elsewhere")
        self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:
        pass


@contextmanager
def receiving(handler: type) -> Iterator[Receiver]:
    with Receiver(handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
