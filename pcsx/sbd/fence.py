"""The agent for devices of type `fence_sbd` and `external/sbd`.

Those agents succeed although nothing may read their message, and so does `sbd message` when its
write fails. This agent has sbd write the message, and succeeds only if it saw the message on enough
disks that have the mark of the target's reader, and has waited until the target must have ended.
"""

from __future__ import annotations

import os
import subprocess
import threading
import time
from collections.abc import Callable, Mapping
from typing import Final, TypeVar

from pcsx.errors import Failed
from pcsx.lean import dataclass
from pcsx.sbd.disk import DEADLY, DiskHeader, DiskMessage, ReaderMark, SbdDisk, writes_needed
from pcsx.sbd.program import sbd_command
from pcsx.sbd.settings import disks_in, options_in, read_variables
from pcsx.values import parse_bool, parse_count

_T = TypeVar("_T")

_READ_S: Final = 5.0
"""Longest wait for a disk."""
_WRITE_S: Final = 15.0
"""Longest wait until sbd's message is on the disks."""
_LOOK_S: Final = 0.1


@dataclass(frozen=True, slots=True)
class _Slot:
    """The slot of a node on one disk, as it was read."""

    path: str
    header: DiskHeader
    mark: ReaderMark | None
    message: int


class SbdAgent:
    """One call of the agent, with the *options* from its standard input.

    The fencer adds `limit_ms`, the time for the call; `quorum_ms`, for how long a node that is cut
    off may keep its quorum; and `reader_disks`, the ids of the target's disks if it knows them.
    """

    def __init__(self, options: Mapping[str, str]) -> None:
        self._options, self._began_s = options, time.monotonic()
        listed = options.get("devices") or options.get("sbd_device")
        self._disks = disks_in(listed or read_variables().get("SBD_DEVICE", ""))
        self._target = options.get("plug") or options.get("port") or options.get("nodename", "")
        self._faults: dict[str, str] = {}

    def run(self) -> str:
        """Carry out the action and return its output; raise `Failed` if it fails."""
        action = self._options.get("action", "")
        if not self._disks:
            raise Failed("no disk is named: set the parameter devices")
        if action in ("reboot", "off"):
            dumps = parse_bool(self._options.get("crashdump", ""))
            message = DiskMessage.OFF if action == "off" else DiskMessage.RESET
            self._fence(DiskMessage.CRASHDUMP if dumps else message)
        elif action == "status":
            self._prove_reader()
        elif action in ("list", "monitor"):
            self._command()
            found = self._on_disks(lambda _, disk: list(disk.slots()))
            if len(found) < writes_needed(len(self._disks)):
                raise self._failure("too few disks can be read")
            return "".join(f"{name}\n" for name in sorted({n for names in found for n in names}))
        elif action != "validate-all":
            raise Failed(f"sbd does not have the action '{action}'")
        return ""

    def _fence(self, message: DiskMessage) -> None:
        command = self._command("message", self._target, message.name.lower())
        time.sleep(parse_count(self._options.get("delay", "")) or 0)
        slots, needed = self._marked()
        wait_s = self._wait_s(slots)
        left_s = self._began_s + self._number_ms("limit_ms") / 1000 - time.monotonic()
        if "limit_ms" in self._options and left_s < wait_s:
            raise Failed(
                f"the message needs {wait_s:.0f} s, but only {left_s:.0f} s of the timeout are "
                "left: raise stonith-timeout"
            )
        self._require_own_slot_empty()
        paths = {slot.path for slot in slots}
        null = subprocess.DEVNULL
        with subprocess.Popen(command, stdin=null, stdout=null, stderr=null) as sbd:
            try:
                self._await_message(paths, needed, sbd)
                # From here on, a reader that ends in good order has seen the message.
                until_s = time.monotonic() + wait_s
                if len(paths & {slot.path for slot in self._marked()[0]}) < needed:
                    raise self._failure(f"the reader on {self._target} has ended")
                time.sleep(max(0.0, until_s - time.monotonic()))
            finally:
                sbd.kill()

    def _await_message(self, paths: set[str], needed: int, sbd: subprocess.Popen[bytes]) -> None:
        until_s, written = time.monotonic() + _WRITE_S, set[str]()
        while True:
            is_over = sbd.poll() is not None or time.monotonic() > until_s
            written |= {slot.path for slot in self._slots(self._target) if slot.message in DEADLY}
            if len(written & paths) >= needed:
                return
            if is_over:
                raise self._failure("sbd has written its message to too few disks")
            time.sleep(_LOOK_S)

    def _require_own_slot_empty(self) -> None:
        """Raise if this node is being fenced itself: of two nodes, the first to write survives."""
        name = dict(options_in(read_variables())).get("-n") or os.environ.get("PCSX_NODE", "")
        slots = self._slots(name) if name else []
        if sum(slot.message in DEADLY for slot in slots) >= writes_needed(len(self._disks)):
            raise Failed(f"{name} is being fenced itself")

    def _prove_reader(self) -> None:
        """Raise unless the target's reader renews its mark on enough disks."""
        self._command()
        slots, needed = self._marked()
        before = {slot.path: slot.mark for slot in slots}
        until_s = time.monotonic() + max(slot.mark.reset_s for slot in slots if slot.mark)
        while sum(before.get(s.path, s.mark) != s.mark for s in self._marked()[0]) < needed:
            if time.monotonic() > until_s:
                raise self._failure(f"the reader on {self._target} does not read its slot")
            time.sleep(2 * _LOOK_S)

    def _marked(self) -> tuple[list[_Slot], int]:
        """Return the target's slots with its reader's mark, and how many need the message."""
        known = self._options.get("reader_disks", "")
        found = self._slots(self._target)
        slots = [s for s in found if s.mark and (not known or s.header.id in known.split(","))]
        # Two paths may lead to one disk. The oldest format has no ids.
        slots = list({slot.header.id.strip("0") or slot.path: slot for slot in slots}.values())
        if not slots:
            raise self._failure(f"no reader on {self._target} has marked these disks")
        needed = writes_needed(max(slot.mark.disks for slot in slots if slot.mark))
        if len(slots) < needed:
            raise self._failure(f"{needed} disks of {self._target} are needed, not {len(slots)}")
        return slots, needed

    def _wait_s(self, slots: list[_Slot]) -> float:
        reset_s = max(slot.mark.reset_s for slot in slots if slot.mark)
        own_s = (reset_s + self._number_ms("quorum_ms") / 1000) * 1.01  # clocks differ in speed
        return max(own_s, *(slot.header.msgwait_s for slot in slots))

    def _slots(self, node: str) -> list[_Slot]:
        def read(path: str, disk: SbdDisk) -> _Slot:
            slot = disk.slot_of(node)
            return _Slot(path, disk.header, disk.mark(slot), disk.message(slot))

        return self._on_disks(read)

    def _on_disks(self, read: Callable[[str, SbdDisk], _T]) -> list[_T]:
        """Return what *read* finds on each disk. A disk that hangs is not asked again."""
        found: dict[str, _T] = {}

        def work(path: str) -> None:
            try:
                with SbdDisk(path) as disk:
                    found[path] = read(path, disk)
            except OSError as error:
                self._faults[path] = error.strerror or str(error)

        hanging = {thread.name for thread in threading.enumerate()}
        threads = [
            threading.Thread(target=work, args=(path,), name=path, daemon=True)
            for path in self._disks
            if path not in hanging
        ]
        for thread in threads:
            thread.start()
        until_s = time.monotonic() + _READ_S
        for thread in threads:
            thread.join(max(0.0, until_s - time.monotonic()))
            if thread.is_alive():
                self._faults[thread.name] = "it does not answer"
        return [found[path] for path in self._disks if path in found]

    def _command(self, *words: str) -> list[str]:
        return sbd_command(self._disks, *words, program=self._options.get("sbd_path", ""))

    def _number_ms(self, name: str) -> int:
        return parse_count(self._options.get(name, "")) or 0

    def _failure(self, text: str) -> Failed:
        return Failed("; ".join([text, *(f"{path}: {why}" for path, why in self._faults.items())]))
