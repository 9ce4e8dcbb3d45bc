"""The watchdog device, and an immediate reset of this machine.

A watchdog is used only if it is reliable: it must reset the machine after its timeout even if the
process that opened it has exited, and be disarmed only by the magic close character `V`. A driver
with `nowayout` cannot be disarmed at all. In that case a *keeper*, a shell process that outlives
the daemon, pets the device until a daemon arms it again. An armed device also has a holder,
without which the death of its process would feed it (`watchdog_holder.py`).

Any call to a device can block. `ipmi_watchdog` waits for the BMC, despite `O_NONBLOCK`.
"""

import contextlib
import ctypes
import errno
import fcntl
import os
import signal
import struct
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Final

from pcsx.system.watchdog_holder import DeviceHolder, kill_orphaned_holders


def ioctl_read_bit(machine: str) -> int:
    """Return the ioctl direction bit `_IOC_READ`, which depends on the architecture."""
    return 0x40000000 if machine.startswith(("ppc", "mips", "sparc", "alpha")) else 0x80000000


# linux/watchdog.h
_GET_SUPPORT: Final = ioctl_read_bit(os.uname().machine) | 0x285700
_SET_TIMEOUT: Final = 0xC0045706
_GET_TIMEOUT: Final = ioctl_read_bit(os.uname().machine) | 0x045707
_SET_PRETIMEOUT: Final = 0xC0045708
_GET_PRETIMEOUT: Final = ioctl_read_bit(os.uname().machine) | 0x045709
_SET_OPTIONS: Final = ioctl_read_bit(os.uname().machine) | 0x045704
_DISABLE_CARD: Final = 1
_INFO: Final = struct.Struct("II32s")
_MAGIC_CLOSE: Final = 0x0100
_ALARM_ONLY: Final = 0x0400
_UNSUPPORTED: Final = (errno.EINVAL, errno.ENOTTY, errno.EOPNOTSUPP)
"""How a working driver rejects a request or a value that it does not support."""
IPMI: Final = "IPMI"
"""The identity of Linux's `ipmi_watchdog`. It reports no options, but only `V` disarms it."""
IPMI_ACTION: Final = "/sys/module/ipmi_watchdog/parameters/action"
# linux/reboot.h
_AUTOBOOT: Final = 0x01234567
_POWER_OFF: Final = 0x4321FEDC

SYSRQ: Final = "/proc/sysrq-trigger"
INITIAL_PID_NAMESPACE: Final = "pid:[4026531836]"
"""The initial PID namespace, as opposed to a container's."""

KEEPER: Final = "pcsx-watchdog"
"""The name of the process that pets a device that cannot be disarmed."""
_PET_OPEN_DEVICE: Final = "while printf . >&3; do sleep 0.5 3>&-; done"
_PET_BY_REOPENING: Final = 'while printf . >"$1"; do sleep 1; done'
_KEEPER_EXIT_S: Final = 0.5
"""How long to wait for the keeper to exit, in seconds."""


class _UnreliableError(Exception):
    """The device works, but would not reset the machine when it should."""


