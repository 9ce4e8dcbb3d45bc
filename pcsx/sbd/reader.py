"""The SBD reader, which replaces `sbd watch`: it polls this node's mailboxes and pets the watchdog.

It pets the watchdog only if it has recently read enough disks, or if the node is quorate and not
being fenced. It also keeps a *mark* on each disk, which states how long the node takes to reset. So
once a fencing message is written, the node resets within that time, counted from its loss of
quorum. If the reader crashes, the watchdog stays armed.
"""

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

from pcsx.cib.state.sbd_report import ReaderReport
from pcsx.errors import Failed
from pcsx.sbd.daemon_link import DaemonLink, is_daemon_running
from pcsx.sbd.disk import DiskHeader, DiskMessage, ReaderMark, reads_needed, writes_needed
from pcsx.sbd.mailbox import Mailbox, clock_s
from pcsx.sbd.settings import SbdSettings, parse_settings, read_variables
from pcsx.system import realtime
from pcsx.system.watchdog import SYSRQ, Watchdog, press_reset

_TICK_S: Final = 0.5
_READ_TIMEOUT_S: Final = 2
"""The time allowed for one read. A disk still counts this long after its next read is due."""
_MAILBOX_WAIT_S: Final = 10
_WATCHDOG_RELEASE_S: Final = 10
"""How long to wait for the previous holder to close the watchdog."""
_SBD_PID: Final = Path("/run/sbd.pid")
_SYSRQ_KEYS: Final = {DiskMessage.RESET: b"b", DiskMessage.OFF: b"o", DiskMessage.CRASHDUMP: b"c"}


