#!/usr/bin/env python3
"""Real machines without KVM: User-mode Linux, a kernel of their own each, Python at native speed.

Debian's user-mode-linux has the modules dlm, gfs2 and ocfs2. All machines stand in one network
namespace as n1..nN at 10.77.0.1..N, share a disk (/dev/ubda), and lose power by SIGKILL.

  machines.py image DIR [--suite trixie] [--include PACKAGES]
        make a Debian root with systemd (90 s, once)
  machines.py up N [--image DIR] [--disk 256M] [--mem 384M]
        with --image: Debian, booted by systemd, each with its own copy-on-write root (8 s);
        without: a bare init over this machine's own root, read-only (3 s)
  machines.py run NODE COMMAND...                run a command or a shell line there
  machines.py kill NODE | start NODE             cut the power; switch it on again (the root stays)
  machines.py cut NODE | mend NODE               pull the network cable; put it back
  machines.py down                               end all and leave nothing

Root is needed, and: apt-get install user-mode-linux mmdebstrap iproute2 gcc. MACHINES_DIR
(/var/tmp/machines) holds each machine's console, root and the folder it sees as /host (or /mnt).
"""

import argparse
import contextlib
import json
import os
import shlex
import signal
import socket
import subprocess
import sys
import time
import zlib
from pathlib import Path

DIR = Path(os.environ.get("MACHINES_DIR", "/var/tmp/machines"))
NETNS = os.environ.get("MACHINES_NETNS", "machines")
PORT = 7000
HERE = Path(__file__).resolve().parent

SERVICE = """[Unit]
Description=Commands from outside of the machine
DefaultDependencies=no
[Service]
ExecStart=/usr/bin/python3 /rig.py serve
KillMode=process
Restart=always
[Install]
WantedBy=sysinit.target
"""
WITH_MEMORY = 'mount -t tmpfs memory "$TMPDIR" && exec "$@"'
"""A machine's memory is a file, which is slow on a disk. The mount ends with the machine."""


def sh(line, check=True):
    return subprocess.run(line, shell=True, check=check, stdin=subprocess.DEVNULL)


def image(root, suite, include):
    """Make a Debian root; packages come from this machine's own mirror."""
    query = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
    mirrors = subprocess.check_output(query, text=True).split()
    if not mirrors:
        sys.exit("apt knows no mirror of Debian: run apt-get update")
    packages = [
        "systemd-sysv",
        "dbus",
        "udev",
        "kmod",
        "procps",
        "iproute2",
        "iputils-ping",
        "python3",
        *include,
    ]
    subprocess.run(
        [
            "mmdebstrap",
            "--variant=minbase",
            f"--include={','.join(packages)}",
            "--dpkgopt=force-unsafe-io",
            suite,
            str(root),
            mirrors[0],
        ],
        check=True,
    )
    root = Path(root)
    (root / "usr/lib/modules").mkdir(exist_ok=True)
    sh(f"cp -a /usr/lib/uml/modules/* {root}/usr/lib/modules/")
    sh(f"cp {HERE}/machines.py {root}/rig.py; cp {HERE}/debian-init.sh {root}/rig-init")
    (root / "etc/systemd/system/rig.service").write_text(SERVICE)
    sh(f"chroot {root} systemctl enable -q rig.service; : > {root}/etc/machine-id")
    (root / "host").mkdir(exist_ok=True)


def kernel():
    """Return the command that runs the kernel on this host's processor."""
    if "amx_tile" not in Path("/proc/cpuinfo").read_text():
        return "/usr/bin/linux.uml"
    if not (library := DIR / "whole_xstate.so").exists():
        sh(f"gcc -O2 -shared -fPIC -o {library} {HERE}/whole_xstate.c")
    return f"env LD_PRELOAD={library} /usr/bin/linux.uml"


def choose_processor(number):
    """Return the only processor of this machine.

    Its processes hand over to each other at each system call. On a busy host, that is three times
    as fast on one processor. The first machine usually has most to do, so it shares with no other.
    """
    processors = sorted(os.sched_getaffinity(0))
    first = processors.pop(zlib.crc32(NETNS.encode()) % len(processors))
    return processors[number % len(processors)] if processors and number > 1 else first


