"""Machines that run this checkout as it is, with the lock manager and a disk that all share."""

import json
import re
import shutil
import struct
import time
from pathlib import Path
from typing import Any, Final

from tests.machines.pages import section
from tests.machines.rig import Machines, until

ROOT: Final = Path(__file__).parents[2]
KEY: Final = "0123456789abcdef" * 2
NAME: Final = "web"
"""The cluster's name; that of the recorded cases."""

UDEV: Final = """
while sleep 0.2; do
    while read -r _ name; do
        case $name in dlm*) [ -e "/dev/misc/$name" ] || ln -s "../$name" /dev/misc/ ;; esac
    done </proc/misc
done
"""
"""The work of udev for programs of the lock manager."""

PATIENCE_S: Final = 180
"""The limit of operations: processes start slowly on these machines."""

BOOT: Final = f"""
mkdir -p {ROOT} 2>/dev/null
[ -e {ROOT}/pcsx ] || mount -t hostfs -o {ROOT} none {ROOT}
for place in /etc/pcsx /var/lib/pcsx; do
    mkdir -p /mnt/state$place $place && mount --bind /mnt/state$place $place
done
echo {KEY} | head -c 32 >/etc/pcsx/bootstrap.key && chmod 600 /etc/pcsx/bootstrap.key
mkdir -p /run/lvm
mount -t tmpfs tmpfs /usr/lib/ocf/resource.d/pacemaker 2>/dev/null
(setsid bash /mnt/udev.sh >/dev/null 2>&1 </dev/null &)
export PYTHONDONTWRITEBYTECODE=1 HOME=/root
export PATH={ROOT}/.venv/bin:/usr/sbin:/usr/bin:/sbin:/bin
(setsid pcsx daemon >>/mnt/pcsx.log 2>&1 </dev/null &)
until [ -S /run/pcsx/pcsx.sock ]; do sleep 0.3; done
"""
"""The life of a machine after it was switched on; its state is kept outside of it.

Pacemaker's agents are hidden, so that the bundled `controld` runs.
"""


DISK: Final = "/dev/ubda1"
PLACE: Final = "/run/data"
SECOND_DISK: Final = "/dev/ubda2"
SECOND_PLACE: Final = "/run/more"
_PART_SECTORS: Final = (120 << 20) // 512
SHARED: Final = f"""
property no-quorum-policy=freeze
primitive dlm ocf:pacemaker:controld op monitor interval=60s on-fail=fence
clone locks dlm meta interleave=true ordered=true
primitive fs Filesystem params device={DISK} directory={PLACE} fstype=gfs2 options=noatime \\
  op monitor interval=60s on-fail=fence
clone data fs meta interleave=true
order data-after-locks Mandatory: locks data
colocation data-with-locks inf: data locks
"""