class Watchdog:
    """The device at *path* (empty for none) with a timeout of *timeout_s*. Only `arm` opens it.

    *untimed* accepts a pipe instead of a device, for tests. Its reader must know the timeout.
    """

    def __init__(self, path: str, timeout_s: int, *, untimed: bool = False) -> None:
        self._path = path
        self._timeout_s = timeout_s
        self._untimed = untimed
        self._fd = -1
        self._holder: DeviceHolder | None = None
        self._has_failed = False
        self.identity = ""
        """The name that the driver reports."""
        self.refused = ""
        """The reason why `arm` failed."""

    def arm(self, busy_s: float = 0) -> int:
        """Open the device, which then resets the machine unless petted; return the timeout in ms.

        0 means that there is no device, or that it is not reliable; `refused` has the reason. A
        busy device is retried for *busy_s* seconds.
        """
        self.refused = ""
        if not self._path:
            return 0

        try:
            if self._fd < 0:
                self._fd = _open_device(self._path, busy_s)
            if not self._untimed:
                self._check_driver()
                self._timeout_s = self._set_timeout()
            os.write(self._fd, b"\0")  # IPMI's timer starts only now
            self._ensure_holder()
        except _UnreliableError as error:
            self.refused = f"{self.identity} at {self._path} {error}"
        except OSError as error:
            busy = " (another program has it open)" if error.errno == errno.EBUSY else ""
            self.refused = f"cannot use the watchdog {self._path}: {error.strerror}{busy}"
        else:
            return self._timeout_s * 1000

        self.disarm()
        return 0

    def _ensure_holder(self) -> None:
        if self._holder is None:
            self._holder = DeviceHolder(self._path, self._fd, self._timeout_s)
        self._holder.ensure_running()

    def _check_driver(self) -> None:
        options, self.identity = _get_support(self._fd)
        if flaw := find_flaw(self.identity, options):
            raise _UnreliableError(flaw)

        # The other nodes would start this node's services while it is still running them.
        if self.identity == IPMI and _ipmi_action() == "none":
            raise _UnreliableError(
                "does not reset the machine, because ipmi_watchdog was loaded with action=none"
            )

    def _set_timeout(self) -> int:
        """Set the timeout, and return the one that the driver really has, in seconds."""
        # A pretimeout can panic the kernel that long before the timeout. For hpwdt it is 9 s.
        if self._pretimeout_s():
            self._set(_SET_PRETIMEOUT, 0)
        self._set(_SET_TIMEOUT, self._timeout_s)

        if pretimeout_s := self._pretimeout_s():
            raise _UnreliableError(f"has a pretimeout of {pretimeout_s} s that cannot be cleared")

        # A driver may round the timeout, or support only one.
        timeout_s = self._get(_GET_TIMEOUT)
        if timeout_s <= 0:
            raise _UnreliableError("does not report its timeout")
        return timeout_s

    def _pretimeout_s(self) -> int:
        try:
            return self._get(_GET_PRETIMEOUT)
        except OSError as error:
            if error.errno not in _UNSUPPORTED:
                raise
            return 0

    def _get(self, request: int) -> int:
        reply = fcntl.ioctl(self._fd, request, struct.pack("i", 0))
        return int(struct.unpack("i", reply)[0])

    def _set(self, request: int, value: int) -> None:
        """Set a value if the driver supports it. The caller reads it back."""
        try:
            fcntl.ioctl(self._fd, request, struct.pack("i", value))
        except OSError as error:
            # IPMI's driver reports back whatever it was given, even if the BMC has rejected it.
            if self.identity == IPMI or error.errno not in _UNSUPPORTED:
                raise

    def pet(self) -> str:
        """Restart the device's timer; return the reason if that fails."""
        if self._fd < 0:
            return "it is not armed"

        try:
            # A BMC that has restarted may be back with other settings.
            if self._has_failed and self.identity == IPMI:
                self._set(_SET_TIMEOUT, self._timeout_s)
            os.write(self._fd, b"\0")
            self._ensure_holder()
        except OSError as error:
            self._has_failed = True
            return _describe(error)

        self._has_failed = False
        return ""

    def disarm(self) -> str:
        """Disarm and close the device; return the reason if its timer may still be running."""
        if self._fd < 0:
            return ""

        # Only the last close disarms the device.
        if self._holder is not None:
            self._holder.stop()
            self._holder = None

        failure = ""
        try:
            if is_nowayout(self._fd):
                _start_keeper(_PET_OPEN_DEVICE, self._path, self._fd)
            else:
                os.write(self._fd, b"V")
        except OSError as error:
            failure = _describe(error)

        with contextlib.suppress(OSError):  # the descriptor is released in any case
            os.close(self._fd)
        self._fd = -1
        return failure


def find_flaw(identity: str, options: int) -> str:
    """Return why a driver with these option flags cannot be relied on, or ""."""
    if options & _ALARM_ONLY:
        return "only raises an alarm, and does not reset the machine"
    if identity != IPMI and not options & _MAGIC_CLOSE:
        return "stops its timer when the process that opened it exits"
    return ""


def _describe(error: OSError) -> str:
    return error.strerror or type(error).__name__


def _get_support(fd: int) -> tuple[int, str]:
    """Return the option flags and the identity that the driver reports."""
    options, _, identity = _INFO.unpack(fcntl.ioctl(fd, _GET_SUPPORT, bytes(_INFO.size)))
    return options, identity.partition(b"\0")[0].decode(errors="replace")


def _ipmi_action() -> str:
    """Return what the BMC does on a timeout. The driver's default is a reset."""
    try:
        return Path(IPMI_ACTION).read_text().strip()
    except FileNotFoundError:
        return "reset"


def _is_ipmi(fd: int) -> bool:
    try:
        return _get_support(fd)[1] == IPMI
    except OSError:
        return False


def _open_device(path: str, busy_s: float) -> int:
    """Open the device, retrying because the kernel releases it only after its holder has exited."""
    had_keeper = _stop_keepers(path)
    began = time.monotonic()
    deadline = began + max(busy_s, _KEEPER_EXIT_S if had_keeper else 0)
    while True:
        if kill_orphaned_holders(path):
            deadline = max(deadline, began + _KEEPER_EXIT_S)
        try:
            return os.open(path, os.O_WRONLY | os.O_CLOEXEC | os.O_NONBLOCK)
        except OSError as error:
            if error.errno != errno.EBUSY or time.monotonic() >= deadline:
                if had_keeper:
                    _start_keeper(_PET_BY_REOPENING, path)
                raise
        time.sleep(0.01)


