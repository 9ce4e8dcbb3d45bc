#!/usr/bin/env python3
"""The machines of machines.py, each with an ext4 root on a disk of its own.

The commands are the same. `--image` names a disk image, which each machine gets a copy of, and
`--disk` is the size of each machine's empty second disk, /dev/ubdb.

MACHINES_DIR/settings.json must exist before `up`:

  has_write_cache   whether a power cut loses the writes since the last flush (write_cache.c);
                    otherwise each flush goes to the host's disk
  lifetime_s        when a machine loses power at the latest, so that none outlives a killed test
  kernel            a directory with a newer User-mode Linux, or nothing (see README.md)
"""

import json
import os
import shlex
import struct
import subprocess

import machines
from machines import DIR, HERE, NETNS, WITH_MEMORY, sh

UNDO_HEADER = struct.Struct("=QQ")
WITH_LIFETIME = '(timeout --foreground $0 tail --pid=$$ -f /dev/null; kill -KILL 0) & exec "$@"'
"""The kernel must lead the process group. Otherwise it starts its own, and survives a power cut."""


def drop_write_cache(disk):
    """Undo the writes that had not been flushed when the machine lost power."""
    undo = disk.with_suffix(".disk.undo")
    if not undo.exists():
        return

    entries = []
    with undo.open("rb") as log:
        while len(header := log.read(UNDO_HEADER.size)) == UNDO_HEADER.size:
            offset, length = UNDO_HEADER.unpack(header)
            entries.append((offset, log.read(length)))

    with disk.open("r+b") as file:
        for offset, replaced in reversed(entries):
            file.seek(offset)
            file.write(replaced)
    undo.unlink()


def prepare_disks(home, image):
    """Create the machine's missing disks, and return the kernel's arguments for its disks."""
    templates = {"ubd0": image}
    if (DIR / "disk").exists():
        templates["ubd1"] = DIR / "disk"

    arguments = []
    for device, template in templates.items():
        disk = home / f"{device}.disk"
        if not disk.exists():
            subprocess.run(["cp", "--sparse=always", "--reflink=auto", template, disk], check=True)
        drop_write_cache(disk)
        arguments.append(f"{device}={disk}")
    return " ".join(arguments)


def kernel_command(has_write_cache, newer_kernel):
    library = DIR / "write_cache.so"
    if not library.exists():
        options = "" if has_write_cache else "-DHOST_FLUSH"
        sh(f"gcc -O2 -shared -fPIC {options} -o {library} {HERE}/write_cache.c")

    command = f"{newer_kernel}/linux.uml seccomp=on" if newer_kernel else machines.kernel()
    if "LD_PRELOAD=" in command:
        return command.replace("LD_PRELOAD=", f"LD_PRELOAD={library}:")
    return f"env LD_PRELOAD={library} {command}"


def start(node):
    rig = json.loads((DIR / "rig.json").read_text())
    settings = json.loads((DIR / "settings.json").read_text())
    number = int(node.removeprefix("n"))
    home = DIR / node
    home.mkdir(exist_ok=True)
    (DIR / "memory").mkdir(exist_ok=True)

    tap = f"tap{number}"
    sh(f"ip -n {NETNS} tuntap add {tap} mode tap 2>/dev/null", check=False)
    sh(f"ip -n {NETNS} link set {tap} master br0 up")

    processor = machines.choose_processor(number)

    # Real machines keep their MAC address, so that their neighbours reach them after a reboot.
    mac = f"02:00:00:77:00:{number:02x}"
    card = f"eth0=tuntap,{tap},{mac}"
    if settings["kernel"]:
        card = f"vec0:transport=tap,ifname={tap},mac={mac},vec=0"
        sh(f"ip -n {NETNS} link set {tap} gso_max_segs 1")  # that card drops larger frames

    kernel = kernel_command(settings["has_write_cache"], settings["kernel"])
    words = (
        f"sh -c {shlex.quote(WITH_LIFETIME)} {settings['lifetime_s']} "
        f"ip netns exec {NETNS} taskset -c {processor} sh -c {shlex.quote(WITH_MEMORY)} - "
        f"{kernel} umid={node} uml_dir={DIR}/umid "
        f"mem={rig['mem']} {prepare_disks(home, rig['image'])} root=/dev/ubda rw init=/rig-init "
        f"node={node} number={number} home={home} con=null con0=null,fd:1 {card}"
    )
    with open(home / "console", "ab") as console:
        child = subprocess.Popen(
            shlex.split(words),
            stdin=subprocess.DEVNULL,
            stdout=console,
            stderr=console,
            start_new_session=True,
            env={**os.environ, "TMPDIR": str(DIR / "memory")},
        )
    (home / "pid").write_text(str(child.pid))


if __name__ == "__main__":
    machines.start = start
    machines.main()
