"""The fence agent for devices of type `fence_sbd` and `external/sbd`.

The stock agents succeed even if nothing reads their message, and so does `sbd message` when its
write fails. This agent lets sbd write the message, and then verifies it. The target's *reader*
(pcsx's `sbd watch`) keeps a *mark* in its slot while it is watching. Fencing succeeds only after
the message was seen on enough marked disks, and the target has had time to reset.
"""

import os
import subprocess
import threading
import time
from collections.abc import Callable, Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.errors import Failed
from pcsx.sbd.disk import (
    FENCING_MESSAGES,
    DiskHeader,
    DiskMessage,
    ReaderMark,
    SbdDisk,
    writes_needed,
)
from pcsx.sbd.program import sbd_command
from pcsx.sbd.settings import parse_disks, parse_options, read_variables
from pcsx.values import parse_bool, parse_count

_READ_TIMEOUT_S: Final = 5.0
"""How long to wait for a disk."""
_WRITE_TIMEOUT_S: Final = 15.0
"""How long to wait for sbd's message to appear on the disks."""
_POLL_S: Final = 0.1


@dataclass(frozen=True, slots=True)
class _Slot:
    """The slot of a node on one disk, as it was read."""

    path: str
    header: DiskHeader
    mark: ReaderMark | None
    message: int


