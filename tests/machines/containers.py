#!/usr/bin/env python3
"""The rig's Debian machines without kernels of their own: systemd in namespaces, at full speed.

The verbs are those of `machines.py`, with `up N --image DIR`. For tests of what administrators do;
a kernel that panics, a shared disk or a watchdog need the real machines. All machines see the same
directory at `/shared`.
"""

from __future__ import annotations

import importlib.util
import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

RIG = Path(__file__).parents[1] / "rigs/machines/machines.py"
CGROUPS = """
mount --make-rprivate / && mount -t cgroup2 cgroup2 "$home/groups" || exit
find "$home/groups/$group" -depth -type d -exec rmdir {} + 2>/dev/null
"""
START = f"""{CGROUPS}
mkdir "$home/groups/$group" && echo $$ >"$home/groups/$group/cgroup.procs" || exit
exec unshare --pid --fork --kill-child --mount --uts --ipc --cgroup --net sh -ec "$inside"
"""
INSIDE = """
cd "$home/root"
mount -t overlay -o "lowerdir=$image,upperdir=$home/written,workdir=$home/work" overlay .
cd "$home/root"
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755,nosuid tmpfs dev
mkdir dev/pts dev/shm
for name in null zero full random urandom tty; do cp -a "/dev/$name" dev/; done
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mount -t tmpfs -o mode=1777 tmpfs dev/shm
mount -t tmpfs -o mode=755,nosuid,nodev,noexec tmpfs run
mount --bind "$home" host
mkdir -p "$home/../.shared" shared && mount --bind "$home/../.shared" shared
# The settings of the kernel that all machines share cannot be changed from here.
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
[ ! -e proc/sysrq-trigger ] || mount --bind dev/null proc/sysrq-trigger
hostname "$node"
echo "$node" >etc/hostname
{ echo "127.0.0.1 localhost"; for i in 1 2 3 4 5 6 7 8; do echo "10.77.0.$i n$i"; done; } >etc/hosts
until ip link show eth0 >/dev/null 2>&1; do sleep 0.02; done
ip link set lo up
ip address add "10.77.0.$number/24" dev eth0
ip link set eth0 up
mkdir -p .before
pivot_root . .before
umount -l .before
exec env -i container=pcsx-test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd
"""
"""Becomes the first process of a machine."""

_spec = importlib.util.spec_from_file_location("machines", RIG)
assert _spec is not None and _spec.loader is not None
rig = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(rig)


def start(node: str) -> None:
    """Switch a machine on; its disk is as it was, or new."""
    home = rig.DIR / node
    number = node.removeprefix("n")
    for name in ("root", "written", "work", "groups"):
        (home / name).mkdir(parents=True, exist_ok=True)
    with (rig.DIR / "rig.json").open() as file:
        image = rig.json.load(file)["image"]
    with (home / "console").open("ab") as console:
        child = subprocess.Popen(
            ["unshare", "--mount", "sh", "-c", START],
            stdin=subprocess.DEVNULL,
            stdout=console,
            stderr=console,
            start_new_session=True,
            env=os.environ | {"inside": INSIDE, "image": image, "number": number, **_names(node)},
        )
    (home / "pid").write_text(str(child.pid))
    until = time.monotonic() + 20
    while not (first := _first_process(child.pid)):
        assert child.poll() is None and time.monotonic() < until, f"see {home}/console"
        time.sleep(0.02)
    tap = f"tap{number}"
    # A bridge without an address of its own would change it with the machines that are on.
    rig.sh(
        f"ip -n {rig.NETNS} link set br0 address 02:00:00:00:00:01; "
        f"ip -n {rig.NETNS} link del {tap} 2>/dev/null; "
        f"ip -n {rig.NETNS} link add {tap} type veth peer name eth0 netns {first} && "
        f"ip -n {rig.NETNS} link set {tap} master br0 up"
    )


def kill(node: str) -> None:
    """Cut the power: all processes of the machine end at once."""
    home = rig.DIR / node
    try:
        group = int((home / "pid").read_text())
        first = _first_process(group)
        os.killpg(group, signal.SIGKILL)
    except (FileNotFoundError, ProcessLookupError):
        return
    while first and Path(f"/proc/{first}").exists():
        time.sleep(0.02)
    subprocess.run(["unshare", "--mount", "sh", "-c", CGROUPS], env=os.environ | _names(node))


def _names(node: str) -> dict[str, str]:
    return {"home": str(rig.DIR / node), "node": node, "group": f"{rig.NETNS}-{node}"}


def _first_process(outer: int) -> str:
    """Return the id of a machine's first process, seen from here, or nothing."""
    try:
        child = Path(f"/proc/{outer}/task/{outer}/children").read_text().strip()
        # The children that prepare the machine share our namespace.
        is_inside = os.readlink(f"/proc/{child}/ns/pid") != os.readlink("/proc/self/ns/pid")
    except OSError:
        return ""
    return child if is_inside else ""


if __name__ == "__main__":
    for program in ("unshare", "ip"):
        assert shutil.which(program), f"needs {program}"
    rig.start = start
    rig.kill = kill
    rig.main()
