"""Hold back the writes of a primary that is cut off, because a failover would lose them.

The cluster needs seconds to notice that, and so does `min-replicas-to-write`, which also rejects
writes whenever a replica restarts. So a background process probes the replicas' nodes. While fewer
than a majority of the servers answer, it pauses writes, until the cluster has confirmed this
primary with a commit. A paused write is not acknowledged, and continues if the network returns.
"""

import contextlib
import fcntl
import os
import re
import select
import socket
import termios
import threading
import time
from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple

from pcsx.services.ocf.call import ActionFailed, as_caller
from pcsx.services.ocf.files import read, remove, write
from pcsx.system.detach import run_detached
from pcsx.system.files import try_lock

from .client import Info, LocalClient, NoAnswer, Rejected

CONFIRM_AFTER_S: Final = 0.3
"""With this head start, a primary that has quorum loses its only replica without a pause."""
PAUSE_AFTER_S: Final = 0.6
"""This leaves time for one retransmission, and still stops the writes within a second."""
FORGET_AFTER_S: Final = 10

_TICK_S: Final = 0.1
_PAUSE_MS: Final = 600
"""Each tick renews the pause. It is left to expire, since `UNPAUSE` would end anyone's pause."""
_REFRESH_S: Final = 1
_RETRY_S: Final = 0.25
_RECONNECT_S: Final = 1
"""TCP doubles its retransmission timeout, so an old connection notices late that a peer is back."""


class IsolationPlan(NamedTuple):
    """What the watcher does next."""

    must_pause: bool
    must_confirm: bool
    forgotten: frozenset[str]
    """The replicas that no longer count."""


def plan_step(silences_s: Mapping[str, float]) -> IsolationPlan:
    """Return the next step, given for how long each replica has not answered."""

    def has_majority(limit_s: float) -> bool:
        answering = 1 + sum(silence_s < limit_s for silence_s in silences_s.values())
        return 2 * answering > 1 + len(silences_s)

    # An isolated primary that forgot its replicas would take itself for the only server.
    if not has_majority(CONFIRM_AFTER_S):
        return IsolationPlan(not has_majority(PAUSE_AFTER_S), True, frozenset())

    gone = (host for host, silence_s in silences_s.items() if silence_s > FORGET_AFTER_S)
    return IsolationPlan(must_pause=False, must_confirm=False, forgotten=frozenset(gone))


