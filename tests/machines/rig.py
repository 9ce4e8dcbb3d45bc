"""Debian machines with kernels of their own (User-mode Linux), on one network, with BMCs.

    with Machines(3, "mine") as machines:
        machines.run("n1", "systemctl start nginx")     # a command inside, as root
        machines.cut_power("n1")  # and .power_on, .cut_cable, .reconnect_cable
        machines.connect("10.77.0.1", 80)               # a connection from outside of them all

Machines n1 to nN have the addresses 10.77.0.1 to 10.77.0.N and the BMCs 10.77.0.101 and on. Each
has its own copy-on-write layer over one image, which outlives its power. `/host` in a machine is
the directory `folder(NODE)` outside. Needs root.

`Machines(3, "mine", bare=True)` start in a few seconds, without systemd, over this machine's own
root, read-only: this checkout runs in them as it is (`.venv/bin/pcsx`), and they share the disk
/dev/ubda. Their `/host` is `/mnt`.

`Machines(3, "mine", light=True)` are Debian, too, but share this machine's kernel: see
`containers.py`. What administrators do takes them a fifth of the time.

The machines run Debian 13, or with PCSX_TEST_DEBIAN=12 or `release=12` Debian 12. They have no
Pacemaker. `packages="postgresql"` adds packages, whose services are not enabled. Of
`files:NAME` only the files are unpacked.

With PCSX_TEST_KEEP=1 the machines stay on at the end, and the next tests use them as they are.
"""

import contextlib
import ctypes
import fcntl
import os
import shutil
import socket
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType
from typing import Final

from tests import waiting
from tests.machines.images import RELEASE, image
from tests.rigs import RIGS

RIG: Final = RIGS / "machines/machines.py"
LIGHT_RIG: Final = Path(__file__).with_name("containers.py")
BMCS: Final = RIGS / "ipmi/bmc-rig.sh"
PROGRAMS: Final = ("linux.uml", "mmdebstrap", "ip", "ipmi_sim")
NET: Final = "10.77.0"
DOOR: Final = 7000
"""The port at which each machine takes commands from outside."""

HURRY: Final = "-10"
"""The machines' priority before the tests' own processes: what is late inside looks like a fault.

A system call inside of a machine waits several times for a processor.
"""

HOOK: Final = """#!/bin/sh
# A BMC switches the power of its machine: hook NODE on|off|shutdown|reset
export MACHINES_DIR={place} MACHINES_NETNS={space}
case $2 in off|shutdown|reset)
    {rig} kill "$1"
    while kill -0 "-$(cat {place}/$1/pid)" 2>/dev/null; do sleep 0.1; done ;;
esac
case $2 in on|reset)
    while [ -e {place}/$1/unplugged ]; do sleep 0.2; done
    exec 9>{place}/$1/switch; flock 9  # several orders may have waited
    [ -e {place}/$1/pid ] || exit 0  # the test has ended meanwhile
    for _ in $(seq 50); do
        kill -0 "-$(cat {place}/$1/pid)" 2>/dev/null || break
        sleep 0.1
    done
    ! kill -0 "-$(cat {place}/$1/pid)" 2>/dev/null || exit 0
    {rig} start "$1" 9>&-
    echo {hurry} >"/proc/$(cat {place}/$1/pid)/autogroup" || : ;;
esac
"""


def missing() -> str:
    """Return why machines cannot be made here, or nothing."""
    if os.geteuid() != 0:
        return "needs root: sudo make test-machines"
    path = f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin"
    lacking = [name for name in PROGRAMS if shutil.which(name, path=path) is None]
    return f"needs {', '.join(lacking)}: make test-machines installs them" if lacking else ""


