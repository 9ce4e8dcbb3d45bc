"""Nodes of namespaces with their disks, cables and power, and the history of what happens to them.

`isolate` first gives the whole test namespaces of its own, so that nothing outlives it.
"""

import contextlib
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pcsx.client import Client, PcsxError
from tests.storm.freezer import FrozenFileSystem, start_thaw_helper

FILES = Path(__file__).resolve().parent / "node"
SERVICE = str(FILES / "ocf/resource.d/storm/Service")
PCSX = shutil.which("pcsx") or "pcsx"
NOT_ANSWERED = (PcsxError, OSError)
UNSHARE = ("unshare", "-n", "-m", "-p", "--fork", "--kill-child", "--mount-proc")


def isolate() -> None:
    """Run this program again in new network, mount and process namespaces, below a reaper."""
    if not os.environ.get("STORM_INSIDE"):
        os.environ["STORM_INSIDE"] = "1"
        os.environ["PATH"] += ":/usr/sbin:/sbin"
        start_thaw_helper()
        reaper = ("sh", "-c", '"$@"; exit', "-")
        os.execvp("unshare", [*UNSHARE, *reaper, sys.executable, *sys.orig_argv[1:]])


def now() -> float:
    """Return the time of the history, which is that of /proc/uptime."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def sh(*words: object, text: str = "") -> None:
    """Run a command of the lab, which must succeed."""
    done = subprocess.run(list(map(str, words)), input=text, text=True, capture_output=True)
    if done.returncode:
        raise RuntimeError(f"{words}: {done.stderr}")


def until(true: Callable[[], object], seconds: float, step: float = 0.3) -> bool:
    """Wait for *true*; return whether it came in time."""
    end = now() + seconds
    while not true():
        if now() > end:
            return False
        time.sleep(step)
    return True


def spawn(work: Callable[..., object], *arguments: object) -> threading.Thread:
    """Do *work* in a thread."""
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


class Ask:
    """A request of the local socket, by its name and fields."""

    def __init__(self, do: str, **fields: Any) -> None:
        self.do = do
        self._fields = fields

    def to_json(self) -> dict[str, Any]:
        return {"do": self.do, **self._fields}


@dataclass(frozen=True)
class Line:
    """A line of the history. Their order in the file is the true order of events."""

    at: float
    who: str
    words: tuple[str, ...]
    booted: float = field(default_factory=lambda: time.time() - now())
    """The wall time of `at` 0 when the line was read. The host's clock can step during a storm."""

    def __str__(self) -> str:
        wall = self.booted + self.at
        clock = f"{time.strftime('%H:%M:%S', time.localtime(wall))}.{int(wall % 1 * 1000):03}"
        return f"{clock} {self.who} {' '.join(self.words)}"


class History:
    """One file to which the lab, agents and services append."""

    def __init__(self, path: Path) -> None:
        self._file = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        self._reader = path.open()
        self._rest = ""
        self._lock = threading.Lock()
        self._lines: list[Line] = []

    def note(self, who: str, text: str) -> None:
        os.write(self._file, f"{now():.2f} {who} {' '.join(text.split())}\n".encode())
        self.lines()  # read it before the clock can step

    def lines(self) -> list[Line]:
        """Return all lines so far."""
        with self._lock:
            self._rest += self._reader.read()
            *rows, self._rest = self._rest.split("\n")
            self._lines += [Line(float(r[0]), r[1], tuple(r[2:])) for r in map(str.split, rows)]
            return list(self._lines)


