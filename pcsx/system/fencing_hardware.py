"""Find this machine's watchdog and BMC in sysfs. Opening a watchdog would arm it."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Final, NamedTuple

from pcsx.common.fencing_hardware import FencingHardware, WatchdogSearch
from pcsx.system.watchdog import INITIAL_PID_NAMESPACE, find_keepers, is_system_daemon

TEST_WATCHDOG_VARIABLE: Final = "PCSX_TEST_WATCHDOG"
"""If it is set, the watchdog is a pipe without a timeout. A directory in it replaces `/`."""

_SOFTDOG: Final = "Software Watchdog"
_INTEL_TCO: Final = "iTCO_wdt"
_LOAD_SOFTDOG: Final = ("sbin/modprobe", "--quiet", "softdog", "soft_noboot=0", "soft_panic=0")
"""The parameters override any in modprobe.d with which softdog would not reset the machine."""


class _Device(NamedTuple):
    path: str
    driver: str
    is_open: bool = False


def hardware_root(run_dir: str) -> Path | None:
    """Return where the daemon with *run_dir* may look for hardware; None if it has none.

    A demo or a container sees the host's watchdog, and would reset the host with it.
    """
    if (fake_root := os.environ.get(TEST_WATCHDOG_VARIABLE)) is not None:
        return Path(fake_root) if os.path.isabs(fake_root) else None
    with contextlib.suppress(OSError):
        if (
            is_system_daemon(run_dir)
            and os.readlink("/proc/self/ns/pid") == INITIAL_PID_NAMESPACE
            and os.readlink("/proc/self/ns/net") == os.readlink("/proc/1/ns/net")
        ):
            return Path("/")
    return None


def inspect_hardware(root: Path | None, configured: str) -> FencingHardware:
    """Describe the machine at *root*. *configured* is the watchdog in `pcsx.toml`, if any."""
    hardware: FencingHardware = {"watchdog": configured}
    if root is None:
        return hardware
    hardware["has_bmc"] = any(root.glob("sys/class/ipmi/ipmi*"))
    hardware["is_virtual"] = _is_virtual(root)
    if configured:
        return hardware
    device = _choose_device(root)
    if device is not None:
        hardware["is_busy"] = device.is_open and not any(find_keepers(device.path))
    if device is not None and device.driver != _SOFTDOG:
        return {**hardware, "watchdog": device.path, "driver": device.driver}
    modules = root / "lib/modules" / os.uname().release / "kernel/drivers/watchdog"
    hardware["has_softdog"] = device is not None or any(modules.glob("softdog.ko*"))
    if any(ignored.driver == _INTEL_TCO for ignored in _list_devices(root)):
        hardware["untrusted_driver"] = _INTEL_TCO
    return hardware


class WatchdogFinder:
    """Finds the watchdog to arm. It never waits, because it runs in the heart."""

    def __init__(self, root: Path | None) -> None:
        self._root = root
        self._modprobe_pid = 0

    def find(self, search: WatchdogSearch) -> str:
        """Return the device's path, or "". If softdog must be loaded, a later call finds it."""
        if self._root is None or search is WatchdogSearch.NONE:
            return ""
        if self._modprobe_pid and not os.waitpid(self._modprobe_pid, os.WNOHANG)[0]:
            return ""
        self._modprobe_pid = 0
        device = _choose_device(self._root)
        allows_softdog = search is WatchdogSearch.SOFTDOG
        if device is not None:
            return device.path if allows_softdog or device.driver != _SOFTDOG else ""
        if allows_softdog:
            with contextlib.suppress(OSError):
                program = self._root / _LOAD_SOFTDOG[0]
                self._modprobe_pid = os.posix_spawn(program, _LOAD_SOFTDOG, {})
        return ""


def _choose_device(root: Path) -> _Device | None:
    """Return the first hardware watchdog, or else softdog.

    It does not matter whether a device is open. After a crash, the new daemon must choose the one
    that is still counting down.
    """
    devices = _list_devices(root)
    # QEMU's q35 machines all have this device, but before version 8.0 it resets nothing by default.
    # The guest cannot tell, and would keep running while the others take over its services.
    if any(device.driver == _INTEL_TCO for device in devices) and _is_virtual(root):
        devices = [device for device in devices if device.driver != _INTEL_TCO]
    return min(devices, key=lambda device: device.driver == _SOFTDOG, default=None)


def _list_devices(root: Path) -> list[_Device]:
    devices = [
        _Device(str(root / "dev" / entry.name), _driver(entry), _read(entry / "state") == "active")
        for entry in sorted(root.glob("sys/class/watchdog/watchdog*"))
    ]
    # IPMI's driver is not listed there. Beside another driver, /dev/watchdog could be either.
    alias = root / "dev/watchdog"
    if not devices and (root / "sys/module/ipmi_watchdog").exists() and alias.exists():
        return [_Device(str(alias), "IPMI")]
    return devices


def _driver(entry: Path) -> str:
    """Return the driver's name. Some kernels omit `identity`, but softdog never has a device."""
    link = entry / "device/driver"
    return _read(entry / "identity") or (link.resolve().name if link.exists() else _SOFTDOG)


def _is_virtual(root: Path) -> bool:
    return "hypervisor" in _read(root / "proc/cpuinfo").split()


def _read(path: Path) -> str:
    try:
        with path.open(errors="replace") as file:
            return file.read(4096).strip()
    except OSError:
        return ""
