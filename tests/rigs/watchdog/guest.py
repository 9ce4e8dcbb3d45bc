"""Runs a script in a small emulated machine, until that is reset or powers off."""

import contextlib
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from tests.machines.images import kernel
from tests.machines.rig import HURRY

PROGRAMS: Final = ("qemu-system-x86_64", "busybox", "cpio", "modprobe")
TIMEOUT_S: Final = 1500

_BOOT_MODULES: Final = (
    "virtio_ring virtio virtio_pci_modern_dev virtio_pci_legacy_dev virtio_pci "
    "netfs fscache 9pnet 9pnet_virtio 9p overlay"
)
_INIT: Final = f"""#!/bin/busybox sh
for name in {_BOOT_MODULES}; do
    [ ! -e /modules/$name.ko ] || /bin/busybox insmod /modules/$name.ko
done
/bin/busybox mkdir /host /changes /new
/bin/busybox mount -t 9p -o ro,trans=virtio,cache=loose,msize=262144 host /host
/bin/busybox mount -t tmpfs tmpfs /changes
/bin/busybox mkdir /changes/upper /changes/work
/bin/busybox mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work o /new
/bin/busybox mount -t devtmpfs dev /new/dev
/bin/busybox mount -t proc proc /new/proc
/bin/busybox mount -t sysfs sys /new/sys
/bin/busybox mount -t tmpfs tmpfs /new/run
/bin/busybox cp /script /new/run/script
exec /bin/busybox switch_root /new /bin/bash /run/script
"""


def run_guest(place: Path, script: str, devices: Sequence[str]) -> str:
    """Run *script* as the init process of a guest with the QEMU options *devices*.

    Return the console's output, which is also in the file `console` in *place*. The guest's clock
    follows its instructions while it is busy, so a slow host causes no timeouts.
    """
    kernel_file, modules = kernel()
    _write_initrd(place, modules, script)

    clock = "shift=0,sleep=on"  # skipping idle time would skip the waits for files too
    cpu = "Nehalem,+rdrand"  # with this clock, the kernel has no other source of entropy
    share = "local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap"
    options = "console=ttyS0 quiet panic=-1 mitigations=off nokaslr norandmaps cryptomgr.notests"
    command = [
        "qemu-system-x86_64",
        *("-machine", "pc", "-cpu", cpu, "-m", "1024", "-accel", "tcg", "-icount", clock),
        *("-nodefaults", "-no-user-config", "-display", "none", "-no-reboot"),
        *("-kernel", kernel_file, "-initrd", place / "initrd", "-append", options),
        *("-virtfs", share, "-serial", f"file:{place}/console", "-action", "watchdog=reset"),
        *devices,
    ]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True) as qemu:
        try:
            with contextlib.suppress(OSError):
                Path(f"/proc/{qemu.pid}/autogroup").write_text(HURRY)
            assert qemu.wait(TIMEOUT_S) == 0
        finally:
            qemu.kill()

    console = (place / "console").read_text(errors="replace")
    assert "Kernel panic" not in console, console  # it ends the guest as a reset does
    return console


def _write_initrd(place: Path, modules: Path, script: str) -> None:
    root = place / "initramfs"
    for directory in ("bin", "modules"):
        (root / directory).mkdir(parents=True)
    shutil.copy(shutil.which("busybox"), root / "bin")
    for module in modules.rglob("*.ko"):
        if module.stem in _BOOT_MODULES.split():
            shutil.copy(module, root / "modules")

    (root / "init").write_text(_INIT)
    (root / "init").chmod(0o755)
    variables = f"MODULES={modules} PYTHON={sys.executable} SOURCE={Path(__file__).parents[3]}"
    prelude = Path(__file__).with_name("prelude.bash").read_text()
    (root / "script").write_text(
        f"{variables}\n{prelude}\n{script}\ngive_up the script has ended\n"
    )

    pack = "find . | cpio -o -H newc --quiet >../initrd"
    subprocess.run(["sh", "-ec", pack], cwd=root, check=True)