class BareCluster:
    """Three machines with daemons, each with a BMC that fences it."""

    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        self.nodes = machines.nodes

    def boot(self, nodes: list[str] | None = None) -> None:
        """Start the daemons of machines that have power."""
        for node in nodes or self.nodes:
            (self.machines.folder(node) / "udev.sh").write_text(UDEV)
        self.machines.everywhere(BOOT, nodes or self.nodes)

    def found(self, *, fencing: bool = True) -> None:
        """Make the cluster, with a fence device for each node."""
        rig = self.machines
        addresses = " ".join(f"{node}={rig.address(node)}" for node in self.nodes)
        self.run(f"pcsx cluster setup {NAME} {addresses}")
        lines = [f"op_defaults timeout={PATIENCE_S}s"]
        if fencing:
            lines.append(f"property stonith-timeout={PATIENCE_S}s")
            lines += [
                f"primitive power-{node} stonith:fence_ipmilan params ip={rig.bmc(node)} "
                f"username=admin password=secret pcmk_host_list={node} op monitor interval=600s"
                for node in self.nodes
            ]
        self.configure("\n".join(lines))

    def share_disk(self, *, by_recipe: bool = False) -> None:
        """Mount one GFS2 everywhere, by a page as guides have it, or by the recipe."""
        self._divide_disk()
        self.run(f"mkfs.gfs2 -q -O -p lock_dlm -t {NAME}:data -j {len(self.nodes)} -J 8 {DISK}")
        if by_recipe:
            self.run(f"pcsx recipe run gfs2 id=data device={DISK} directory={PLACE}")
        else:
            self.configure(SHARED)
        for node in self.nodes:
            until(lambda node=node: self.mounts(node), PATIENCE_S, f"{node} mounts it")

    def share_second_disk(self) -> None:
        """Mount one OCFS2 everywhere, beside the GFS2 of the recipe, as the manual says."""
        names = {"CLUSTER": NAME, "/dev/sdc": SECOND_DISK, "/srv/more": SECOND_PLACE}
        for _, line in section("services/gfs2", "Use OCFS2"):
            self.run(re.sub("|".join(names), lambda found: names[found[0]], line))
        for node in self.nodes:
            until(lambda node=node: self.mounts(node, SECOND_PLACE), PATIENCE_S, f"{node} mounts")

    def _divide_disk(self) -> None:
        """Write a partition table with two equal parts."""
        parts = b"".join(
            struct.pack(
                "<B3sB3sII", 0, b"\xfe\xff\xff", 0x83, b"\xfe\xff\xff", start, _PART_SECTORS
            )
            for start in (2048, 2048 + _PART_SECTORS)
        )
        with (self.machines.place / "disk").open("r+b") as disk:
            disk.seek(446)
            disk.write(parts.ljust(64, b"\0") + b"\x55\xaa")
        self.machines.everywhere("blockdev --rereadpt /dev/ubda")

    def mounts(self, node: str, place: str = PLACE) -> bool:
        """Return whether a shared file system is mounted on the machine."""
        return f" {place} " in self.run("cat /proc/mounts", node)

    def configure(self, text: str) -> None:
        """Load a page in crm's language, as an administrator does from a file."""
        self.run(
            f"cat >/tmp/page.crm <<'END'\n{text}\nEND\npcsx configure load update /tmp/page.crm"
        )

    def run(self, line: str, node: str = "", *, check: bool = True) -> str:
        """Run a shell line on the machine named, or on the first; return its output."""
        line = f"export PATH={ROOT}/.venv/bin:$PATH HOME=/root PYTHONDONTWRITEBYTECODE=1; {line}"
        return self.machines.run(node or self.nodes[0], line, check=check).out

    def everywhere(self, line: str, nodes: list[str] | None = None) -> list[str]:
        """Run a shell line on all machines, or on those named, at the same time."""
        line = f"export PATH={ROOT}/.venv/bin:$PATH HOME=/root PYTHONDONTWRITEBYTECODE=1; {line}"
        return [ran.out for ran in self.machines.everywhere(line, nodes or self.nodes)]

    def status(self, node: str = "") -> dict[str, Any]:
        """Return the cluster's state as a machine sees it."""
        return dict(json.loads(self.run("pcsx status --json", node))["data"])

    def keep_journals(self, place: Path) -> None:
        """Copy each machine's logs, and what its lock manager and pcsx report, to *place*."""
        place.mkdir(parents=True, exist_ok=True)
        for node in self.nodes:
            for log in self.machines.folder(node).glob("*.log"):
                shutil.copy(log, place / f"{node}-{log.name}")
            printed = self.run("dlm_tool status; dlm_tool ls; pcsx status", node, check=False)
            (place / f"{node}.status").write_text(printed)

    def wait_for_boot(self, node: str) -> float:
        """Start the daemon of a machine once its BMC has switched it on; return the seconds."""
        began = time.monotonic()
        until(
            lambda: self.machines.run(node, "true", check=False, timeout_s=5).status == 0,
            120,
            f"{node} has power again",
        )
        self.boot([node])
        return time.monotonic() - began
