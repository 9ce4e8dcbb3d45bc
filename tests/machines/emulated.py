"""A Debian machine in qemu, for what needs a complete kernel, such as SELinux. It needs no KVM.

The machine has no network card, and takes commands through a serial port. Its clock follows its
instructions, so a busy host makes it slower but causes no timeouts inside.
"""

import contextlib
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from tests import waiting
from tests.machines.images import kernel
from tests.machines.rig import HURRY, Ran, sh

PROGRAMS: Final = ("qemu-system-x86_64", "busybox", "cpio", "mkfs.ext4")
TIMEOUT_S: Final = 1800
"""The limit for one command, by the host's clock."""

_MODULES: Final = (
    "virtio_ring virtio virtio_pci_modern_dev virtio_pci_legacy_dev virtio_pci virtio_blk "
    "crc16 crc32c_generic mbcache jbd2 ext4"
)
_INIT: Final = f"""#!/bin/busybox sh
for name in {_MODULES}; do /bin/busybox insmod /modules/$name.ko; done
/bin/busybox mount -t devtmpfs dev /dev
/bin/busybox mount -t ext4 /dev/vda /new
/bin/busybox umount /dev
exec /bin/busybox switch_root /new /usr/lib/systemd/systemd
"""
_SERVER: Final = r"""#!/bin/bash
exec 3<>/dev/ttyS1
stty raw -echo <&3
printf '\0%d\n' 0 >&3
while IFS= read -r -d '' line <&3; do
    output=$(bash -c "$line" </dev/null 2>&1 3>&-)
    printf '%s\0%d\n' "$output" $? >&3
done
"""
_UNIT: Final = """[Unit]
Wants=basic.target
After=basic.target
FailureAction=poweroff-immediate
[Service]
ExecStart=/usr/bin/serve-commands
"""


class EmulatedMachine:
    """A running machine."""

    def __init__(self, port: socket.socket) -> None:
        self._port = port

    def run(self, line: str, *, check: bool = True) -> Ran:
        """Run a shell line as root."""
        self._port.sendall(line.encode() + b"\0")
        result = self.read_result()
        assert not check or result.status == 0, f"{line}: {result.status}: {result.out}"
        return result

    def read_result(self) -> Ran:
        """Wait for the output and exit status of the last command."""
        received = b""
        while not (b"\0" in received and received.endswith(b"\n")):
            try:
                part = self._port.recv(65536)
            except TimeoutError as error:
                raise waiting.TimedOut("the emulated machine does not answer") from error
            assert part, "the emulated machine has stopped"
            received += part
        output, _, status = received.rpartition(b"\0")
        return Ran(int(status), output.decode(errors="replace"))


def prepare_root(root: Path) -> None:
    """Make the Debian in *root* start only the basic services and the command server."""
    (root / "usr/bin/serve-commands").write_text(_SERVER)
    (root / "usr/bin/serve-commands").chmod(0o755)
    units = root / "etc/systemd/system"
    (units / "commands.service").write_text(_UNIT)
    (units / "sysinit.target.wants/rig.service").unlink()
    (root / "etc/hostname").write_text("n1\n")
    (root / "etc/hosts").write_text("127.0.0.1 localhost n1\n")
    (root / "etc/machine-id").write_text(f"{1:032x}\n")


@contextlib.contextmanager
def boot(root: Path, place: Path, kernel_options: str) -> Iterator[EmulatedMachine]:
    """Boot a copy of a prepared *root*. Its disk and the file `console` are kept in *place*."""
    kernel_file, modules = kernel()
    sh("mkfs.ext4", "-q", "-F", "-O", "^has_journal", "-d", root, place / "disk", "3G")
    write_initrd(place, modules)
    options = "console=ttyS0 quiet panic=-1 mitigations=off nokaslr cryptomgr.notests"
    port, guest_port = socket.socketpair()
    port.settimeout(TIMEOUT_S)
    with (
        port,
        guest_port,
        subprocess.Popen(
            [
                "qemu-system-x86_64",
                "-machine",
                "q35",
                "-accel",
                "tcg",
                "-icount",
                "shift=0",
                "-m",
                "1024",
                "-nodefaults",
                "-display",
                "none",
                "-no-reboot",
                "-kernel",
                kernel_file,
                "-initrd",
                place / "initrd",
                "-append",
                f"{options} systemd.unit=commands.service {kernel_options}",
                "-drive",
                f"file={place}/disk,format=raw,if=virtio,cache=unsafe",
                "-serial",
                f"file:{place}/console",
                "-chardev",
                f"socket,id=commands,fd={guest_port.fileno()}",
                "-serial",
                "chardev:commands",
            ],
            stdin=subprocess.DEVNULL,
            pass_fds=[guest_port.fileno()],
            start_new_session=True,
        ) as qemu,
    ):
        guest_port.close()  # or the end of qemu would go unnoticed
        with contextlib.suppress(OSError):  # the priority of the other test machines
            Path(f"/proc/{qemu.pid}/autogroup").write_text(HURRY)
        try:
            machine = EmulatedMachine(port)
            machine.read_result()
            yield machine
        finally:
            qemu.kill()


def write_initrd(place: Path, modules: Path) -> None:
    tree = place / "initramfs"
    for name in ("bin", "dev", "modules", "new"):
        (tree / name).mkdir(parents=True, exist_ok=True)
    shutil.copy(shutil.which("busybox") or "", tree / "bin")
    for module in modules.rglob("*.ko"):
        if module.stem in _MODULES.split():
            shutil.copy(module, tree / "modules")
    (tree / "init").write_text(_INIT)
    (tree / "init").chmod(0o755)
    sh("sh", "-ec", 'cd "$0" && find . | cpio -o -H newc --quiet >../initrd', tree)
