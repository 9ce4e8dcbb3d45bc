"""Find this machine's watchdogs and BMC in sysfs. Opening a watchdog would arm it."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

from pcsx.common.fencing_hardware import FencingHardware, WatchdogSearch
from pcsx.system.files import write_atomically
from pcsx.system.process_state import list_open_files
from pcsx.system.watchdog import (
    INITIAL_PID_NAMESPACE,
    IPMI,
    find_flaw,
    find_keepers,
    is_system_daemon,
)

TEST_WATCHDOG_VARIABLE: Final = "PCSX_TEST_WATCHDOG"
"""If it is set, the watchdog is a pipe without a timeout. A directory in it replaces `/`."""

_ARMED_FILE: Final = "watchdog-device"
"""In the run directory: the device that a daemon has armed, and not disarmed."""
_MODULES_FILE: Final = "watchdog-modules"
"""In the state directory: the kernel modules of the watchdogs that a daemon has tried to arm."""

_SOFTDOG: Final = "Software Watchdog"
_INTEL_TCO: Final = "iTCO_wdt"
_INTEL_AMT: Final = "iamt_wdt"
_SOFTDOG_PARAMETERS: Final = ("soft_noboot=0", "soft_panic=0")
"""They override any in modprobe.d with which softdog would not reset the machine."""


class _Device(NamedTuple):
    paths: tuple[str, ...]
    """Its device file, and the alias `/dev/watchdog` if it has that too."""
    driver: str
    module: str
    """Empty if it is built into the kernel, or unknown."""
    is_open: bool | None
    """None if the driver does not tell."""
    can_reset: bool = True

    @property
    def path(self) -> str:
        return self.paths[0]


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


def inspect_hardware(root: Path | None, configured: str, run_dir: str = "") -> FencingHardware:
    """Describe the machine at *root*. *configured* is the watchdog in `pcsx.toml`, if any."""
    hardware: FencingHardware = {"watchdog": configured}
    if root is None:
        return hardware

    hardware["has_bmc"] = any(root.glob("sys/class/ipmi/ipmi*"))
    hardware["is_virtual"] = _is_virtual(root)
    hardware["boot_id"] = _read(root / "proc/sys/kernel/random/boot_id")
    if configured:
        return hardware

    armed_path = _read_record(run_dir, _ARMED_FILE)
    devices = _rank_devices(root, armed_path, searches_holders=True)
    if devices:
        hardware["is_busy"] = _is_busy(devices[0], armed_path)
        if hardware["is_busy"] and (holder := _find_holder(devices[0])):
            hardware["holder"] = holder

    softdog = next((device for device in devices if device.driver == _SOFTDOG), None)
    has_softdog = softdog is not None or any(_drivers_directory(root).glob("softdog.ko*"))

    if devices and devices[0] is not softdog:
        hardware["watchdog"] = devices[0].path
        hardware["driver"] = devices[0].driver
        if hardware["is_busy"]:
            is_softdog_busy = softdog is not None and _is_busy(softdog, armed_path)
            hardware["has_softdog"] = has_softdog and not is_softdog_busy
        return hardware

    hardware["has_softdog"] = has_softdog
    for ignored in _list_devices(root):
        if not ignored.can_reset:
            hardware["alarm_driver"] = ignored.driver
        elif ignored.driver == _INTEL_TCO:
            hardware["untrusted_driver"] = _INTEL_TCO
    return hardware


class WatchdogFinder:
    """Finds the watchdogs to arm, and loads their drivers. *configured* is from `pcsx.toml`."""

    def __init__(
        self, root: Path | None, configured: str = "", run_dir: str = "", state_dir: str = ""
    ) -> None:
        self.configured = configured
        self._root = root
        self._run_dir = run_dir
        self._state_dir = state_dir

    def find(self, search: WatchdogSearch) -> Iterator[str]:
        """Yield the devices, best first. Drivers are loaded only if the caller asks for more."""
        if self.configured:
            if self._root is not None:
                self._prepare_configured(self._root)
            yield self.configured
            return
        if self._root is None or search is WatchdogSearch.NONE:
            return

        tried = set()
        for device in self._search(self._root, search):
            if device.path in tried:
                continue

            tried.add(device.path)
            if device.driver != _SOFTDOG:  # it is loaded only while the cluster allows it
                self._remember_modules(self._root, device)
            yield device.path

    def record_armed(self, path: str) -> None:
        """Record the device that is counting down, for the next daemon if this one crashes."""
        _write_record(self._run_dir, _ARMED_FILE, path)

    def record_disarmed(self) -> None:
        """Record that no device is counting down."""
        _write_record(self._run_dir, _ARMED_FILE, "")

    def _search(self, root: Path, search: WatchdogSearch) -> Iterator[_Device]:
        armed_path = _read_record(self._run_dir, _ARMED_FILE)

        def list_hardware() -> list[_Device]:
            devices = _rank_devices(root, armed_path)
            return [
                device
                for device in devices
                if device.driver != _SOFTDOG or device.path == armed_path
            ]

        yield from list_hardware()
        if self._load_remembered_modules(root):
            yield from list_hardware()

        if search is WatchdogSearch.SOFTDOG:
            if not any(device.driver == _SOFTDOG for device in _list_devices(root)):
                _load_module(root, "softdog")
            yield from _rank_devices(root, armed_path)

    def _prepare_configured(self, root: Path) -> None:
        if not os.path.exists(self.configured):
            self._load_remembered_modules(root)

        path = os.path.realpath(self.configured)
        for device in _list_devices(root):
            if path in device.paths:
                self._remember_modules(root, device)

    def _remember_modules(self, root: Path, device: _Device) -> None:
        """Store the modules that *device* may need. That precedes arming, as a disk can be slow."""
        known = set(_read_record(self._state_dir, _MODULES_FILE).split())

        # Some drivers, such as i6300esb, do not link their device to their module.
        needed = {device.module} if device.module else _list_loaded_drivers(root) - {"softdog"}
        if not needed <= known:
            _write_record(self._state_dir, _MODULES_FILE, "\n".join(sorted(known | needed)))

    def _load_remembered_modules(self, root: Path) -> bool:
        """Load the drivers that this machine had before its reboot; return whether any was missing.

        Ubuntu's block list keeps both udev and modules-load.d from loading a watchdog's driver. It
        does not apply when modprobe is given the module's name.
        """
        modules = _read_record(self._state_dir, _MODULES_FILE).split()
        missing = [module for module in modules if not (root / "sys/module" / module).exists()]
        for module in missing:
            _load_module(root, module)
        return bool(missing)


def _load_module(root: Path, module: str) -> None:
    """Run modprobe, and wait for it. The caller then looks whether a device has appeared."""
    parameters = _SOFTDOG_PARAMETERS if module == "softdog" else ()
    words = ("modprobe", "--quiet", "--", module, *parameters)
    with contextlib.suppress(OSError):
        os.waitpid(os.posix_spawn(root / "sbin/modprobe", words, {}), 0)


def _rank_devices(root: Path, armed_path: str, *, searches_holders: bool = False) -> list[_Device]:
    """Return the devices that can be trusted to reset the machine, best first.

    *searches_holders* reads the open files of all processes, which is too slow for the heart.
    """
    devices = [device for device in _list_devices(root) if device.can_reset]
    if searches_holders:
        devices = [
            device._replace(is_open=bool(_find_holder(device)))
            if device.is_open is None
            else device
            for device in devices
        ]

    # QEMU's q35 machines all have this device, but before version 8.0 it resets nothing by default.
    # The guest cannot tell, and would keep running while the others take over its services.
    if any(device.driver == _INTEL_TCO for device in devices) and _is_virtual(root):
        devices = [device for device in devices if device.driver != _INTEL_TCO]

    def rank(device: _Device) -> tuple[bool, ...]:
        # After a crash, the device that is still counting down resets the machine unless it is fed.
        is_ours = device.path == armed_path
        return not is_ours, device.driver == _SOFTDOG, _is_busy(device, armed_path)

    return sorted(devices, key=rank)


def _is_busy(device: _Device, armed_path: str) -> bool:
    """Return whether a program other than pcsx is using *device*."""
    if not device.is_open or device.path == armed_path:
        return False
    return not any(find_keepers(device.path))


def _find_holder(device: _Device) -> str:
    """Return the name of a process that has *device* open, or ""."""
    for pid in filter(str.isdigit, os.listdir("/proc")):
        if any(path in device.paths for path in list_open_files(pid)):
            return _read(Path("/proc", pid, "comm"))
    return ""


def _list_devices(root: Path) -> list[_Device]:
    entries = sorted(root.glob("sys/class/watchdog/watchdog*"))
    devices = [_read_device(root, entry) for entry in entries]

    # Older drivers, such as IPMI's, are not in sysfs. The kernel gives the number 0 only to the
    # device that owns /dev/watchdog, so without that number, the file belongs to one of those.
    alias = root / "dev/watchdog"
    if alias.exists() and not any(entry.name == "watchdog0" for entry in entries):
        module = _find_legacy_module(root, {device.module for device in devices})
        driver = IPMI if module == "ipmi_watchdog" else module or "unknown driver"
        devices.append(_Device((str(alias),), driver, module, is_open=None))
    return devices


def _read_device(root: Path, entry: Path) -> _Device:
    paths = [str(root / "dev" / entry.name)]
    if entry.name == "watchdog0":
        paths.append(str(root / "dev/watchdog"))

    driver = _driver(entry)
    module_link = entry / "device/driver/module"
    module = module_link.resolve().name if module_link.exists() else ""
    state = _read(entry / "state")

    # Older kernels do not show the options. `Watchdog.arm` checks them in any case.
    try:
        can_reset = not find_flaw(driver, int(_read(entry / "options"), 16))
    except ValueError:
        can_reset = driver != _INTEL_AMT

    return _Device(
        tuple(paths),
        driver,
        module="softdog" if driver == _SOFTDOG else module,
        is_open=state == "active" if state else None,
        can_reset=can_reset,
    )


def _find_legacy_module(root: Path, listed_modules: set[str]) -> str:
    """Return the loaded watchdog driver that has no device in sysfs, or "" if that is unclear."""
    if (root / "sys/module/ipmi_watchdog").exists():
        return "ipmi_watchdog"

    candidates = _list_loaded_drivers(root) - listed_modules
    return candidates.pop() if len(candidates) == 1 else ""


def _list_loaded_drivers(root: Path) -> set[str]:
    """Return the loaded modules among the kernel's watchdog drivers, without their helpers."""
    files = _drivers_directory(root).glob("*.ko*")
    modules = {file.name.partition(".")[0].replace("-", "_") for file in files}
    return {
        module
        for module in modules - {"watchdog", "iTCO_vendor_support"}
        if not module.startswith("pretimeout_") and (root / "sys/module" / module).exists()
    }


def _drivers_directory(root: Path) -> Path:
    return root / "lib/modules" / os.uname().release / "kernel/drivers/watchdog"


def _driver(entry: Path) -> str:
    """Return the driver's name. Some kernels omit `identity`, but softdog never has a device."""
    link = entry / "device/driver"
    return _read(entry / "identity") or (link.resolve().name if link.exists() else _SOFTDOG)


def _is_virtual(root: Path) -> bool:
    return "hypervisor" in _read(root / "proc/cpuinfo").split()


def _read_record(directory: str, name: str) -> str:
    return _read(Path(directory, name)) if directory else ""


def _write_record(directory: str, name: str, text: str) -> None:
    """Replace a record. Without it the watchdog still works, so a full disk is no error."""
    if not directory:
        return

    is_durable = name == _MODULES_FILE  # the next boot may follow a reset
    with contextlib.suppress(OSError):
        write_atomically(Path(directory, name), f"{text}\n", mode=0o644, is_durable=is_durable)


def _read(path: Path) -> str:
    try:
        with path.open(errors="replace") as file:
            return file.read(4096).strip()
    except OSError:
        return ""
