"""Provides the cluster tools (`crm_attribute` and others) to agents inside bundle containers.

Each container gets two directories. One holds the tools, which are shell scripts, and is mounted
read-only. The other holds named pipes: a tool writes its arguments to `ask` and reads the reply
from a pipe of its own. Root in the container can put anything there, so no symbolic link is
followed, and only pipes are opened.

Calls also go the other way: through the pipe `calls`, the daemon has the container's init process
run an agent (`call`, `container_calls.py`). That process writes `ready` and `ended` to `ask`.

The scripts are on disk, because `/run` may be mounted noexec, and are written in a thread. The
pipes are in `/run`, because even using a pipe can block on the disk that holds its directory.
"""

import asyncio
import contextlib
import errno
import os
import re
import shutil
import stat
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from itertools import count
from pathlib import Path
from typing import Final

from pcsx.agents import bundled
from pcsx.agents.programs import OCF_AGENTS
from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.events import Caller, Requested
from pcsx.daemon.io.container_calls import ContainerCalls, open_pipe
from pcsx.daemon.io.threads import in_a_thread
from pcsx.daemon.remote.inside import PROCESS
from pcsx.protocol import Tool
from pcsx.system.files import write_atomically
from pcsx.text.typed_json import decode

PLACE: Final = "containers"
"""The name of two directories: one in the state directory for the scripts, and one in `/run/pcsx`
for the pipes.
"""
TOOLS: Final = (
    "crm_attribute",
    "crm_master",
    "crm_node",
    "attrd_updater",
    "crm_resource",
    "crm_mon",
    "cibadmin",
)
"""Tools that agents inside a container may call."""
PIPES: Final = ("ask", "calls")
"""The pipes of each container: from its tools to its host, and back."""
REQUEST_MAX: Final = 1 << 16
"""Maximum size of a request in bytes."""
RETRY_S: Final = 0.005
TRIES: Final = 2000
"""How often writing a reply is attempted, `RETRY_S` apart, before it is dropped."""
OPEN_CALLS_MAX: Final = 128
"""The limit on one container's tool calls with unread replies. More are refused."""

_REPLY: Final = re.compile(r"r\d{1,10}")
_ESCAPED: Final = re.compile("\x1e([nur])")
_UNESCAPED: Final = {"n": "\n", "u": "\x1f", "r": "\x1e"}


def install(tools: Path) -> None:
    """Write the scripts that all containers share to the directory *tools*."""
    source = Path(bundled.__file__).parent
    (tools / "io").mkdir(parents=True, exist_ok=True)
    files = {name: source / file for name, file in bundled.CONTAINER_SCRIPTS.items()}
    files |= dict.fromkeys(TOOLS, source / bundled.CONTAINER_TOOL)
    agents = (file for file in OCF_AGENTS.values() if file.endswith(".sh"))
    files |= {Path(file).name: source / file for file in (*agents, *bundled.SUBSTITUTES.values())}
    for name, file in files.items():
        write_atomically(tools / name, file.read_bytes(), mode=0o755, is_durable=False)


@dataclass(slots=True)
class _Channel:
    """The pipes of one container."""

    node: str
    directory: int
    ask: int
    calls: int
    unread: bytes = b""
    open_calls: int = 0
    """The number of tool requests whose replies have not been written or dropped yet."""
    is_ready: bool = False
    """Whether the container's init process is ready to run calls."""


