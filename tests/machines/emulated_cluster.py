"""Machines in qemu, each with an i6300ESB watchdog, on a hub inside this process.

Their clocks follow the host's, because leases assume that clocks run at the same rate. Without
KVM, they therefore need an otherwise idle host. They touch neither its network nor its watchdog.
"""

import contextlib
import shutil
import socket
import subprocess
import threading
from pathlib import Path
from typing import Final

from tests.machines import emulated
from tests.machines.images import kernel
from tests.machines.rig import HURRY, sh

NUMBERS: Final = (1, 2, 3)
NET: Final = "192.0.2"
SHARED_PORT: Final = "/dev/ttyS2"
"""What any machine writes there is appended to one file, `EmulatedCluster.shared_output`."""
_MODULES: Final = (
    "watchdog",
    "i6300esb",
    "softdog",
    "virtio",
    "virtio_ring",
    "failover",
    "net_failover",
    "virtio_net",
    "inet_diag",
    "tcp_diag",
    "unix_diag",
)
_OPTIONS: Final = (
    "console=ttyS0 quiet mitigations=off nokaslr norandmaps cryptomgr.notests net.ifnames=0 "
    "no_timer_check tsc=reliable systemd.wants=commands.service systemd.wants=address.service "
    "systemd.mask=getty.target systemd.mask=ldconfig.service systemd.mask=systemd-logind.service "
    "systemd.default_timeout_start_sec=600 systemd.journald.forward_to_console=1"
)
"""Without `norandmaps`, qemu translates each process's code anew, which takes twice as long."""
_ADDRESS_UNIT: Final = """[Unit]
Before=network-online.target commands.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=udevadm settle
ExecStart=ip address add {address}/24 dev eth0
ExecStart=ip link set eth0 up
"""


def _choose_accelerators() -> list[str]:
    """Return the options that make qemu try KVM first, if the processor supports it."""
    # A host with PVM has /dev/kvm without that support, and Debian's kernel hangs there.
    has_support = {"vmx", "svm"} & set(Path("/proc/cpuinfo").read_text().split())
    return ["-accel", "kvm", "-accel", "tcg"] if has_support else ["-accel", "tcg"]


def _install_drivers(root: Path, modules: Path) -> None:
    """Copy the drivers to where udev and modprobe find them."""
    for module in modules.rglob("*.ko"):
        if module.stem in _MODULES:
            target = root / "usr/lib/modules" / module.relative_to(modules.parent)
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(module, target)
    sh("chroot", root, "depmod", modules.name)


class EmulatedCluster:
    """Copies of the Debian in *root*. A machine that is reset stays off; a kernel panic hangs."""

    def __init__(self, root: Path, place: Path) -> None:
        self._place = place
        self.shared_output = place / "shared-output"
        self.machines: dict[int, emulated.EmulatedMachine] = {}
        self.isolated: set[int] = set()
        """The hub drops the frames from and to these machines."""
        self._processes: dict[int, subprocess.Popen] = {}
        self._cables: dict[int, socket.socket] = {}
        self._sockets = contextlib.ExitStack()
        self._send_lock = threading.Lock()
        self._kernel, modules = kernel()
        emulated.prepare_root(root)
        emulated.write_initrd(place, modules)
        hosts = "".join(f"{NET}.{number} n{number}\n" for number in NUMBERS)
        (root / "etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
        _install_drivers(root, modules)
        for number in NUMBERS:
            unit = _ADDRESS_UNIT.format(address=f"{NET}.{number}")
            (root / "etc/systemd/system/address.service").write_text(unit)
            (root / "etc/hostname").write_text(f"n{number}\n")
            (root / "etc/machine-id").write_text(f"{number:032x}\n")
            sh("mkfs.ext4", "-q", "-F", "-d", root, place / f"disk{number}", "2G")

    def power_on(self, number: int, *, has_watchdog: bool = True) -> None:
        """Boot a machine. Its enabled services start too."""
        watchdog = ["-device", "i6300esb"] if has_watchdog else []
        port, guest_port = socket.socketpair()
        cable, guest_cable = socket.socketpair()
        self._sockets.enter_context(port).settimeout(emulated.TIMEOUT_S)
        place = self._place
        with guest_port, guest_cable:
            self._processes[number] = subprocess.Popen(
                [
                    "qemu-system-x86_64",
                    "-machine",
                    "pc",
                    *_choose_accelerators(),
                    "-cpu",
                    "Nehalem",
                    "-m",
                    "768",
                    "-nodefaults",
                    "-display",
                    "none",
                    "-no-reboot",
                    "-kernel",
                    self._kernel,
                    "-initrd",
                    place / "initrd",
                    "-append",
                    _OPTIONS,
                    "-drive",
                    f"file={place}/disk{number},format=raw,if=virtio,cache=unsafe",
                    *watchdog,
                    "-action",
                    "watchdog=reset",
                    "-netdev",
                    f"socket,id=hub,fd={guest_cable.fileno()}",
                    "-device",
                    f"virtio-net-pci,netdev=hub,romfile=,mac=02:00:00:00:00:0{number}",
                    "-chardev",
                    f"file,id=console,path={place}/console{number},append=on",
                    "-serial",
                    "chardev:console",
                    "-chardev",
                    f"socket,id=commands,fd={guest_port.fileno()}",
                    "-serial",
                    "chardev:commands",
                    "-chardev",
                    f"file,id=shared,path={self.shared_output},append=on",
                    "-serial",
                    "chardev:shared",
                ],
                stdin=subprocess.DEVNULL,
                pass_fds=[guest_port.fileno(), guest_cable.fileno()],
                start_new_session=True,
            )
        with contextlib.suppress(OSError):
            Path(f"/proc/{self._processes[number].pid}/autogroup").write_text(HURRY)
        self._sockets.enter_context(cable)
        self.machines[number] = machine = emulated.EmulatedMachine(port)
        machine.read_result()
        # Until now, qemu would not have read any frame, and the hub would have blocked.
        self._cables[number] = cable
        threading.Thread(target=self._forward, args=(number, cable), daemon=True).start()

    def _forward(self, sender: int, cable: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while length := cable.recv(4, socket.MSG_WAITALL):
                frame = cable.recv(int.from_bytes(length), socket.MSG_WAITALL)
                if len(frame) < int.from_bytes(length):
                    return
                for receiver, other in list(self._cables.items()):
                    if receiver != sender and self.isolated.isdisjoint((sender, receiver)):
                        with self._send_lock, contextlib.suppress(OSError):
                            other.sendall(length + frame)

    def power_off(self, number: int) -> None:
        self._processes[number].kill()
        self._processes[number].wait()

    def list_reset(self) -> list[int]:
        """Return the machines that are off because they were reset."""
        return [number for number, qemu in self._processes.items() if qemu.poll() == 0]

    def read_console(self, number: int) -> str:
        """Return the journal and the kernel's urgent messages, of all boots."""
        return (self._place / f"console{number}").read_text(errors="replace")

    def close(self) -> None:
        for number in self._processes:
            self.power_off(number)
        self._sockets.close()
        for disk in self._place.glob("disk*"):
            disk.unlink()