def start(node):
    with open(DIR / "rig.json") as f:
        rig = json.load(f)
    number = int(node.removeprefix("n"))
    home = DIR / node
    home.mkdir(exist_ok=True)
    tap = f"tap{number}"
    sh(
        f"ip -n {NETNS} tuntap add {tap} mode tap 2>/dev/null; ip -n {NETNS} link set {tap} "
        f"master br0 up"
    )
    if rig["image"]:
        root = home / "root"
        init = "/rig-init"
        access = "rw"
        if not root.is_mount():
            for name in ("root", "written", "work"):
                (home / name).mkdir(exist_ok=True)
            sh(
                f"mount -t overlay overlay -o "
                f"lowerdir={rig['image']},upperdir={home}/written,workdir={home}/work {root}"
            )
    else:
        root = "/"
        init = HERE / "quick-init.sh"
        access = "ro"
    disk = f"ubd0sc={DIR}/disk" if (DIR / "disk").exists() else ""
    processor = choose_processor(number)
    (DIR / "memory").mkdir(exist_ok=True)
    words = (
        f"ip netns exec {NETNS} taskset -c {processor} sh -c {shlex.quote(WITH_MEMORY)} - "
        f"{kernel()} umid={node} uml_dir={DIR}/umid mem={rig['mem']} "
        f"root=/dev/root rootfstype=hostfs rootflags={root} {access} init={init} "
        f"node={node} number={number} home={home} con=null con0=null,fd:1 eth0=tuntap,{tap} {disk}"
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


def kill(node):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        os.killpg(int((DIR / node / "pid").read_text()), signal.SIGKILL)


def run(node, words, timeout=600, capture=False):
    """Have the machine run the command; print what it says, return its status (255: no answer)."""
    line = words[0] if len(words) == 1 else shlex.join(words)
    client = f"""
import socket, sys
s = socket.create_connection(("10.77.0.{node.removeprefix("n")}", {PORT}), 5)
s.settimeout({timeout})
s.sendall({line.encode()!r} + b"\\0")
data = b""
while part := s.recv(65536): data += part
out, _, status = data.rpartition(b"\\0")
sys.stdout.buffer.write(out); sys.exit(int(status or 255))
"""
    python = "/usr/bin/python3" if Path("/usr/bin/python3").exists() else sys.executable
    return subprocess.run(
        ["ip", "netns", "exec", NETNS, python, "-c", client], capture_output=capture
    ).returncode


def up(count, root, mem, disk):
    DIR.mkdir(parents=True, exist_ok=True)
    Path("/lib/modules").mkdir(exist_ok=True)
    if disk != "0":
        sh(f"truncate -s {disk} {DIR}/disk")
    sh(
        f"ip netns add {NETNS}; ip -n {NETNS} link set lo up; ip -n {NETNS} link add br0 type "
        f"bridge; "
        f"ip -n {NETNS} addr add 10.77.0.254/24 dev br0; ip -n {NETNS} link set br0 up"
    )
    nodes = [f"n{i}" for i in range(1, count + 1)]
    (DIR / "rig.json").write_text(
        json.dumps({"nodes": nodes, "mem": mem, "image": root and str(Path(root).resolve())})
    )
    for node in nodes:
        start(node)
    for node in nodes:
        deadline = time.monotonic() + 120
        while run(node, ["true"], timeout=5, capture=True):
            if time.monotonic() > deadline:
                sys.exit(f"{node} does not answer: see {DIR}/{node}/console")
            time.sleep(0.3)


def down():
    try:
        nodes = json.loads((DIR / "rig.json").read_text())["nodes"]
    except FileNotFoundError:
        nodes = []
    for node in nodes:
        kill(node)
    time.sleep(0.3)
    for node in nodes:
        sh(f"umount {DIR}/{node}/root 2>/dev/null", check=False)
    sh(
        f"ip netns del {NETNS} 2>/dev/null; rm -rf --one-file-system {shlex.quote(str(DIR))}",
        check=False,
    )


def serve():
    """Inside of a machine: run what comes, one shell line a connection."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    server = socket.create_server(("0.0.0.0", PORT))
    while True:
        connection, _ = server.accept()
        if os.fork():
            connection.close()
            continue
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        server.close()
        line = b""
        while not line.endswith(b"\0"):
            line += connection.recv(65536)
        done = subprocess.run(
            ["bash", "-c", line[:-1].decode()],
            stdin=subprocess.DEVNULL,
            stdout=connection.fileno(),
            stderr=subprocess.STDOUT,
        )
        connection.sendall(b"\0%d" % (done.returncode % 256))
        os._exit(0)


def main():
    if sys.argv[1:] == ["serve"]:
        serve()
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    verbs = parser.add_subparsers(dest="verb", required=True)
    verb = verbs.add_parser("image")
    verb.add_argument("root")
    verb.add_argument("--suite", default="trixie", help="the release of Debian")
    verb.add_argument("--include", default="", help="packages, with commas")
    verb = verbs.add_parser("up")
    verb.add_argument("count", type=int)
    verb.add_argument("--image")
    verb.add_argument("--disk", default="256M")
    verb.add_argument("--mem", default="384M")
    verb = verbs.add_parser("run")
    verb.add_argument("node")
    verb.add_argument("words", nargs=argparse.REMAINDER)
    for name in ("kill", "start", "cut", "mend"):
        verbs.add_parser(name).add_argument("node")
    verbs.add_parser("down")
    a = parser.parse_args()
    match a.verb:
        case "image":
            image(a.root, a.suite, [name for name in a.include.split(",") if name])
        case "up":
            up(a.count, a.image, a.mem, a.disk)
        case "run":
            sys.exit(run(a.node, a.words))
        case "kill":
            kill(a.node)
        case "start":
            start(a.node)
        case "cut" | "mend":
            sh(
                f"ip -n {NETNS} link set tap{a.node.removeprefix('n')} "
                f"{'down' if a.verb == 'cut' else 'up'}"
            )
        case "down":
            down()


if __name__ == "__main__":
    main()
