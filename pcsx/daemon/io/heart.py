"""The heart process: an epoll loop that connects `ring.Heart` to sockets, clock and watchdog.

The heart sends heartbeats and detects failed peers, so it must never pause: it uses neither asyncio
nor the garbage collector, and never waits for the *brain*, the daemon's main process. The loop
wakes for a datagram, a frame from the brain or the next heartbeat. *Quiet* heartbeats, which report
no change, do not wake it: they are read at the next wakeup, with the time at which the kernel
received them. The *direct path* is a set of sockets on which the brain exchanges process group
messages without the heart.

A *link* is one of this node's cluster addresses, with its sockets (`link.py`); links are numbered
from 0. The protocol and all its decisions are in `ring/transport/heart.py`. A watchdog's driver can
block, so only `watchdog_thread.py` calls it.
"""

import contextlib
import errno
import gc
import json
import os
import select
import signal
import socket
import sys
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.io import faults, journal
from pcsx.daemon.io.frame_socket import FrameSocket
from pcsx.daemon.io.lease.deadline import SharedDeadline
from pcsx.daemon.io.link import DATAGRAM_MAX, BoundLink
from pcsx.daemon.io.watchdog_thread import WatchdogCall, WatchdogThread
from pcsx.ring.config import Address
from pcsx.ring.port import Note, Priority
from pcsx.ring.transport.death_notice import DEATH_NOTICES
from pcsx.ring.transport.frames import AskDirect, DirectSessions, HeartStats, ToHeart
from pcsx.ring.transport.heart import Heart
from pcsx.ring.transport.heart_port import (
    Bind,
    Datagram,
    FromBrain,
    HeartEffect,
    HeartEvent,
    Pressure,
    ReportToBrain,
    ResetWithoutWatchdog,
    SendDatagram,
    StoreDeadline,
    StoreDeathNotices,
)
from pcsx.system import realtime
from pcsx.system.fencing_hardware import WatchdogFinder
from pcsx.system.watchdog import allow_reset, reset_machine
from pcsx.values import Now, Tick

EXIT_BUG: Final = faults.EXIT_BUG
"""The exit status after an unexpected exception."""
EXIT_NO_BRAIN: Final = 3
"""The exit status if the brain has exited."""

READS_MAX: Final = 64
"""The maximum number of datagrams read from each link in one loop iteration."""
QUIET_MS: Final = 20
"""Minimum interval in ms between reads of quiet heartbeats; each tick also reads them.

It is shorter than a peer's heartbeat interval, so heartbeats are read in order.
"""
SLEEP_MS_MAX: Final = 250
"""Longest sleep of the loop in ms, because the clock of `epoll` stops during a suspend."""
PRESSURE_MS: Final = 5000
WALL_MS: Final = 1000
BIND_RETRY_MS: Final = 1000
SPARE_MS: Final = 900
"""How long the sockets of an unused link stay open if the brain has copies of them, in ms.

The link may be needed again soon, and its address cannot be bound anew until the brain has closed
its copies.
"""
DISARM_WAIT_S: Final = 30
"""How long an exiting heart waits for the watchdog's driver, unless it is killed before."""
_LINE_MAX: Final = 1024


@dataclass(frozen=True, slots=True)
class HeartSettings:
    """Settings of the heart on this node. *watchdog* is the device to use, or empty."""

    realtime: bool = True
    watchdog: str = ""
    watchdog_timeout_s: int = 0
    """0: as the cluster asks."""
    watchdog_untimed: bool = False
    hardware_root: Path | None = None
    """Where to search for a watchdog if the cluster asks for one; None: nowhere."""
    run_dir: str = ""
    state_dir: str = ""
    deadline: SharedDeadline | None = None
    """Where the end of the node's lease is stored; None if the kernel cannot enforce it."""