def sh(*words: str | Path, env: dict[str, str] | None = None, check: bool = True) -> str:
    """Run a command of the host; return its output."""
    ran = subprocess.run(
        [str(word) for word in words],
        env=os.environ | (env or {}),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert not check or ran.returncode == 0, f"{words}: {ran.stdout[-3000:]}"
    return ran.stdout


def until(holds: Callable[[], object], seconds: float, what: str, pause_s: float = 0.3) -> float:
    """Wait until something holds; return the seconds that it took."""
    return waiting.until(holds, seconds, what, pause_s)


@dataclass
class Ran:
    """A command that ended inside a machine."""

    status: int
    out: str


class Machines:
    """See the module's paragraph."""

    def __init__(
        self,
        count: int,
        name: str,
        *,
        bare: bool = False,
        light: bool = False,
        release: int = RELEASE,
        packages: str = "",
        disk: str = "0",
        memory: str = "384M",
    ) -> None:
        self.bare = bare
        self.release = release
        self._packages = packages
        self._disk = disk
        self._memory = memory
        self._program = LIGHT_RIG if light else RIG
        self.nodes = [f"n{number}" for number in range(1, count + 1)]
        # Test files that run side by side may ask for machines of the same name.
        self.space = f"machines-{name}{os.environ.get('PYTEST_XDIST_WORKER', '')}"
        self.place = Path(os.environ.get("PCSX_TEST_MACHINES", "/var/tmp"), self.space)
        self.kept = False
        """Whether the machines were on before, with all that earlier tests did to them."""
        self._env = {"MACHINES_DIR": str(self.place), "MACHINES_NETNS": self.space}

    def __enter__(self) -> Machines:
        self.kept = bool(os.environ.get("PCSX_TEST_KEEP")) and (self.place / "rig.json").exists()
        if self.kept:
            return self
        words = ("--disk", "256M")
        if not self.bare:
            root = image(self.release, self._packages)
            words = ("--image", str(root), "--disk", self._disk, "--mem", self._memory)
        self._rig("down")
        try:
            self._boot(words)
            self._start_bmcs()
        except BaseException:
            self._rig("down")
            raise
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if os.environ.get("PCSX_TEST_KEEP"):
            return
        sh(BMCS, "stop", self.place / "bmcs")
        with contextlib.ExitStack() as switches:  # an order to switch on can outlive its BMC
            for node in self.nodes:
                if self.folder(node).exists():
                    switches.enter_context(self._holding_switch(node))
            self._rig("down")

    def _rig(self, *words: str) -> None:
        sh(self._program, *words, env=self._env)

    def _boot(self, words: tuple[str, ...]) -> None:
        with ThreadPoolExecutor() as threads:
            up = threads.submit(self._rig, "up", str(len(self.nodes)), *words)
            while not up.done():
                for node in self.nodes:
                    self._hurry(node)
                time.sleep(0.5)
            up.result()

    def _start_bmcs(self) -> None:
        bmcs = self.place / "bmcs"
        inside = ("ip", "netns", "exec", self.space)
        specs = []
        for node in self.nodes:
            sh("ip", "-n", self.space, "addr", "add", f"{self.bmc(node)}/24", "dev", "br0")
            specs.append(f"{node}={self.bmc(node)}")
        # Its BMCs hold its output open: a file, not a pipe, so that nothing waits for them.
        with (self.place / "bmcs.log").open("w") as log:
            subprocess.run(
                [*inside, BMCS, "start", bmcs, *specs],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                check=True,
            )
        hook = self.place / "hook"
        hook.write_text(
            HOOK.format(place=self.place, space=self.space, rig=self._program, hurry=HURRY)
        )
        sh(BMCS, "hook", bmcs, hook)

    # --- places -----------------------------------------------------------------------------------

    def address(self, node: str) -> str:
        """Return the node's address."""
        return f"{NET}.{node[1:]}"

    def bmc(self, node: str) -> str:
        """Return the address of the node's BMC."""
        return f"{NET}.{100 + int(node[1:])}"

    def folder(self, node: str) -> Path:
        """Return the directory that the node sees as `/host`."""
        return self.place / node

    def _hurry(self, node: str) -> None:
        """Have the machine's processes go before others, where the kernel groups them."""
        with contextlib.suppress(OSError):
            pid = (self.folder(node) / "pid").read_text()
            Path(f"/proc/{pid}/autogroup").write_text(HURRY)

    # --- power and cables -------------------------------------------------------------------------

    def cut_power(self, node: str) -> None:
        """End the machine at once."""
        group = int((self.folder(node) / "pid").read_text())  # its BMC may soon start another
        self._rig("kill", node)
        until(lambda: not _is_alive(group), 20, f"{node} is off", 0.05)

    @contextlib.contextmanager
    def unplugged(self, node: str) -> Iterator[None]:
        """Cut the machine's power, so that its BMC cannot switch it on before the end."""
        plug = self.folder(node) / "unplugged"
        plug.touch()
        try:
            self.cut_power(node)
            yield
        finally:
            plug.unlink()

    def power_on(self, node: str) -> None:
        """Start the machine, unless its BMC just has; its disk is as it was."""
        with self._holding_switch(node):
            if not self.is_on(node):
                self._rig("start", node)
        self._hurry(node)

    @contextlib.contextmanager
    def _holding_switch(self, node: str) -> Iterator[None]:
        """Keep the machine's BMC from switching it on."""
        with (self.folder(node) / "switch").open("w") as switch:
            fcntl.flock(switch, fcntl.LOCK_EX)
            yield

    def is_on(self, node: str) -> bool:
        """Return whether the machine has power."""
        return _is_alive(int((self.folder(node) / "pid").read_text()))

    def cut_cable(self, node: str) -> None:
        """Pull the network cable."""
        self._rig("cut", node)

    def reconnect_cable(self, node: str) -> None:
        """Put the network cable back."""
        self._rig("mend", node)

    # --- commands ---------------------------------------------------------------------------------

    def connect(self, address: str, port: int, timeout_s: float = 5) -> socket.socket:
        """Return a connection from a place on the machines' network that is none of them."""
        with inside_of(self.space):
            client = socket.socket()
        client.settimeout(timeout_s)
        try:
            client.connect((address, port))
        except OSError:
            client.close()
            raise
        return client

    def run(self, node: str, line: str, *, check: bool = True, timeout_s: float = 300) -> Ran:
        """Run a shell line as root on the machine."""
        parts = []
        try:
            with self.connect(self.address(node), DOOR, 60) as client:
                client.settimeout(timeout_s)
                client.sendall(line.encode() + b"\0")
                while part := client.recv(65536):
                    parts.append(part)
        except OSError as error:
            if check:
                failure = waiting.TimedOut if isinstance(error, TimeoutError) else AssertionError
                raise failure(
                    f"{node}: {line}: {error}: {b''.join(parts).decode()[-3000:]}"
                ) from error
        out, has_ended, status = b"".join(parts).rpartition(b"\0")
        if not has_ended:  # the machine lost its power in the middle of the answer
            out = status
            status = b""
        ran = Ran(int(status or 255), out.decode(errors="replace"))
        if check and ran.status:
            raise waiting.failure_of(ran.status)(f"{node}: {line}: {ran.status}: {ran.out[-3000:]}")
        return ran

    def everywhere(self, line: str, nodes: Iterable[str] = ()) -> list[Ran]:
        """Run a shell line on all machines at the same time."""
        with ThreadPoolExecutor() as threads:
            return list(threads.map(lambda node: self.run(node, line), list(nodes) or self.nodes))


def _is_alive(group: int) -> bool:
    """Return whether a process group still has a process that is not a zombie."""
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            state, _, its_group = stat.read_text().rpartition(") ")[2].split()[:3]
            if int(its_group) == group and state != "Z":
                return True
    return False


@contextlib.contextmanager
def inside_of(space: str) -> Iterator[None]:
    """Have this thread make sockets in the named network namespace."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net") as home, open(f"/run/netns/{space}") as there:
        if libc.setns(there.fileno(), 0):
            raise OSError(ctypes.get_errno(), f"cannot enter {space}")
        try:
            yield
        finally:
            assert libc.setns(home.fileno(), 0) == 0