class ContainerPipes:
    """The pipes of all containers on this node.

    *feed* receives the requests that arrive on them, and *exited* the exits of calls that a
    container ran itself. The scripts are written to *tools* once. Each container has its pipe
    directory below *pipes*.
    """

    def __init__(
        self,
        tools: Path,
        pipes: Path,
        feed: Callable[[Requested], None],
        exited: Callable[[int, Exit], None],
    ) -> None:
        self._tools = tools
        self._pipes = pipes
        self._feed = feed
        self._calls = ContainerCalls(exited)
        self._installed = False
        self._lock = asyncio.Lock()
        """Serializes the file operations that run in threads."""
        self._channels: dict[str, _Channel] = {}
        self._numbers = count(1)
        self._waiting: dict[int, tuple[_Channel, str]] = {}
        """The reply pipe of each open request, by client number.

        The numbers are negative, which is how `world.py` tells them from the Unix socket's clients.
        """

    async def open(self, container: str, node: str, *, fresh: bool) -> None:
        """Start serving the tools in *container*, which hosts the bundle node *node*.

        *fresh* means that the container is not running yet, so its pipes are recreated. Raise
        OSError if the scripts or pipes cannot be created.
        """
        async with self._lock:
            existing = self._channels.get(container)
            if existing is not None and existing.node == node and not fresh:
                return
            if not self._installed:
                await in_a_thread(partial(install, self._tools))
                self._installed = True
            self.close(container)
            make = partial(_make_pipes, self._pipes / container, fresh=fresh)
            directory, (ask, calls) = await in_a_thread(make)
            channel = self._channels[container] = _Channel(node, directory, ask, calls)
            asyncio.get_running_loop().add_reader(channel.ask, self._read, channel)
            os.write(channel.calls, b"\n")  # asks whether the init process is ready

    def close(self, container: str) -> None:
        """Stop serving *container*."""
        channel = self._channels.pop(container, None)
        if channel is None:
            return
        self._calls.close(channel.directory)
        asyncio.get_running_loop().remove_reader(channel.ask)
        for descriptor in (channel.ask, channel.calls, channel.directory):
            os.close(descriptor)
        self._waiting = {
            n: waiter for n, waiter in self._waiting.items() if waiter[0] is not channel
        }

    def call(self, child: int, invocation: Invocation) -> bool:
        """Make a container's init process run *invocation*; return False if it cannot."""
        channel = self._channels.get(invocation.inside.container) if invocation.inside else None
        if channel is None or not channel.is_ready:
            return False
        return self._calls.begin(child, invocation, channel.directory, channel.calls)

    def kill(self, child: int) -> bool:
        """Abort the call *child*; return False if no init process is running it."""
        return self._calls.kill(child)

    async def remove(self, container: str) -> None:
        """Stop serving *container*, which is being stopped, and delete its pipes."""
        async with self._lock:
            self.close(container)
            await in_a_thread(partial(_remove, self._pipes / container))

    def _read(self, channel: _Channel) -> None:
        with contextlib.suppress(BlockingIOError):
            channel.unread += os.read(channel.ask, REQUEST_MAX)
        *lines, channel.unread = channel.unread.split(b"\n")
        if len(channel.unread) > REQUEST_MAX:
            channel.unread = b""
        for line in lines:
            self._handle_line(channel, _split_words(line))

    def _handle_line(self, channel: _Channel, words: list[str]) -> None:
        match words:
            case ["ready"]:
                channel.is_ready = True
            case ["ended", name, code]:
                self._calls.ended(name, code, channel.directory)
        # A tool sends `REPLY-PIPE TOOL RESOURCE NODE ARGUMENT...`.
        if len(words) < 4 or not _REPLY.fullmatch(words[0]) or words[1] not in TOOLS:
            return
        if channel.open_calls >= OPEN_CALLS_MAX:
            _refuse(words[0], words[1], channel.directory)
            return
        channel.open_calls += 1
        reply, tool, resource, node, *rest = words
        env = (("OCF_RESOURCE_INSTANCE", resource), ("PCSX_NODE", node or channel.node))
        request = Tool(tool, tuple(rest), env)
        client = -next(self._numbers)
        self._waiting[client] = (channel, reply)
        caller = Caller(uid=0, gid=0, pid=0, user="root", container=channel.node)
        self._feed(Requested(client, 1, request.to_json(), caller))

    def reply(self, client: int, reply: Mapping[str, object]) -> None:
        """Send the reply to the tool whose request has the number *client*."""
        waiter = self._waiting.pop(client, None)
        if waiter is not None:
            self._send(*waiter, _encode_reply(reply), TRIES)

    def _send(self, channel: _Channel, name: str, text: bytes, tries: int, pipe: int = -1) -> None:
        """Write what fits of *text* to the pipe *name* (open as *pipe*, or -1); retry the rest."""
        if channel not in self._channels.values() or not tries:
            if pipe >= 0:
                os.close(pipe)
            channel.open_calls -= 1
            return

        try:
            if pipe < 0:
                pipe = open_pipe(name, os.O_WRONLY, channel.directory)
            text = text[os.write(pipe, text) :]
        except BlockingIOError:
            pass
        except OSError as error:
            if error.errno != errno.ENXIO:  # ENXIO: the tool has not opened its pipe yet
                tries = 1  # the next call gives up

        if not text:
            os.close(pipe)
            channel.open_calls -= 1
            return

        call_later = asyncio.get_running_loop().call_later
        call_later(RETRY_S, self._send, channel, name, text, tries - 1, pipe)