def boottime_ms() -> int:
    """Return CLOCK_BOOTTIME in milliseconds."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000


def run_heart(
    brain: socket.socket, supervisor: socket.socket | None, settings: HeartSettings
) -> int:
    """Run the heart until the brain exits or SIGTERM arrives, and return the exit status."""
    journal.make_nonblocking()
    try:
        loop = _Loop(brain, supervisor, settings)
        return loop.run()
    except Exception as fault:
        # An unexpected exception is a bug: exit, so that other nodes take over.
        faults.write_traceback(fault)
        return EXIT_BUG


class _Loop:
    """The heart's event loop: its sockets, its state machine and its error counters."""

    def __init__(
        self, brain: socket.socket, supervisor: socket.socket | None, settings: HeartSettings
    ) -> None:
        self._stopping = False
        signal.signal(signal.SIGTERM, self._stop)
        signal.signal(signal.SIGINT, signal.SIG_IGN)

        refused: list[str] = []
        if settings.realtime:
            realtime.set_process_name("pcsx-heart")
            refused = list(realtime.take_real_time())

        self._settings = settings
        self._watchdog: WatchdogThread | None = None
        """Started when it is first needed."""
        allow_reset(settings.run_dir)
        granted = settings.realtime and realtime.granted()
        self._heart = Heart(os.urandom, realtime=granted)
        for reason in refused:
            self._log(reason)

        self._brain = FrameSocket(brain)
        self._supervisor = supervisor
        self._death_notices = b""
        """Death notices that have not been passed to the supervisor yet. It sends them to the peers
        if this daemon dies.
        """
        if supervisor is not None:
            supervisor.setblocking(False)

        self._links: dict[int, BoundLink] = {}
        self._link_of: dict[int, int] = {}
        """The number of each link, by the descriptor of its first socket."""
        self._spare: dict[Address, BoundLink] = {}
        """Links that are no longer used, but stay open until `_spare_until_ms` (`SPARE_MS`)."""
        self._spare_until_ms = 0
        self._can_steer_packets = True
        """Whether the kernel can steer packets to sockets, which the direct path needs."""
        self._unbound: tuple[Address, ...] = ()
        """The addresses of all links while any of them is not bound yet; otherwise empty."""
        self._bind_due_ms = 0

        self._sessions: DirectSessions | None = None
        """The newest sessions for the direct path; None if the brain was never offered any."""
        self._is_direct_path_shared = True
        """Whether the brain has the newest sessions and sockets of the direct path."""

        self._sources: dict[tuple[str, int], Address] = {}
        self._read_quiet_ms = 0
        """When quiet heartbeats were last read. Those that are read now arrived after that."""
        self._has_unread = False
        """Whether `READS_MAX` was reached, so that more datagrams may be waiting."""
        self._error_counts: dict[str, int] = {}

        # With real-time priority the heart does not wait for a CPU, so memory pressure counts.
        self._pressure = _pressure_file("memory" if granted else "cpu")
        self._pressure_due_ms = 0
        self._wall = datetime.now(UTC)
        self._wall_due_ms = 0

        self._epoll = select.epoll()
        self._epoll.register(self._brain.fileno(), select.EPOLLIN)
        self._has_unsent_frames = False
        self._brain_has_left = False
        """Whether the brain has shut down cleanly."""

    def run(self) -> int:
        """Run until there is a reason to stop."""
        gc.collect()
        gc.freeze()
        gc.disable()

        heart = self._heart
        brain = self._brain
        brain_fd = brain.fileno()

        while not self._stopping:
            events = self._epoll.poll(self._sleep_ms(boottime_ms()) / 1000)
            now = Now(boottime_ms(), self._wall)
            self._has_unread = False
            if now.ms - self._read_quiet_ms >= QUIET_MS:
                self._read_quiet(now)

            for fd, event_mask in events:
                link = self._link_of.get(fd)
                if link is not None:
                    self._receive(link, now)
                elif fd == brain_fd:
                    if event_mask & select.EPOLLOUT:
                        brain.flush()
                    self._receive_from_brain(now)
                elif self._watchdog is not None and fd == self._watchdog.fileno():
                    self._receive_from_watchdog(self._watchdog, now)

            if brain.closed and not self._may_outlive_the_brain():
                break

            due_ms = heart.deadline_ms
            if due_ms is not None and due_ms <= now.ms:
                if self._read_quiet_ms < now.ms:
                    self._read_quiet(now)
                self._step(Tick(), now)
            self._run_periodic_tasks(now)

            brain.flush()
            if not self._is_direct_path_shared:
                self._share_direct_path()

            # Wait for the socket to become writable exactly while frames are queued for the brain.
            if brain.has_backlog is not self._has_unsent_frames and not brain.closed:
                self._has_unsent_frames = brain.has_backlog
                new_mask = select.EPOLLIN | (select.EPOLLOUT if self._has_unsent_frames else 0)
                self._epoll.modify(brain_fd, new_mask)

        if self._watchdog is not None:
            for note in self._watchdog.finish(DISARM_WAIT_S):
                self._perform(note)
        if brain.closed and not self._brain_has_left:
            return EXIT_NO_BRAIN
        return 0

    def _may_outlive_the_brain(self) -> bool:
        """Return whether the heart keeps running without a brain, to announce that it leaves."""
        if not self._heart.is_leaving:
            return False
        if not self._brain_has_left:
            self._brain_has_left = True
            self._epoll.unregister(self._brain.fileno())
        return True

    def _stop(self, *_: object) -> None:
        self._stopping = True

    def _sleep_ms(self, now_ms: int) -> int:
        due_ms = self._heart.deadline_ms
        if self._has_unread:
            return 0
        if due_ms is None:
            return SLEEP_MS_MAX
        return max(0, min(SLEEP_MS_MAX, due_ms - now_ms))

    # --- the watchdog ---

    def _call_watchdog(self, call: WatchdogCall) -> None:
        if self._watchdog is None:
            settings = self._settings
            finder = WatchdogFinder(
                settings.hardware_root, settings.watchdog, settings.run_dir, settings.state_dir
            )
            self._watchdog = WatchdogThread(
                finder, settings.watchdog_timeout_s, untimed=settings.watchdog_untimed
            )
            self._epoll.register(self._watchdog.fileno(), select.EPOLLIN)

        self._watchdog.submit(call)

    def _receive_from_watchdog(self, watchdog: WatchdogThread, now: Now) -> None:
        for result in watchdog.take_results():
            if isinstance(result, Note):
                self._perform(result)
            else:
                self._step(result, now)

    def _reset_machine(self) -> None:
        self._log("resetting this machine, because its watchdog has not fired", Priority.ERROR)
        self._log(f"the machine cannot be reset: {reset_machine()}", Priority.ERROR)

    # --- input ---

    def _read_quiet(self, now: Now) -> None:
        """Read all quiet heartbeats. A peer would seem dead while its heartbeats are unread."""
        for number in tuple(self._links):
            self._receive_quiet(number, now)
        self._read_quiet_ms = now.ms

    def _receive_quiet(self, link: int, now: Now) -> None:
        """Read the quiet heartbeats of a link, each with its arrival time."""
        bound = self._links[link]
        if bound.quiet is None:
            return
        for _ in range(READS_MAX):
            try:
                data, source, arrived_ms = bound.receive_quiet()
            except BlockingIOError, InterruptedError:
                return
            except OSError as error:
                self._count_error("receive", error)
                return
            # The kernel's timestamp is from the wall clock, which can jump, so it is clamped.
            at_ms = min(max(arrived_ms, self._read_quiet_ms), now.ms)
            self._step(Datagram(link, self._intern_address(source), data), Now(at_ms, now.wall))
        self._has_unread = True

    def _receive(self, link: int, now: Now) -> None:
        """Read up to `READS_MAX` datagrams from a link."""
        receive = self._links[link].socket.recvfrom
        for _ in range(READS_MAX):
            try:
                data, source = receive(DATAGRAM_MAX)
            except BlockingIOError, InterruptedError:
                return
            except OSError as error:
                self._count_error("receive", error)
                return
            self._step(Datagram(link, self._intern_address(source), data), now)

    def _intern_address(self, source: tuple[str, int]) -> Address:
        address = self._sources.get(source)
        if address is None:
            if len(self._sources) > 1024:
                self._sources.clear()
            address = self._sources[source] = Address(source[0], source[1])
        return address

    def _receive_from_brain(self, now: Now) -> None:
        frames = self._brain.receive()
        if frames:
            received = tuple(frame for frame in frames if isinstance(frame, ToHeart))
            assert len(received) == len(frames), "the brain sent a frame of the heart"
            if not self._can_steer_packets:
                received = tuple(frame for frame in received if not isinstance(frame, AskDirect))
            self._step(FromBrain(received), now)

    # --- output ---

    def _step(self, event: HeartEvent, now: Now) -> None:
        for effect in self._heart.step(event, now):
            if effect.__class__ is SendDatagram:
                self._send(effect)
            else:
                self._perform(effect)

    def _send(self, effect: SendDatagram) -> None:
        entry = self._links.get(effect.link)
        if entry is None:
            return
        address = effect.address
        try:
            entry.send(effect.data, address)
        except OSError as error:
            self._count_error("send", error)

    def _perform(self, effect: HeartEffect) -> None:
        if isinstance(effect, ReportToBrain):
            frame = effect.frame
            if isinstance(frame, DirectSessions):
                self._sessions = frame
                self._is_direct_path_shared = False
                return
            if isinstance(frame, HeartStats):
                frame = self._add_io_stats(frame)
            self._brain.put(frame)  # it is sent at the end of this loop iteration
        elif isinstance(effect, StoreDeadline):
            if self._settings.deadline is not None:
                self._settings.deadline.store(effect.deadline)
        elif isinstance(effect, WatchdogCall):
            self._call_watchdog(effect)
        elif isinstance(effect, ResetWithoutWatchdog):
            self._reset_machine()
        elif isinstance(effect, StoreDeathNotices):
            self._store_death_notices(effect)
        elif isinstance(effect, Bind):
            self._unbound = effect.addresses
            self._bind(boottime_ms())
        elif isinstance(effect, Note):
            self._log(effect.text, effect.priority)

    def _share_direct_path(self) -> None:
        """Pass the sessions and sockets of the direct path to the brain, if it can take them."""
        assert self._sessions is not None
        descriptors = {
            link: bound.direct.fileno() for link, bound in self._links.items() if bound.direct
        }
        frame = DirectSessions(self._sessions.sessions, tuple(descriptors))
        self._is_direct_path_shared = self._brain.send_with(frame, list(descriptors.values()))

    def _store_death_notices(self, effect: StoreDeathNotices) -> None:
        self._death_notices = DEATH_NOTICES.encode(effect)
        self._send_death_notices()

    def _send_death_notices(self) -> None:
        """Send the newest death notices to the supervisor, now or, if it is busy, later."""
        if self._supervisor is None or not self._death_notices:
            return
        try:
            self._supervisor.send(self._death_notices, socket.MSG_NOSIGNAL)
        except BlockingIOError, InterruptedError:
            return
        except OSError as error:
            self._count_error("notices", error)
        self._death_notices = b""

    def _add_io_stats(self, frame: HeartStats) -> HeartStats:
        stats = json.loads(frame.text)
        stats["io"] = dict(sorted(self._error_counts.items()))
        stats["io"]["brain.dropped"] = self._brain.dropped
        for peer in stats.get("peers", {}).values():
            for number, link in enumerate(peer["links"]):
                if bound := self._links.get(number):
                    link["route_size"] = bound.route_size(link["address"].partition(" ")[0])
        return HeartStats(json.dumps(stats, separators=(",", ":")).encode())

    # --- links --------------------------------------------------------------------------------

    def _bind(self, now_ms: int) -> None:
        """Listen on the requested addresses. Failed ones are retried."""
        addresses = self._unbound
        self._unbound = ()

        for old in self._links.values():
            self._epoll.unregister(old.socket.fileno())
            self._spare[old.address] = old

        # If the direct path is in use, the brain has copies of the old sockets and needs new ones.
        self._links = {}
        self._link_of = {}
        is_direct_path_used = self._sessions is not None
        self._is_direct_path_shared = not is_direct_path_used
        self._spare_until_ms = now_ms + (SPARE_MS if is_direct_path_used else 0)

        for link, address in enumerate(addresses):
            try:
                bound = self._spare.pop(address, None) or BoundLink(address)
            except OSError as error:
                self._unbound = addresses
                self._bind_due_ms = now_ms + BIND_RETRY_MS
                if f"bind.{link}" not in self._error_counts:
                    self._log(f"link {link} cannot listen on {address.host}: {error.strerror}")
                self._error_counts[f"bind.{link}"] = self._error_counts.get(f"bind.{link}", 0) + 1
                continue

            self._error_counts.pop(f"bind.{link}", None)
            self._links[link] = bound
            self._can_steer_packets = bound.direct is not None
            self._link_of[bound.socket.fileno()] = link
            self._epoll.register(bound.socket.fileno(), select.EPOLLIN)

    def _run_periodic_tasks(self, now: Now) -> None:
        """Do periodic work: read the wall clock, retry failed links, and check the load."""
        if now.ms >= self._wall_due_ms:
            self._wall = datetime.now(UTC)
            self._wall_due_ms = now.ms + WALL_MS
            self._send_death_notices()
            journal.flush_buffered()

        while self._spare and boottime_ms() >= self._spare_until_ms:
            self._spare.popitem()[1].close()
        if self._unbound and now.ms >= self._bind_due_ms:
            self._bind(now.ms)

        if now.ms >= self._pressure_due_ms and self._pressure is not None:
            self._pressure_due_ms = now.ms + PRESSURE_MS
            percent = _pressure_percent(self._pressure)
            if percent:
                self._step(Pressure(percent), now)

    def _count_error(self, operation: str, error: OSError) -> None:
        name = f"{operation}.{errno.errorcode.get(error.errno or 0, 'E')}"
        self._error_counts[name] = self._error_counts.get(name, 0) + 1

    def _log(self, text: str, priority: Priority = Priority.WARNING) -> None:
        """Write a line to the journal."""
        with contextlib.suppress(OSError, ValueError):
            sys.stderr.write(journal.line("heart", text[:_LINE_MAX], priority))


def _pressure_file(kind: str) -> int | None:
    try:
        return os.open(f"/proc/pressure/{kind}", os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return None


def _pressure_percent(fd: int) -> int:
    """Return the share of the last ten seconds in which tasks had to wait, in percent."""
    try:
        text = os.pread(fd, 200, 0)
    except OSError:
        return 0
    _, _, rest = text.partition(b"avg10=")
    integer_part = rest.partition(b".")[0]
    return int(integer_part) if integer_part.isdigit() else 0
