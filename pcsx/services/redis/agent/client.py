"""Query the local Redis server. The password goes only to its socket, never to a command line."""

import contextlib
import glob
import os
import socket
from collections.abc import Iterator
from typing import BinaryIO

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.redis.config import Settings, parse_settings, renamed_commands, value_of

type Info = dict[str, str]
"""The fields of the command INFO."""


class NoAnswer(ActionFailed):
    """The server did not respond."""


class Rejected(ActionFailed):
    """The server has responded with an error, so it is alive. *kind* is the error's first word."""

    def __init__(self, reply: str) -> None:
        # The error for a disabled command repeats its arguments, which may be a password.
        super().__init__(reply.partition(", with args")[0])
        self.kind = reply.partition(" ")[0]
        self.is_unknown_command = reply.startswith("ERR unknown command")
        self.is_forbidden = self.is_unknown_command or self.kind == "NOPERM"


def read_settings(path: str) -> Settings:
    """Return the settings in the file *path*. Files that cannot be read are skipped."""

    def lines_of(pattern: str) -> Iterator[str]:
        for name in sorted(glob.glob(pattern)):
            with contextlib.suppress(OSError), open(name, "rb") as file:
                yield from os.fsdecode(file.read()).split("\n")

    return parse_settings(path, lines_of)


class LocalClient:
    """A connection that is opened on demand, to the TCP *port* or the Unix socket *path*."""

    def __init__(self, settings: Settings, port: str, path: str = "") -> None:
        self.settings = settings
        self._port = port
        self._path = path
        self._socket: socket.socket | None = None

    def info(self) -> Info:
        """Return the fields of INFO."""
        lines = (line.partition(":") for line in self.call("INFO").splitlines())
        return {name: value for name, _, value in lines}

    def running_settings(self, *names: str) -> Settings:
        """Return the settings *names* of the running server; none if CONFIG is not allowed."""
        with contextlib.suppress(Rejected):
            replies = (self.call("CONFIG", "GET", name).partition("\0") for name in names)
            return {name: [value] for name, _, value in replies if name}
        return {}

    def is_allowed(self, *words: str) -> bool | None:
        """Return whether a command is available, or None. Its arguments must make it harmless."""
        try:
            self._try(words)
        except Rejected as error:
            if error.is_forbidden:
                return False
            # The server looks up the command and its ACL before it gives any of these replies.
            is_past_acl = error.kind in ("ERR", "OOM", "LOADING", "MASTERDOWN", "BUSY")
            return True if is_past_acl else None
        return True

    def _try(self, words: tuple[str, ...]) -> None:
        """Queue a command and discard it, which keeps it out of the server's error statistics."""
        try:
            self.call("MULTI")
        except Rejected:
            self.call(*words)
            return
        try:
            self.call(*words)
        finally:
            self._socket = None  # this ends the transaction even if DISCARD is disabled

    def accepts(self, *login: str) -> bool | None:
        """Return whether the server accepts *login*, a password with or without a user; or None."""
        other = LocalClient({"bind": self.settings.get("bind", [])}, self._port, self._path)
        try:
            return bool(other.call("AUTH", *login))
        except Rejected as error:
            is_refused = error.kind == "WRONGPASS" or "without any password" in str(error)
            return False if is_refused else None

    def call(self, command: str, *arguments: str) -> str:
        """Return the reply to a command. The elements of an array are separated by NUL."""
        if renamed := renamed_commands(self.settings).get(command):
            try:
                return self._send((renamed, *arguments))
            except Rejected as error:
                # The new name is a secret, and applies only from the server's next start on.
                if not error.is_unknown_command:
                    raise
        return self._send((command, *arguments))

    def _send(self, words: tuple[str, ...]) -> str:
        try:
            return self._exchange(self._socket or self._connect(), words)
        except OSError as error:
            self._socket = None  # a late reply would be taken for that of the next command
            raise NoAnswer(f"Redis does not respond ({error.strerror or error})") from None

    def _connect(self) -> socket.socket:
        bound = [word.lstrip("-") for word in self.settings.get("bind") or ["*"]]
        local = {"*": "127.0.0.1", "0.0.0.0": "127.0.0.1", "::*": "::1", "::": "::1"}
        host = next((local[word] for word in bound if word in local), bound[0])
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        connection = socket.socket(socket.AF_UNIX if self._path else family)
        connection.settimeout(3)
        connection.connect(self._path or (os.fsencode(host), int(self._port)))
        # While the password is being changed, the server may accept only one of the two.
        for user, name in (("", "requirepass"), ("masteruser", "masterauth")):
            if password := value_of(self.settings, name):
                try:
                    self._exchange(connection, ("AUTH", *self.settings.get(user, ()), password))
                    break
                except Rejected as error:  # the next command shows whether it needs a login
                    if "max number of clients" in str(error):
                        raise
        self._socket = connection
        return connection

    def _exchange(self, connection: socket.socket, words: tuple[str, ...]) -> str:
        parts = [b"$%d\r\n%b\r\n" % (len(word), word) for word in map(os.fsencode, words)]
        connection.sendall(b"*%d\r\n%b" % (len(parts), b"".join(parts)))
        with connection.makefile("rb") as replies:
            return _read_reply(replies)


def _read_reply(replies: BinaryIO) -> str:
    """Read one RESP reply. `-` begins an error, `*` an array, and `$` a string with a length."""
    line = replies.readline().decode(errors="replace").strip()
    if not line:
        raise ConnectionError("it has closed the connection")
    if line[0] == "-":
        raise Rejected(line[1:])
    if line[0] == "*":
        return "\0".join(_read_reply(replies) for _ in range(int(line[1:])))
    if line[0] != "$" or line == "$-1":
        return line[1:]
    return os.fsdecode(replies.read(int(line[1:]) + 2)[:-2])