class Disk:
    """A small tmpfs, or ext4 that loses what was not synced. Its user holds the node's lock."""

    def __init__(self, place: Path, ext4: bool, megabytes: int) -> None:
        self.path = place / "disk"
        self._medium = place / "medium"
        self._image = self._medium / "image" if ext4 else None
        self.is_full = False
        self._frozen: FrozenFileSystem | None = None
        self.path.mkdir(parents=True)
        if self._image is None:
            sh("mount", "-t", "tmpfs", "-o", f"size={megabytes}m,mode=700", "tmpfs", self.path)
            return
        self._medium.mkdir()
        sh("mount", "-t", "tmpfs", "tmpfs", self._medium)
        sh("mkfs.ext4", "-q", "-m", "0", "-b", "4096", self._image, f"{megabytes}M")
        self._mount()

    def _mount(self) -> None:
        sh("mount", "-o", "loop,commit=300", self._image, self.path)

    def lose_cache(self) -> None:
        """Go on with what has reached the medium."""
        if self._image is not None:
            sh("cp", "--sparse=always", self._image, self._medium / "copy")
            sh("umount", "-l", self.path)
            (self._medium / "copy").rename(self._image)
            self._mount()

    def freeze(self) -> None:
        """Make every write hang. Only ext4 can do that."""
        self._frozen = self._frozen or FrozenFileSystem(self.path)

    def thaw(self) -> None:
        if self._frozen:
            self._frozen.thaw()
            self._frozen = None

    def fill(self) -> None:
        if self._frozen:  # the lab would hang, with the node's lock
            return
        self.is_full = True
        with contextlib.suppress(OSError), (self.path / "filler").open("ab", 0) as file:
            if (most := shutil.disk_usage(self.path).free - (4 << 20)) > 0:
                os.posix_fallocate(file.fileno(), file.tell(), most)
            while file.write(bytes(1 << 18)):
                pass

    def free(self) -> None:
        self.thaw()
        self.is_full = False
        (self.path / "filler").unlink(missing_ok=True)
        sh("sync", self.path)  # or a power cut brings the file back