class _ReplicaProbe:
    """Sends empty lines, which Redis ignores. Its kernel acknowledges them even if it is busy."""

    def __init__(self, host: str, port: str) -> None:
        family, _, _, _, address = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0]
        self._family = family
        self._address = address
        self._socket: socket.socket | None = None
        self._sent_s = float("-inf")
        self._asked_s = time.monotonic()
        """When the oldest probe without an answer was sent."""
        self.has_answered = False

    def measure_silence(self, now_s: float) -> float:
        """Send the next probe if one is due, and return for how long an answer has been missing."""
        try:
            if self._socket is None:
                if now_s - self._sent_s >= _RETRY_S:
                    self._connect(now_s)
            elif _is_acknowledged(self._socket):
                self.has_answered = True
                self._asked_s = self._sent_s = now_s
                self._socket.send(b"\n")
            elif now_s - self._sent_s >= _RECONNECT_S:
                self.close()
        except OSError:
            self.close()
        return now_s - self._asked_s

    def _connect(self, now_s: float) -> None:
        self._sent_s = now_s
        self._socket = socket.socket(self._family, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        with contextlib.suppress(BlockingIOError):
            self._socket.connect(self._address)

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = None


def _is_acknowledged(connection: socket.socket) -> bool:
    """Return whether the peer has all that was sent. Raise `OSError` if the connection failed."""
    _, writable, _ = select.select((), (connection,), (), 0)
    if error := connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        raise OSError(error, os.strerror(error))

    unacknowledged = fcntl.ioctl(connection, termios.TIOCOUTQ, bytes(4))
    return bool(writable) and not any(unacknowledged)


class IsolationWatcher:
    """The background process of one server. Its files begin with *prefix*."""

    def __init__(self, prefix: str) -> None:
        self._lock = f"{prefix}.watcher"
        """Its modification time is the monotonic time at which the process exits."""
        self._paused = f"{prefix}.paused"

    def is_pausing(self) -> bool:
        """Return whether writes are paused now."""
        with as_caller():
            return _read_time(self._paused) > time.monotonic()

    def renew(self, seconds: float, watch: Callable[[], None]) -> None:
        """Have a process run *watch* for the next *seconds*.

        It exits once the monitors cease, as in maintenance mode, where nobody would take over.
        Raise `OSError` if there can be no such process.
        """
        with as_caller(), open(self._lock, "a") as lock:
            # Unlike a file's content, its times need no space in a full /run.
            until_s = time.monotonic() + seconds
            os.utime(lock.fileno(), (until_s, until_s))

            if try_lock(lock.fileno()):  # otherwise it is running
                run_detached(watch, only_files=[lock.fileno()])

    def watch(self, client: LocalClient, port: str, confirm: Callable[[], bool]) -> None:
        """Guard the server until it exits or is demoted. *confirm* proves that it has quorum."""
        probes: dict[str, _ReplicaProbe] = {}
        confirmation = _Confirmation(confirm)
        refresh_s = 0.0

        while os.path.getmtime(self._lock) > time.monotonic():
            if time.monotonic() >= refresh_s:
                refresh_s = time.monotonic() + _REFRESH_S
                with contextlib.suppress(Rejected):  # it is busy with a script
                    info = _read_info(client)
                    if info["role"] != "master":
                        break
                    _update_probes(probes, _list_replicas(info), port)

            now_s = time.monotonic()
            measured = {host: probe.measure_silence(now_s) for host, probe in probes.items()}

            # A replica behind a firewall never answers, which says nothing about this node.
            silences_s = {host: measured[host] for host in probes if probes[host].has_answered}
            plan = plan_step(silences_s)
            silent = {host for host in silences_s if silences_s[host] >= CONFIRM_AFTER_S}

            if excused := confirmation.poll(silent if plan.must_confirm else set()):
                plan = plan_step({host: silences_s[host] for host in silences_s.keys() - excused})
            for host in (excused | plan.forgotten) & probes.keys():
                probes.pop(host).close()

            if plan.must_pause:
                self._pause(client)
            time.sleep(_TICK_S)
        remove(self._paused)

    def _pause(self, client: LocalClient) -> None:
        # A server that is busy now needs the pause all the more when it has finished.
        with contextlib.suppress(NoAnswer, Rejected, OSError):
            client.call("CLIENT", "PAUSE", str(_PAUSE_MS), "WRITE")
            write(self._paused, str(time.monotonic() + _PAUSE_MS / 1000))


class _Confirmation:
    """Runs *confirm* in a thread, because it waits for a leader while the pause must be renewed."""

    def __init__(self, confirm: Callable[[], bool]) -> None:
        self._confirm = confirm
        self._thread = threading.Thread()
        self._excused: set[str] = set()

    def poll(self, silent: set[str]) -> set[str]:
        """Return the *silent* replicas without which the primary has since been confirmed."""
        if self._thread.is_alive():
            return set()

        excused = self._excused & silent
        self._excused = set()
        if silent and not excused:
            self._thread = threading.Thread(target=self._ask, args=(silent,), daemon=True)
            self._thread.start()
        return excused

    def _ask(self, silent: set[str]) -> None:
        with contextlib.suppress(ActionFailed, OSError):  # there is no quorum
            if self._confirm():
                self._excused = silent
                return
        time.sleep(_RETRY_S)


def _read_info(client: LocalClient) -> Info:
    """Return the fields of INFO. Raise `NoAnswer` only if a new connection fails too."""
    try:
        return client.info()
    except NoAnswer:
        # CLIENT KILL closes the connection of a server that is still running.
        return client.info()


def _list_replicas(info: Info) -> list[str]:
    return re.findall(r"(?:^| )ip=([^,]+),port=\d+,state=online", " ".join(info.values()))


def _update_probes(probes: dict[str, _ReplicaProbe], hosts: Collection[str], port: str) -> None:
    for host in hosts:
        if host not in probes:
            with contextlib.suppress(OSError):
                probes[host] = _ReplicaProbe(host, port)

    # One that has answered stays. The server also drops the replicas that it is cut off from.
    for host in probes.keys() - hosts:
        if not probes[host].has_answered:
            probes.pop(host).close()


def _read_time(path: str) -> float:
    return float(read(path) or 0)