def is_nowayout(fd: int) -> bool:
    """Return whether the driver never stops the device (`nowayout`).

    If the kernel lacks the sysfs attribute, find out by trying to disable the device.
    """
    device = os.fstat(fd).st_rdev
    sysfs_paths = [f"/sys/dev/char/{os.major(device)}:{os.minor(device)}/nowayout"]
    # /dev/watchdog is an alias of the first device, except for IPMI: there, watchdog0 belongs to
    # another driver, whose setting could make us leave an armed device behind.
    if os.major(device) == 10 and not _is_ipmi(fd):
        sysfs_paths.append("/sys/class/watchdog/watchdog0/nowayout")
    for path in sysfs_paths:
        with contextlib.suppress(OSError):
            return Path(path).read_text().strip() == "1"
    try:
        fcntl.ioctl(fd, _SET_OPTIONS, struct.pack("i", _DISABLE_CARD))
    except OSError as error:
        return error.errno == errno.EBUSY
    return False


def offer(path: str) -> None:
    """Let another program open the device at *path*. Pet it until then if it cannot be disarmed."""
    kill_orphaned_holders(path)
    if _stop_keepers(path):
        _start_keeper(_PET_BY_REOPENING, path)


def _start_keeper(script: str, path: str, fd: int | None = None) -> None:
    """Start a detached keeper that pets the device with *script*, passing *fd* as descriptor 3."""
    null = os.open(os.devnull, os.O_RDWR | os.O_CLOEXEC)
    spawn = partial(
        os.posix_spawn,
        "/bin/sh",
        (KEEPER, "-c", script, KEEPER, path),
        {"PATH": "/usr/bin:/bin"},
        file_actions=[(os.POSIX_SPAWN_DUP2, null if fd is None else fd, 3)]
        + [(os.POSIX_SPAWN_DUP2, null, number) for number in range(3)],
        setsigmask=(),
        setsigdef=(signal.SIGTERM, signal.SIGINT, signal.SIGPIPE),
    )
    try:
        spawn(setsid=True)
    except NotImplementedError:  # a Python that was built for an old C library, such as conda's
        spawn(setpgroup=0)
    finally:
        os.close(null)


def find_keepers(path: str) -> Iterator[Path]:
    """Yield the `cmdline` file in `/proc` of each keeper of the device at *path*."""
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            argv = file.read_bytes().split(b"\0")
            if argv[0] == KEEPER.encode() and path.encode() in argv:
                yield file


def _stop_keepers(path: str) -> bool:
    """Stop the keeper of the device at *path*, and return whether there was one."""
    had_keeper = False
    for file in find_keepers(path):
        with contextlib.suppress(OSError):
            pid = int(file.parent.name)
            os.kill(pid, signal.SIGTERM)
            had_keeper = True

            # A zombie has an empty command line.
            deadline = time.monotonic() + _KEEPER_EXIT_S
            while file.read_bytes() and time.monotonic() < deadline:
                time.sleep(0.005)

            # If it is our own child, each retry of a refused device would leave another zombie.
            if not file.read_bytes():
                os.waitpid(pid, 0)
    return had_keeper


def is_system_daemon(run_dir: str) -> bool:
    """Return whether *run_dir* belongs to the system daemon, which may reset the machine.

    Demos and tests use other directories. They only exit instead, even as root.
    """
    return os.path.abspath(run_dir).startswith(("/run/", "/var/run/"))


def allow_reset(run_dir: str) -> None:
    """Allow this process to reset the machine, if it belongs to the system daemon."""
    global _may_reset
    _may_reset = is_system_daemon(run_dir)


_may_reset = False


def reset_machine(*, powers_off: bool = False) -> str:
    """Reset this machine immediately, like its reset button; return the reason if that fails.

    `reboot(2)` first notifies all drivers, and may block on the very disk that is hung. It is only
    called if SysRq does not work. In a container it stops only the container.
    """
    if not _may_reset:
        return "this is not the system daemon, because its run directory is not under /run"
    with contextlib.suppress(OSError):
        if os.readlink("/proc/self/ns/pid") == INITIAL_PID_NAMESPACE:
            press_reset(SYSRQ, b"o" if powers_off else b"b")
    libc = ctypes.CDLL(None, use_errno=True)
    libc.reboot(_POWER_OFF if powers_off else _AUTOBOOT)
    return os.strerror(ctypes.get_errno())


def press_reset(trigger: str, key: bytes = b"b") -> None:
    """Write a SysRq *key* to *trigger*. The default reboots without notifying drivers."""
    fd = os.open(trigger, os.O_WRONLY | os.O_CLOEXEC)
    try:
        os.write(fd, key)
    finally:
        os.close(fd)