class Node:
    """A machine. It runs while it has mains and its power switch is on."""

    def __init__(self, lab: Lab, name: str, number: int, program: str, ext4: bool) -> None:
        self.name = name
        self.number = number
        self.address = f"10.88.0.{number}"
        self.mains = self.switch = True
        self.boots = self.init = 0
        self.place = lab.place / name
        self.place.mkdir()
        self.disk = Disk(self.place, ext4, lab.disk_mb)
        """Holds the daemon's state."""
        self.disks = {"state": self.disk}
        """All disks. The node mounts each at /run/NAME."""
        self.disks |= {name: Disk(self.place / name, ext4, lab.disk_mb) for name in lab.extra_disks}
        self.lock = threading.RLock()
        self._lab = lab
        self._program = program.split()
        self._holder: subprocess.Popen[bytes] | None = None

    def power(self, why: str, *, mains: bool | None = None, switch: bool | None = None) -> None:
        """Change mains or switch. A node that has no power then has ended on return."""
        with self.lock:
            self.mains = self.mains if mains is None else mains
            self.switch = self.switch if switch is None else switch
            if self.mains and self.switch:
                threading.Timer(self._lab.boot_s, self._boot).start()
            elif self.init:
                self._cut(why)

    def _boot(self) -> None:
        with self.lock:
            if self.init or not (self.mains and self.switch):
                return
            self.boots += 1
            self._lab.history.note(self.name, "boot")
            words = [*UNSHARE, "-u", "-i", str(FILES / "init")]
            words += [self.name, str(self.number), str(self._lab.place)]
            with (self.place / "log").open("ab") as log:
                self._holder = holder = subprocess.Popen(
                    [*words, PCSX, *self._program], stdin=subprocess.PIPE, stdout=log, stderr=log
                )
            assert until(lambda: _children(holder.pid), 30, 0.01), "a node does not boot"
            self.init = _children(holder.pid)[0]
            plug = f"p{self.number}"
            mac = f"02:00:00:00:00:{self.number:02}"
            cable = f"link add {plug} type veth peer name eth0 address {mac} netns {self.init}\n"
            sh("ip", "-b", "-", text=f"{cable}link set {plug} master br0 up\n")
            assert holder.stdin is not None
            holder.stdin.write(b"\n")
            holder.stdin.close()
            spawn(self._await_reset, holder)

    def _await_reset(self, holder: subprocess.Popen[bytes]) -> None:
        holder.wait()
        with self.lock:
            if self._holder is holder:
                self._cut("reset")
                self.power("reset")

    def _cut(self, why: str) -> None:
        holder = self._holder
        init = self.init
        self._holder = None
        self.init = 0
        assert holder is not None
        self._lab.history.note(self.name, f"dying {why}")
        subprocess.run(["ip", "link", "del", f"p{self.number}"], capture_output=True)
        if holder.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(init, signal.SIGKILL)
        for disk in self.disks.values():
            disk.thaw()  # a process that waits for it cannot end
        holder.wait()
        self._lab.history.note(self.name, f"off {why}")
        for disk in self.disks.values():
            disk.lose_cache()

    def path(self, inside: str) -> Path:
        return Path(f"/proc/{self.init}/root{inside}")

    @property
    def socket(self) -> str:
        return str(self.path("/run/pcsx/pcsx.sock"))

    def ask(self, do: str, seconds: float = 20, **fields: Any) -> dict[str, Any]:
        """Return the daemon's answer; raises its errors."""
        with Client(self.socket, seconds) as client:
            return client.call(Ask(do, **fields))  # type: ignore[arg-type]

    def run(self, *words: str, seconds: float = 90) -> tuple[int, str]:
        """Run a command inside; return its status (-1 if it did not end by itself) and output."""
        if not self.init or not self.path("/run/state").is_mount():
            return -1, "the node is off"
        inside = ["nsenter", "-t", str(self.init), "-n", "-m", "-p", "-u", "-i", "--"]
        done = subprocess.run(
            [*inside, "timeout", "-s", "KILL", str(seconds), *words],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        return done.returncode if 0 <= done.returncode < 124 else -1, done.stdout

    def pcsx(self, command: str, seconds: float = 90) -> tuple[int, str]:
        """Run a command of pcsx inside, and note it in the history."""
        if not self.init:
            return -1, "the node is off"
        self._lab.history.note(self.name, f"types {command[:100]}")
        status, text = self.run(PCSX, *command.split(), seconds=seconds)
        detail = text[-3000:] if status == 70 else text[:300] if status else ""
        self._lab.history.note(
            self.name, f"typed {status} {command[:100]} {detail and ':'} {detail}"
        )
        return status, text

    def processes(self) -> dict[int, str]:
        """Return the command line of each process inside."""
        pids = [self.init] if self.init else []
        for pid in pids:
            pids += _children(pid)
        return {pid: _read(pid, "cmdline").replace("\0", " ") for pid in pids}

    def daemon(self) -> dict[str, int]:
        """Return the processes of the daemon by their roles."""
        found: dict[str, int] = {}
        parent = self.init
        for role in ("supervisor", "brain", "worker"):
            if parent:
                for pid in _children(parent):
                    if _read(pid, "comm").startswith("pcsx-heart"):
                        found["heart"] = pid
                    elif "\0daemon\0" in _read(pid, "cmdline"):
                        found.setdefault(role, pid)
            parent = found.get(role, 0)
        return found


def _read(pid: int, name: str) -> str:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/{name}").read_text()
    return ""


def _children(pid: int) -> list[int]:
    return [int(word) for word in _read(pid, f"task/{pid}/children").split()]


class Lab:
    """Nodes n1, n2 … and perhaps a witness, on one bridge, with one power switch."""

    def __init__(
        self,
        place: Path,
        count: int,
        *,
        witness: bool = False,
        ext4: bool = False,
        disk_mb: int = 96,
        agents: Path = FILES / "ocf",
        extra_disks: tuple[str, ...] = (),
    ) -> None:
        self.place = place
        self.history = History(place / "history")
        self.disk_mb = disk_mb
        self.extra_disks = extra_disks
        self.boot_s = 0.0
        """How long a node takes from power to boot."""
        self.switch_mode: tuple[str, float] = ("slow", 0.0)
        """slow, fail, hang or lie; and the seconds before the switch acts."""
        self.switch_s = 0.0
        """The least time that the switch needs. It acts even if its caller has died meanwhile."""
        self._drops: dict[str, tuple[set[tuple[int, int]], int]] = {}
        self._network = threading.Lock()
        (place / "mischief").mkdir()
        (place / "key").touch(0o600)
        (place / "key").write_bytes(os.urandom(32))
        sh("ip", "-b", "-", text="link add br0 type bridge\nlink set br0 up\n")
        daemon = "daemon --config /dev/null --state-dir /run/state/pcsx --discovery no"
        daemon += f" --bootstrap-key /run/storm/key --agents-root {agents}"
        self.nodes = [Node(self, f"n{i}", i, daemon, ext4) for i in range(1, count + 1)]
        program = "witness --state-dir /run/state/pcsx --address 10.88.0.9"
        self.witness = Node(self, "w", 9, program, ext4) if witness else None
        self.machines = self.nodes + ([self.witness] if self.witness else [])
        spawn(self._serve_switch)

    def __getitem__(self, name: str) -> Node:
        return next(node for node in self.machines if node.name == name)

    def drop(self, name: str, ways: Iterable[tuple[Node, Node]] = (), percent: int = 100) -> None:
        """Drop frames on *ways*, from one node to another; without ways, end the rule *name*."""
        with self._network:
            self._drops[name] = ({(a.number, b.number) for a, b in ways}, percent)
            rules = "".join(
                f"iifname p{a} oifname p{b} numgen random mod 100 <= {share - 1} drop\n"
                for pairs, share in self._drops.values()
                for a, b in pairs
            )
            chain = f"chain c {{\ntype filter hook forward priority 0;\n{rules}}}\n"
            text = f"table bridge t\ndelete table bridge t\ntable bridge t {{\n{chain}}}\n"
            sh("nft", "-f", "-", text=text)

    def _serve_switch(self) -> None:
        server = socket.socket(socket.AF_UNIX)
        server.bind(str(self.place / "switch"))
        server.listen(64)
        while True:
            spawn(self._answer, server.accept()[0])

    def _answer(self, agent: socket.socket) -> None:
        with agent, contextlib.suppress(OSError):
            if words := agent.recv(200).decode().split():
                agent.sendall(self._obey(agent, *words).encode())

    def _obey(self, agent: socket.socket, caller: str, action: str, plug: str) -> str:
        if action in ("list", "monitor"):
            return "0 " + "\n".join(node.name for node in self.nodes)
        node = self[plug]
        mode, seconds = self.switch_mode
        seconds = max(seconds, self.switch_s)
        if action.startswith("migrate:"):
            return self._migrate(agent, action.partition(":")[2], self[caller], node)
        if action != "status":
            self.history.note(caller, f"fences {plug} {action} {mode}")
        time.sleep(seconds / 4 if action == "status" else seconds)
        if mode == "hang":
            agent.recv(1)
        if mode in ("fail", "hang"):
            return "1 the switch does not answer"
        if action == "status":
            with node.lock:
                return "0 Status: ON" if node.mains and node.switch else "2 Status: OFF"
        if action in ("off", "reboot") and mode != "lie":
            node.power("fenced", switch=False)
        if action in ("on", "reboot"):
            node.power("fenced", switch=True)
        return "0 done"

    def _migrate(self, agent: socket.socket, service: str, source: Node, target: Node) -> str:
        """Hand a service over, as two hypervisors would, if the agent still waits for that."""
        first, second = sorted((source, target), key=lambda node: node.number)
        with first.lock, second.lock:
            way = {(source.number, target.number), (target.number, source.number)}
            cut = any(way & pairs for pairs, share in list(self._drops.values()) if share == 100)
            if cut or not target.init or not source.path(f"/run/services/{service}").exists():
                return "1 cannot migrate"
            if select.select([agent], [], [], 0)[0] or target.run("true")[0]:
                return "1 given up"
            source.run(SERVICE, "end", service, "migrate")
            target.run(SERVICE, "begin", service, "migrate")
        return "0 migrated"
