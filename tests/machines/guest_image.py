"""A tiny guest for software emulation: Debian's cloud kernel and busybox, built once.

The guest takes its address from `addr=` on the kernel's command line, obeys its power button, and
counts its boots on its disk. It answers each line on TCP port 22 with `boot COUNT id BOOT_ID`.
These lines also have an effect:

    busy    keep changing memory            deaf    ignore the power button
    calm    undo busy and deaf              panic   crash the kernel
    reboot  stop answering, and reboot 10 s later
"""

import subprocess
from pathlib import Path
from typing import Final

from tests.machines.images import cached_directory

PORT: Final = 22
"""The port of the health check in the manual."""
_INSTALL: Final = Path(__file__).parents[2] / ".ci/install"
_KERNEL_OPTIONS: Final = "mitigations=off nokaslr no_timer_check cryptomgr.notests"
_MODULES: Final = (
    "virtio_ring virtio virtio_ring virtio_pci_modern_dev virtio_pci_legacy_dev virtio_pci "
    "failover net_failover virtio_net virtio_blk evdev button"
)
_INIT: Final = f"""#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc; mount -t sysfs sysfs /sys; mount -t devtmpfs dev /dev
for name in {_MODULES}; do insmod /modules/$name.ko 2>/dev/null; done
count=$(($(head -c 16 /dev/vda | tr -dc 0-9) + 1))
echo $count | dd of=/dev/vda conv=sync,fsync
echo "boot $count id $(cat /proc/sys/kernel/random/boot_id)" >/tmp/identity
ip addr add $addr/24 dev eth0; ip link set eth0 up; arping -U -c 1 -I eth0 $addr &
nc -ll -p {PORT} -e /answer &
button=$(grep -l "Power Button" /sys/class/input/event*/device/name | cut -d/ -f5 | head -1)
while dd if=/dev/input/$button bs=24 count=1 of=/dev/null 2>/dev/null; do
    [ -e /tmp/deaf ] || {{ echo "$count clean" | dd of=/dev/vda conv=sync,fsync; poweroff -f; }}
done
sleep 1d
"""
_ANSWER: Final = """#!/bin/sh
read -r word; read -r identity </tmp/identity; echo "$identity"
case $word in
panic) echo c >/proc/sysrq-trigger;;
reboot) (sleep 1; ip link set eth0 down; sleep 10; reboot -f) </dev/null >/dev/null 2>&1 &;;
deaf) : >/tmp/deaf;;
busy)
    : >/tmp/busy; yes | head -c 1048576 >/tmp/pattern
    while [ -e /tmp/busy ]; do
        for at in $(seq 0 15); do dd if=/tmp/pattern of=/tmp/dirt bs=1M seek=$at conv=notrunc; done
    done </dev/null >/dev/null 2>&1 &;;
calm) rm -f /tmp/busy /tmp/deaf;;
esac
"""
_BUILD: Final = rf"""
package=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-/ {{print $2; exit}}')
apt-get -qq download "$package" && dpkg-deb -x "$package"_*.deb package
# An emulated processor would take many seconds to unpack the kernel.
kernel=$(ls package/boot/vmlinuz-*)
at=$(LC_ALL=C grep -abo "$(printf '\002!L\030')" "$kernel" | head -n 1 | cut -d: -f1)
tail -c "+$((at + 1))" "$kernel" | lz4 -dc >vmlinux || [ -s vmlinux ]
cd tree && mkdir bin modules dev proc sys tmp && cp /usr/bin/busybox bin/ && chmod +x init answer
for name in {_MODULES}; do find ../package -name "$name.ko" -exec cp {{}} modules/ \; ; done
find . | cpio -o -H newc --quiet >../initrd
cd .. && rm -r tree package ./*.deb && chmod 644 vmlinux initrd
"""


def guest_image() -> Path:
    """Return the directory with the guest's `vmlinux` and `initrd`."""

    def build(directory: Path) -> None:
        subprocess.run([_INSTALL, "busybox-static", "cpio", "lz4"], check=True)
        (directory / "tree").mkdir(parents=True)
        (directory / "tree/init").write_text(_INIT)
        (directory / "tree/answer").write_text(_ANSWER)
        subprocess.run(["sh", "-ec", _BUILD], cwd=directory, check=True, capture_output=True)

    return cached_directory("guest", (_INIT, _ANSWER, _BUILD), build)


def guest_xml(name: str, address: str, directory: str) -> str:
    """Return the definition of a guest whose image and disk `NAME.raw` are in *directory*."""
    return f"""<domain type='qemu'>
  <name>{name}</name>
  <memory unit='MiB'>128</memory>
  <os>
    <type arch='x86_64' machine='pc'>hvm</type>
    <kernel>{directory}/vmlinux</kernel>
    <initrd>{directory}/initrd</initrd>
    <cmdline>console=ttyS0 quiet {_KERNEL_OPTIONS} addr={address}</cmdline>
  </os>
  <features><acpi/></features>
  <devices>
    <disk type='file' device='disk'>
      <driver name='qemu' type='raw' cache='none'/>
      <source file='{directory}/{name}.raw'/>
      <target dev='vda' bus='virtio'/>
    </disk>
    <interface type='bridge'>
      <mac address='52:54:00:00:00:{int(address.rpartition(".")[2]):02x}'/>
      <source bridge='br0'/>
      <model type='virtio'/>
      <driver name='qemu'/>
      <rom enabled='no'/>
    </interface>
    <serial type='file'><source path='/var/log/libvirt/qemu/{name}.console'/></serial>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>
"""