class SbdReader:
    """Reads the disks of *settings*. *self_fence* resets or powers off the machine."""

    def __init__(
        self,
        settings: SbdSettings,
        daemon_link: DaemonLink,
        kernel_boot: bytes,
        self_fence: Callable[[DiskMessage], None],
    ) -> None:
        self._settings = settings
        self._daemon_link = daemon_link
        self._kernel_boot = kernel_boot
        self._reset_machine = self_fence
        self.mailboxes = [
            Mailbox(path, settings.name, kernel_boot, self._self_fence) for path in settings.disks
        ]
        self.is_stopping = False
        """Whether the reader was asked to exit."""
        self._is_fenced = False
        self._watchdog: Watchdog | None = None
        self._watchdog_s = self._max_read_age_s = self._fence_wait_s = 0
        self._petted_s = 0.0
        self._pet_error = ""

    def _self_fence(self, message: DiskMessage) -> None:
        self._is_fenced = True
        self._reset_machine(message)

    # --- startup ---

    def find_disks(self) -> DiskHeader:
        """Wait until enough disks have been read, and return the first one's header."""
        for mailbox in self.mailboxes:
            mailbox.start()
        deadline_s = clock_s() + self._settings.startup_s
        self._wait_until(
            lambda: self._count(_has_responded) == len(self.mailboxes), _READ_TIMEOUT_S
        )
        while not self._has_enough(_has_responded):
            if self.is_stopping or clock_s() > deadline_s:
                raise Failed(f"not enough disks are readable: {self._describe_faults()}")
            time.sleep(_TICK_S)
        headers = [mailbox.header for mailbox in self.mailboxes if mailbox.header is not None]
        # Counting one disk twice would let the reader miss a message on the majority.
        if len({header.id for header in headers}) < len(headers) and headers[0].id.strip("0"):
            raise Failed("SBD_DEVICE lists the same disk twice")
        return headers[0]

    def clear_old_messages(self) -> None:
        """Clear the messages that fenced an earlier boot, or raise if that is not allowed.

        A disk that appears later keeps its message, which could be meant for this boot.
        """
        stale_mailboxes = [mailbox for mailbox in self.mailboxes if mailbox.has_old_message]
        if stale_mailboxes and self._settings.needs_clean_slot:
            raise Failed(
                f"this node was fenced, and SBD_STARTMODE is clean: {self._describe_faults()}",
                f"For each disk, run pcsx stonith sbd device message {stale_mailboxes[0].path} "
                f"{self._settings.name} clear. Then run: systemctl start pcsx",
            )
        for mailbox in stale_mailboxes:
            mailbox.clears_old_message = True
            mailbox.wake()
        self._wait_until(
            lambda: not any(mailbox.has_old_message for mailbox in stale_mailboxes), _MAILBOX_WAIT_S
        )
        for mailbox in stale_mailboxes:
            mailbox.clears_old_message = False

    def arm(self, watchdog: Watchdog, header: DiskHeader) -> None:
        """Arm *watchdog*, put the mark on the disks, and report to the daemon."""
        self._watchdog_s = watchdog.arm(_WATCHDOG_RELEASE_S) // 1000
        if not self._watchdog_s:
            raise Failed(watchdog.refused, "To list the watchdogs: pcsx stonith sbd watchdog list")
        self._petted_s = clock_s()
        self._watchdog = watchdog
        self._max_read_age_s = header.loop_s + _READ_TIMEOUT_S
        reset_s = self._max_read_age_s + self._watchdog_s
        self._fence_wait_s = max(reset_s, header.msgwait_s)
        for mailbox in self.mailboxes:
            mailbox.mark = ReaderMark(len(self.mailboxes), reset_s, 0, self._kernel_boot)
            mailbox.wake()
        self._wait_until(
            lambda: self._has_enough(lambda mailbox: mailbox.is_marked), _MAILBOX_WAIT_S
        )

    # --- main loop ---

    def tick(self, now_s: float) -> None:
        """Pet the watchdog if that is safe, and keep the report up to date."""
        # After a fencing message, petting would keep the node alive if the reset has failed.
        if self._watchdog is None or self._is_fenced:
            return
        fresh_since_s = now_s - self._max_read_age_s
        daemon_link = self._daemon_link
        has_disks = self._has_enough(lambda mailbox: mailbox.read_s >= fresh_since_s)
        daemon_link.needs_quorum = self.is_stopping or not has_disks
        has_quorum = self._settings.trusts_quorum and daemon_link.quorate_s >= fresh_since_s
        if has_disks or has_quorum:
            self._pet(self._watchdog)
            self._petted_s = now_s
        elif now_s >= self._petted_s + self._watchdog_s - _TICK_S:
            self._self_fence(self._settings.timeout_action)
        ids = tuple(mailbox.header.id for mailbox in self.mailboxes if mailbox.header is not None)
        faults = self._describe_faults(fresh_since_s)
        report = "" if self.is_stopping else str(ReaderReport(self._fence_wait_s, ids, faults))
        if report and report != daemon_link.report:
            _log(faults or "all disks are readable")
        daemon_link.report = report

    def _pet(self, watchdog: Watchdog) -> None:
        error = watchdog.pet()
        if error != self._pet_error:
            _log(f"the watchdog rejects feeds ({error})" if error else "the watchdog works again")
        self._pet_error = error

    def _describe_faults(self, since_s: float = float("inf")) -> str:
        stale = (mailbox for mailbox in self.mailboxes if mailbox.read_s < since_s)
        default_reason = "it is not responding" if since_s < float("inf") else ""
        return "; ".join(
            f"{mailbox.path}: {reason}"
            for mailbox in stale
            if (reason := mailbox.fault or default_reason)
        )

    def _count(self, condition: Callable[[Mailbox], bool]) -> int:
        return sum(map(condition, self.mailboxes))

    def _has_enough(self, condition: Callable[[Mailbox], bool]) -> bool:
        return self._count(condition) >= reads_needed(len(self.mailboxes))

    def _wait_until(self, condition: Callable[[], bool], timeout_s: float) -> bool:
        deadline_s = clock_s() + timeout_s
        while not condition() and clock_s() < deadline_s:
            self.tick(clock_s())
            time.sleep(0.05)
        return condition()

    # --- shutdown ---

    def shut_down(self) -> None:
        """Disarm the watchdog, once no other node can rely on this reader; raise if one might.

        That is the case if too few marks remain for fencing to succeed, or if the quorate nodes
        know that the reader is exiting. Otherwise fencing would succeed with a message that nobody
        reads.
        """
        self.is_stopping = True
        for mailbox in self.mailboxes:
            mailbox.stop()
        disks = len(self.mailboxes)
        daemon_link = self._daemon_link
        started_s = clock_s()

        def is_unmarked() -> bool:
            return disks - self._count(lambda mailbox: mailbox.is_unmarked) < writes_needed(disks)

        def is_exit_known() -> bool:
            return daemon_link.reported == "" and daemon_link.quorate_s > started_s

        if is_daemon_running():
            self._wait_until(lambda: daemon_link.reported == "", _READ_TIMEOUT_S + 1)
        if (
            not self._wait_until(lambda: is_unmarked() or is_exit_known(), _MAILBOX_WAIT_S)
            or self._is_fenced
        ):
            raise Failed("other nodes still rely on this SBD reader, so the watchdog stays armed")
        if self._watchdog is not None and (error := self._watchdog.disarm()):
            raise Failed(f"cannot disarm the watchdog ({error}), so the machine might be reset")