class SbdAgent:
    """One invocation of the agent, with the *options* from its standard input.

    The fencer adds `limit_ms`, the timeout; `quorum_ms`, how long a partitioned node can remain
    quorate; and `reader_disks`, the IDs of the target's disks, if it knows them.
    """

    def __init__(self, options: Mapping[str, str]) -> None:
        self._options = options
        self._started_s = time.monotonic()
        devices = options.get("devices") or options.get("sbd_device")
        self._disks = parse_disks(devices or read_variables().get("SBD_DEVICE", ""))
        self._target = options.get("plug") or options.get("port") or options.get("nodename", "")
        self._disk_errors: dict[str, str] = {}

    def run(self) -> str:
        """Run the action and return its output; raise `Failed` if it fails."""
        action = self._options.get("action", "")
        if not self._disks:
            raise Failed("no disk is configured; set the devices parameter")

        if action in ("reboot", "off"):
            wants_crashdump = parse_bool(self._options.get("crashdump", ""))
            message = DiskMessage.OFF if action == "off" else DiskMessage.RESET
            self._fence(DiskMessage.CRASHDUMP if wants_crashdump else message)
        elif action == "status":
            self._verify_reader()
        elif action in ("list", "monitor"):
            self._sbd_command()
            nodes_by_disk = self._read_disks(lambda _, disk: list(disk.slots()))
            if len(nodes_by_disk) < writes_needed(len(self._disks)):
                raise self._build_error("not enough disks are readable")
            return "".join(
                f"{name}\n" for name in sorted({node for names in nodes_by_disk for node in names})
            )
        elif action != "validate-all":
            raise Failed(f"sbd does not support the action '{action}'")
        return ""

    def _fence(self, message: DiskMessage) -> None:
        command = self._sbd_command("message", self._target, message.name.lower())
        time.sleep(parse_count(self._options.get("delay", "")) or 0)

        slots, needed = self._marked_slots()
        wait_s = self._reset_wait_s(slots)
        remaining_s = self._started_s + self._option_ms("limit_ms") / 1000 - time.monotonic()
        if "limit_ms" in self._options and remaining_s < wait_s:
            raise Failed(
                f"fencing takes {wait_s:.0f} s, but only {remaining_s:.0f} s are left before the "
                "timeout; increase stonith-timeout"
            )

        self._require_own_slot_empty()
        paths = {slot.path for slot in slots}
        null = subprocess.DEVNULL
        with subprocess.Popen(command, stdin=null, stdout=null, stderr=null) as sbd:
            try:
                self._await_message(paths, needed, sbd)
                # A reader that exits cleanly removes its mark and disarms the watchdog. If the
                # mark is still there now, the reader will see the message before it exits.
                deadline_s = time.monotonic() + wait_s
                if len(paths & {slot.path for slot in self._marked_slots()[0]}) < needed:
                    raise self._build_error(f"the SBD reader on {self._target} has exited")
                time.sleep(max(0.0, deadline_s - time.monotonic()))
            finally:
                sbd.kill()

    def _await_message(self, paths: set[str], needed: int, sbd: subprocess.Popen[bytes]) -> None:
        deadline_s = time.monotonic() + _WRITE_TIMEOUT_S
        written = set[str]()
        while True:
            is_finished = sbd.poll() is not None or time.monotonic() > deadline_s
            written |= {
                slot.path
                for slot in self._read_slots(self._target)
                if slot.message in FENCING_MESSAGES
            }
            if len(written & paths) >= needed:
                return
            if is_finished:
                raise self._build_error("sbd could not write its message to enough disks")
            time.sleep(_POLL_S)

    def _require_own_slot_empty(self) -> None:
        """Raise if this node is being fenced, or both nodes of a fence race would be reset."""
        name = dict(parse_options(read_variables())).get("-n") or os.environ.get("PCSX_NODE", "")
        slots = self._read_slots(name) if name else []
        if sum(slot.message in FENCING_MESSAGES for slot in slots) >= writes_needed(
            len(self._disks)
        ):
            raise Failed(f"{name} is itself being fenced")

    def _verify_reader(self) -> None:
        """Raise unless the target's reader renews its mark on enough disks."""
        self._sbd_command()
        slots, needed = self._marked_slots()
        before = {slot.path: slot.mark for slot in slots}
        deadline_s = time.monotonic() + max(slot.mark.reset_s for slot in slots if slot.mark)
        while (
            sum(before.get(slot.path, slot.mark) != slot.mark for slot in self._marked_slots()[0])
            < needed
        ):
            if time.monotonic() > deadline_s:
                raise self._build_error(f"the SBD reader on {self._target} is not reading its slot")
            time.sleep(2 * _POLL_S)

    def _marked_slots(self) -> tuple[list[_Slot], int]:
        """Return the target's marked slots, and how many of them must receive the message."""
        reader_disks = self._options.get("reader_disks", "")
        all_slots = self._read_slots(self._target)
        slots = [
            slot
            for slot in all_slots
            if slot.mark and (not reader_disks or slot.header.id in reader_disks.split(","))
        ]

        # Two paths to the same disk must not count twice. The oldest format has no IDs.
        slots = list({slot.header.id.strip("0") or slot.path: slot for slot in slots}.values())
        if not slots:
            raise self._build_error(
                f"no SBD reader on {self._target} has registered on these disks"
            )

        needed = writes_needed(max(slot.mark.disks for slot in slots if slot.mark))
        if len(slots) < needed:
            raise self._build_error(
                f"fencing {self._target} requires {needed} disks, "
                f"but only {len(slots)} could be found"
            )
        return slots, needed

    def _reset_wait_s(self, slots: list[_Slot]) -> float:
        reset_s = max(slot.mark.reset_s for slot in slots if slot.mark)
        bound_s = (reset_s + self._option_ms("quorum_ms") / 1000) * 1.01  # allow for clock drift
        return max(bound_s, *(slot.header.msgwait_s for slot in slots))

    def _read_slots(self, node: str) -> list[_Slot]:
        def read(path: str, disk: SbdDisk) -> _Slot:
            slot = disk.slot_of(node)
            return _Slot(path, disk.header, disk.mark(slot), disk.message(slot))

        return self._read_disks(read)

    def _read_disks[T](self, read: Callable[[str, SbdDisk], T]) -> list[T]:
        """Return the result of *read* for each disk, skipping those with a hung read."""
        results: dict[str, T] = {}

        def read_disk(path: str) -> None:
            try:
                with SbdDisk(path) as disk:
                    results[path] = read(path, disk)
            except OSError as error:
                self._disk_errors[path] = error.strerror or str(error)

        hung_paths = {thread.name for thread in threading.enumerate()}
        threads = [
            threading.Thread(target=read_disk, args=(path,), name=path, daemon=True)
            for path in self._disks
            if path not in hung_paths
        ]
        for thread in threads:
            thread.start()
        deadline_s = time.monotonic() + _READ_TIMEOUT_S
        for thread in threads:
            thread.join(max(0.0, deadline_s - time.monotonic()))
            if thread.is_alive():
                self._disk_errors[thread.name] = "it is not responding"
        return [results[path] for path in self._disks if path in results]

    def _sbd_command(self, *arguments: str) -> list[str]:
        return sbd_command(self._disks, *arguments, program=self._options.get("sbd_path", ""))

    def _option_ms(self, name: str) -> int:
        return parse_count(self._options.get(name, "")) or 0

    def _build_error(self, text: str) -> Failed:
        return Failed(
            "; ".join([text, *(f"{path}: {reason}" for path, reason in self._disk_errors.items())])
        )
