"""The reader: it obeys this node's mailboxes, and feeds the watchdog while it can miss no message.

The watchdog is fed while enough disks were read lately, or else while the node has quorum and is
not being fenced. So after a message is written, the node ends within the time in the reader's mark,
counted from the loss of quorum. A reader that crashes leaves the watchdog armed.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import sys
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Final

from pcsx import realtime
from pcsx.errors import Failed
from pcsx.sbd.daemon_link import DaemonLink, is_daemon_running
from pcsx.sbd.disk import DiskHeader, DiskMessage, ReaderMark, reads_needed, writes_needed
from pcsx.sbd.mailbox import Mailbox, clock_s
from pcsx.sbd.settings import SbdSettings, read_variables, settings_of
from pcsx.sbd_report import ReaderReport
from pcsx.watchdog import SYSRQ, Watchdog, press_reset

_TURN_S: Final = 0.5
_IO_S: Final = 2
"""Time for one read. A disk counts for this long after its next read is due."""
_LAST_READ_S: Final = 10
_RELEASE_S: Final = 10
"""Longest wait until the former holder has closed the watchdog."""
_SBD_PID: Final = Path("/run/sbd.pid")
_KEYS: Final = {DiskMessage.RESET: b"b", DiskMessage.OFF: b"o", DiskMessage.CRASHDUMP: b"c"}


class SbdReader:
    """Reads the disks of *settings*. *end_machine* resets the machine or switches it off."""

    def __init__(
        self, settings: SbdSettings, daemon_link: DaemonLink, kernel_boot: bytes,
        end_machine: Callable[[DiskMessage], None],
    ) -> None:  # fmt: skip
        self._settings, self._daemon_link = settings, daemon_link
        self._kernel_boot, self._end_machine = kernel_boot, end_machine
        self.mailboxes = [
            Mailbox(path, settings.name, kernel_boot, self._obey) for path in settings.disks
        ]
        self.ends = False
        """Whether the reader was asked to end."""
        self._is_fenced = False
        self._watchdog: Watchdog | None = None
        self._watchdog_s = self._fresh_s = self._wait_s = 0
        self._fed_s = 0.0

    def _obey(self, message: DiskMessage) -> None:
        self._is_fenced = True
        self._end_machine(message)

    # --- the start ---

    def find_disks(self) -> DiskHeader:
        """Wait until enough disks are read; return the header of the first of them."""
        for mailbox in self.mailboxes:
            mailbox.start()
        until_s = clock_s() + self._settings.startup_s
        self._until(lambda: self._count(_has_answered) == len(self.mailboxes), _IO_S)
        while not self._has_enough(_has_answered):
            if self.ends or clock_s() > until_s:
                raise Failed(f"too few disks can be read: {self._faults()}")
            time.sleep(_TURN_S)
        headers = [mailbox.header for mailbox in self.mailboxes if mailbox.header is not None]
        if len({header.id for header in headers}) < len(headers) and headers[0].id.strip("0"):
            raise Failed("SBD_DEVICE names one disk twice")
        return headers[0]

    def clear_old_messages(self) -> None:
        """Clear the messages that have fenced an earlier boot, or raise if that is not allowed.

        A disk that appears later keeps its message: it may be one that counts for this boot.
        """
        old = [mailbox for mailbox in self.mailboxes if mailbox.has_old_message]
        if old and self._settings.needs_clean_slot:
            raise Failed(
                f"this node was fenced, and SBD_STARTMODE is clean: {self._faults()}",
                f"For each disk: pcsx stonith sbd device message {old[0].path} "
                f"{self._settings.name} clear; then: systemctl start pcsx",
            )
        for mailbox in old:
            mailbox.clears_old_message = True
            mailbox.hurry()
        self._until(lambda: not any(each.has_old_message for each in old), _LAST_READ_S)
        for mailbox in old:
            mailbox.clears_old_message = False

    def arm(self, watchdog: Watchdog, header: DiskHeader) -> None:
        """Arm *watchdog*, put the mark on the disks, and report to the daemon."""
        self._watchdog_s = watchdog.arm(_RELEASE_S) // 1000
        if not self._watchdog_s:
            raise Failed(watchdog.refused, "To list the watchdogs: pcsx stonith sbd watchdog list")
        self._watchdog, self._fed_s = watchdog, clock_s()
        self._fresh_s = header.loop_s + _IO_S
        reset_s = self._fresh_s + self._watchdog_s
        self._wait_s = max(reset_s, header.msgwait_s)
        for mailbox in self.mailboxes:
            mailbox.mark = ReaderMark(len(self.mailboxes), reset_s, 0, self._kernel_boot)
            mailbox.hurry()
        self._until(lambda: self._has_enough(lambda each: each.is_marked), _LAST_READ_S)

    # --- each turn ---

    def turn(self, now_s: float) -> None:
        """Feed the watchdog if that is safe, and keep the report up to date."""
        if self._watchdog is None or self._is_fenced:
            return
        since_s, daemon_link = now_s - self._fresh_s, self._daemon_link
        has_disks = self._has_enough(lambda each: each.read_s >= since_s)
        daemon_link.needs_quorum = self.ends or not has_disks
        has_quorum = self._settings.trusts_quorum and daemon_link.quorate_s >= since_s
        if has_disks or has_quorum:
            self._watchdog.pet()
            self._fed_s = now_s
        elif now_s >= self._fed_s + self._watchdog_s - _TURN_S:
            self._obey(self._settings.timeout_action)
        ids = tuple(each.header.id for each in self.mailboxes if each.header is not None)
        faults = self._faults(since_s)
        report = "" if self.ends else str(ReaderReport(self._wait_s, ids, faults))
        if report and report != daemon_link.report:
            _log(faults or "all disks are read")
        daemon_link.report = report

    def _faults(self, since_s: float = float("inf")) -> str:
        late = (each for each in self.mailboxes if each.read_s < since_s)
        unknown = "it does not answer" if since_s < float("inf") else ""
        return "; ".join(f"{each.path}: {why}" for each in late if (why := each.fault or unknown))

    def _count(self, holds: Callable[[Mailbox], bool]) -> int:
        return sum(map(holds, self.mailboxes))

    def _has_enough(self, holds: Callable[[Mailbox], bool]) -> bool:
        return self._count(holds) >= reads_needed(len(self.mailboxes))

    def _until(self, holds: Callable[[], bool], limit_s: float) -> bool:
        until_s = clock_s() + limit_s
        while not holds() and clock_s() < until_s:
            self.turn(clock_s())
            time.sleep(0.05)
        return holds()

    # --- the end ---

    def leave(self) -> None:
        """Disarm the watchdog, once no other node can rely on this reader; raise if one might.

        Too few marks must be left for a fencer, or else the quorate nodes must know of the end.
        """
        self.ends = True
        for mailbox in self.mailboxes:
            mailbox.end()
        disks, daemon_link, began_s = len(self.mailboxes), self._daemon_link, clock_s()

        def is_unmarked() -> bool:
            return disks - self._count(lambda each: each.is_unmarked) < writes_needed(disks)

        def is_known() -> bool:
            return daemon_link.reported == "" and daemon_link.quorate_s > began_s

        if is_daemon_running():
            self._until(lambda: daemon_link.reported == "", _IO_S + 1)
        if not self._until(lambda: is_unmarked() or is_known(), _LAST_READ_S) or self._is_fenced:
            raise Failed("other nodes still rely on this reader, so the watchdog stays armed")
        if self._watchdog is not None:
            self._watchdog.disarm()


def _has_answered(mailbox: Mailbox) -> bool:
    return mailbox.has_old_message or not mailbox.fault


def main() -> int:
    """Run the reader of this machine until SIGTERM; return the exit status."""
    try:
        _read(settings_of(read_variables()))
    except Failed as error:
        _log(f"Error: {error}. {error.hint}".strip())
        return 1
    return 0


def _read(settings: SbdSettings) -> None:
    kernel_boot = uuid.UUID(Path("/proc/sys/kernel/random/boot_id").read_text().strip()).bytes
    daemon_link = DaemonLink()
    reader = SbdReader(settings, daemon_link, kernel_boot, _end_machine)
    header = reader.find_disks()
    if not is_daemon_running():
        time.sleep(header.msgwait_s if settings.delay_s is None else settings.delay_s)
    sbd = _running_sbd()
    if sbd is None:  # a message is otherwise meant for this boot, and sbd is about to obey it
        reader.clear_old_messages()
    elif any(mailbox.has_old_message for mailbox in reader.mailboxes):
        raise Failed("sbd runs, and has a message that fences this node")
    for refusal in realtime.take_real_time():
        _log(refusal)
    signal.signal(signal.SIGTERM, lambda *_: setattr(reader, "ends", True))
    watchdog = Watchdog(settings.watchdog, header.watchdog_s)
    if sbd is not None:
        os.kill(sbd, signal.SIGTERM)  # it closes the watchdog, which may go on counting
    reader.arm(watchdog, header)
    daemon_link.start()
    _notify_systemd()
    while not reader.ends:
        reader.turn(clock_s())
        time.sleep(_TURN_S)
    reader.leave()


def _running_sbd() -> int | None:
    """Return the process id of `sbd watch`, or None."""
    with contextlib.suppress(OSError, ValueError):
        pid = int(_SBD_PID.read_text())
        if Path(f"/proc/{pid}/comm").read_text().startswith("sbd"):
            return pid
    return None


def _end_machine(message: DiskMessage) -> None:
    """End the machine at once. If that fails, the watchdog does it: it is not fed any more."""
    with contextlib.suppress(OSError):
        press_reset(SYSRQ, _KEYS[message])


def _notify_systemd() -> None:
    if address := os.environ.get("NOTIFY_SOCKET", ""):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            systemd.sendto(b"READY=1", "\0" + address[1:] if address[0] == "@" else address)


def _log(text: str) -> None:
    with contextlib.suppress(OSError):
        print(text, file=sys.stderr, flush=True)