def _has_responded(mailbox: Mailbox) -> bool:
    return mailbox.has_old_message or not mailbox.fault


def main() -> int:
    """Run the reader of this machine until SIGTERM; return the exit status."""
    try:
        _run_reader(parse_settings(read_variables()))
    except Failed as error:
        # The prefix is the journal's priority `err`, by which `service.py` finds this line.
        _log(f"<3>{error}. {error.hint}".strip())
        return 1
    return 0


def _run_reader(settings: SbdSettings) -> None:
    kernel_boot = uuid.UUID(Path("/proc/sys/kernel/random/boot_id").read_text().strip()).bytes
    daemon_link = DaemonLink()
    reader = SbdReader(settings, daemon_link, kernel_boot, _reset_machine)
    header = reader.find_disks()

    if not is_daemon_running():
        time.sleep(header.msgwait_s if settings.delay_s is None else settings.delay_s)

    sbd_pid = _sbd_pid()
    if sbd_pid is None:  # while sbd is running, a message is meant for this boot
        reader.clear_old_messages()
    elif any(mailbox.has_old_message for mailbox in reader.mailboxes):
        raise Failed("sbd is running, and its disks contain a fencing message for this node")

    for refusal in realtime.take_real_time():
        _log(refusal)
    signal.signal(signal.SIGTERM, lambda *_: setattr(reader, "is_stopping", True))

    watchdog = Watchdog(settings.watchdog, header.watchdog_s)
    if sbd_pid is not None:
        os.kill(sbd_pid, signal.SIGTERM)  # sbd closes the watchdog, which might keep counting
    reader.arm(watchdog, header)
    daemon_link.start()
    _notify_systemd()

    while not reader.is_stopping:
        reader.tick(clock_s())
        time.sleep(_TICK_S)
    reader.shut_down()


def _sbd_pid() -> int | None:
    """Return the process id of `sbd watch`, or None."""
    with contextlib.suppress(OSError, ValueError):
        pid = int(_SBD_PID.read_text())
        if Path(f"/proc/{pid}/comm").read_text().startswith("sbd"):
            return pid
    return None


def _reset_machine(message: DiskMessage) -> None:
    """Reset or power off at once. If that fails, the watchdog fires, as it is no longer petted."""
    with contextlib.suppress(OSError):
        press_reset(SYSRQ, _SYSRQ_KEYS[message])


def _notify_systemd() -> None:
    if address := os.environ.get("NOTIFY_SOCKET", ""):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            systemd.sendto(b"READY=1", "\0" + address[1:] if address[0] == "@" else address)


def _log(text: str) -> None:
    with contextlib.suppress(OSError):
        print(text, file=sys.stderr, flush=True)