def _refuse(name: str, tool: str, directory: int) -> None:
    """Refuse the call that is waiting at the pipe *name*, without keeping any state for it.

    A tool that has not opened its pipe yet fails, because the pipe is gone.
    """
    text = f"{tool}: too many calls are pending from this container (the limit is {OPEN_CALLS_MAX})"
    with contextlib.suppress(OSError):
        pipe = open_pipe(name, os.O_RDWR, directory)
        try:
            os.unlink(name, dir_fd=directory)
            os.write(pipe, _encode_reply({"error": {"message": text}}))
        finally:
            os.close(pipe)


def _split_words(line: bytes) -> list[str]:
    """Return the words in a line as `container_call.sh` writes it."""
    words = line.decode("utf-8", "replace").split("\x1f")
    return [_ESCAPED.sub(lambda match: _UNESCAPED[match[1]], word) for word in words]


def _make_pipes(path: Path, *, fresh: bool) -> tuple[int, list[int]]:
    """Return the open directory *path*, and its open pipes. *fresh*: empty it first."""
    if fresh:
        shutil.rmtree(path, ignore_errors=True)
    path.mkdir(mode=0o700, parents=True, exist_ok=True)
    directory = os.open(path, os.O_DIRECTORY | os.O_NOFOLLOW)
    pipes: list[int] = []
    try:
        for name in PIPES:
            pipes.append(_ensure_pipe(name, directory))
    except OSError:
        for descriptor in (directory, *pipes):
            os.close(descriptor)
        raise
    return directory, pipes


def _ensure_pipe(name: str, directory: int) -> int:
    """Open the pipe *name*, after creating it if it is missing or is not a pipe."""
    with contextlib.suppress(FileNotFoundError):
        if not stat.S_ISFIFO(os.lstat(name, dir_fd=directory).st_mode):
            os.unlink(name, dir_fd=directory)
    with contextlib.suppress(FileExistsError):
        os.mkfifo(name, 0o600, dir_fd=directory)
    return open_pipe(name, os.O_RDWR, directory)


def _remove(pipes: Path) -> None:
    shutil.rmtree(pipes, ignore_errors=True)
    with contextlib.suppress(OSError):
        os.unlink(f"{pipes}{PROCESS}")


def _encode_reply(reply: Mapping[str, object]) -> bytes:
    """Encode *reply*: exit status and number of stdout lines, then stdout and stderr."""
    if "error" in reply:
        error = decode(dict[str, object], reply["error"])
        return f"1 0\n{error.get('message', '')}\n".encode()
    result = decode(dict[str, object], reply["ok"])
    out = str(result["stdout"])
    if out and not out.endswith("\n"):
        out += "\n"
    return f"{result['status']} {out.count(chr(10))}\n{out}{result['stderr']}".encode()
