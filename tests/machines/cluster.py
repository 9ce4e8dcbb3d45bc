"""A cluster on the machines, made by the manual's commands, and what its administrator sees."""

import contextlib
import json
import re
import shlex
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Final

import pcsx
from tests.machines import readme
from tests.machines.rig import NET, Machines, until
from tests.machines.watch import ran_twice

ROOT: Final = Path(__file__).parents[2]
HERE: Final = Path(__file__).parent
WEB: Final = f"{NET}.9"
"""The address of the README's web service."""

SERVICES: Final = ("address", "nginx", "redis")
PATIENT: Final = "pcsx resource op defaults update timeout=180s"
"""Processes start slowly on these machines, and more so while other tests run."""
CALM: Final = tuple(
    f"pcsx resource update {name} "
    "op monitor interval=60s op start timeout=180s op stop timeout=180s"
    for name in ("vip", "nginx")
)
"""Fewer monitors, for the same reason."""

REDIS: Final = (
    "pcsx resource create db ocf:heartbeat:redis op monitor interval=60s role=Promoted "
    "op monitor interval=61s promotable promoted-max=1 clone-max=2 notify=true "
    "--no-default-ops --wait=300"
)
REDIS_CONF: Final = """
bind 0.0.0.0
protected-mode no
logfile ""
# A primary is one that the cluster has promoted.
replicaof no-such-master 6379
"""
PERSON: Final = """
import os, pty, sys
screen, answered = b"", 0
def read(terminal):
    global screen, answered
    shown = os.read(terminal, 4096)
    screen += shown  # a question may come in two parts, or with other lines behind it
    while answered < screen.count(b"[y/N]"):
        os.write(terminal, b"y\\n")
        answered += 1
    return shown
sys.exit(os.waitstatus_to_exitcode(pty.spawn(["sh", "-c", sys.argv[1]], read)))
"""
"""Runs a command in a terminal, and answers its questions with yes."""
SAMPLER: Final = """[Unit]
Description=Writes which services run on this machine
[Service]
ExecStart=/usr/bin/python3 /sampler.py {address} /host/samples
Restart=always
[Install]
WantedBy=basic.target
"""


class Cluster:
    """Daemons on all machines; `found` makes them one cluster with a web service and a database."""

    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        self.first = machines.nodes[0]

    # --- making it --------------------------------------------------------------------------------

    def install(self, file: Path, nodes: list[str] | None = None) -> None:
        """Install the package on the machines, or on those named, as a user does."""
        nodes = nodes or self.machines.nodes
        for node in nodes:
            shutil.copy(file, self.machines.folder(node))
        copied = f"rm -f /tmp/pcsx_*.deb && cp /host/{file.name} /tmp"
        self.machines.everywhere(f"{copied} && {readme.command('apt install /tmp/')}", nodes)

    def start(self, nodes: list[str] | None = None) -> None:
        """Start the daemons of the machines, or of those named."""
        self.machines.everywhere(readme.command("systemctl enable --now pcsx"), nodes or ())

    def share_key(self) -> None:
        """Make the key on the first machine and copy it to the others."""
        self.machines.run(self.first, readme.command("/dev/urandom"))
        self.machines.run(self.first, "cp /etc/pcsx/bootstrap.key /host/key")
        key = (self.machines.folder(self.first) / "key").read_bytes()
        for node in self.machines.nodes[1:]:
            (self.machines.folder(node) / "key").write_bytes(key)
        self.machines.everywhere(
            "install -D -m 600 /host/key /etc/pcsx/bootstrap.key; rm /host/key"
        )

    def prepare_services(self) -> None:
        """Set up what the services and their observer need on each machine."""
        for node in self.machines.nodes:
            folder = self.machines.folder(node)
            (folder / "sampler.py").write_bytes((HERE / "sampler.py").read_bytes())
            (folder / "sampler.service").write_text(SAMPLER.format(address=WEB))
            (folder / "redis.conf").write_text(REDIS_CONF)
        self.machines.everywhere(
            "cp /host/sampler.py / && cp /host/sampler.service /etc/systemd/system/ && "
            "systemctl enable --now sampler && cat /host/redis.conf >>/etc/redis/redis.conf"
        )

    def found(self, *, redis: bool = True) -> None:
        """Create the manual's first cluster, and set up a database on two of its machines."""
        for command in readme.cluster_commands():
            self.run(command)
            if command.startswith("pcsx cluster setup"):
                self.run(PATIENT)
                self.wait_for_bmcs()
        self.calm(redis=redis)

    def wait_for_bmcs(self) -> None:
        """Make each takeover wait for a BMC, which also powers the lost machine on again."""
        if pcsx.__version__ in self.run("pcsx --version"):
            self.run("pcsx property set lease-fencing=false")

    def found_by_the_manual(self) -> None:
        """Run every command of the page of the first cluster, until its web page answers."""
        self.found_by(readme.bmc_tutorial())

    def found_by(self, commands: list[tuple[str, str]]) -> None:
        """Run *commands*, each with the machines that run it, until the web page answers.

        The machines know their own names as Debian's installer writes them, and have no DNS.
        """
        self.machines.everywhere(
            "printf '127.0.0.1 localhost\\n127.0.1.1 %s\\n' $(hostname) >/etc/hosts; "
            "rm -f /etc/resolv.conf"
        )
        shown = ""
        accepted = []
        with ThreadPoolExecutor() as threads:
            for where, line in commands:
                if where == "each":
                    self.machines.everywhere(line)
                elif where == "others":  # these stay open while the first machine goes on
                    others = self.machines.nodes[1:]
                    accepted += [threads.submit(self.type, line, node) for node in others]
                else:
                    shown += self.type(line)
                if line.startswith("pcsx cluster setup"):
                    self.run(PATIENT)
                elif line.startswith("pcsx stonith create"):
                    self.wait_for_bmcs()
        for node, other in zip(self.machines.nodes[1:], accepted, strict=True):
            assert f"{node} is {self.machines.address(node)} (by mDNS)" in shown
            (code,) = re.findall(rf"Does {node} show (\d+)", shown)
            assert f"show {code}" in other.result()
        until(lambda: "Welcome to nginx" in self.page(), 60, "the web page answers")

    def type(self, line: str, node: str = "") -> str:
        """Run a shell line in a terminal of the machine named, or of the first; say yes."""
        return self.run(shlex.join(("python3", "-c", PERSON, line)), node)

    def page(self) -> str:
        """Return what the web service answers to a browser on the machines' network, or nothing."""
        with contextlib.suppress(OSError), self.machines.connect(WEB, 80) as client:
            client.sendall(b"GET / HTTP/1.0\r\n\r\n")
            return client.makefile(errors="replace").read()
        return ""

    def calm(self, *, redis: bool = True) -> None:
        """Check the services less often, and add a database on two machines."""
        for command in CALM:
            self.run(command)
        if redis:
            # A replica finds its primary by name, and `found_by` has removed the names.
            hosts = "".join(f"{self.machines.address(n)} {n}\\n" for n in self.machines.nodes)
            self.machines.everywhere(f"printf '{hosts}' >>/etc/hosts")
            self.run(REDIS)
            until(self.whole, 300, "the database runs on two machines")
            with_data = (self.place("db", "Promoted"), self.place("db", "Unpromoted"))
            (without,) = set(self.machines.nodes) - set(with_data)
            # A new instance there would be empty, and might be promoted before the replica.
            self.run(f"pcsx constraint location db-clone avoids {without}")

    # --- asking -----------------------------------------------------------------------------------

    def run(self, line: str, node: str = "") -> str:
        """Run a shell line on the machine named, or on the first; return its output."""
        return self.machines.run(node or self.first, line).out

    def data(self, words: str) -> Any:
        """Return what a pcsx command gives programs, from a machine with quorum."""
        return json.loads(self.run(f"{words} --json", self.status()["cluster"]["me"]))["data"]

    def status(self) -> dict[str, Any]:
        """Return the status as the first machine sees it that has quorum; without one, nothing."""
        for node in self.machines.nodes:
            ran = self.machines.run(node, "pcsx status --json", check=False, timeout_s=20)
            if ran.status == 0 and '"quorate": true' in ran.out:
                return dict(json.loads(ran.out)["data"])
        return {"cluster": {"dc": "", "me": ""}, "nodes": [], "resources": []}

    def dc(self) -> str:
        """Return the node that leads the ring."""
        return str(self.status()["cluster"]["dc"])

    def online(self) -> list[str]:
        """Return the nodes that are online."""
        return [str(node["name"]) for node in self.status()["nodes"] if node["online"]]

    def fenced(self, *, only_confirmed: bool = False) -> list[str]:
        """Return the target of each fencing attempt so far, the last one first."""
        attempts = self.data("pcsx stonith history show")
        return [str(each["target"]) for each in attempts if each["ok"] or not only_confirmed]

    def place(self, name: str, role: str = "Started") -> str:
        """Return the node on which the resource has that role, or nothing."""
        return _place(self.status(), name, role)

    def whole(self) -> bool:
        """Return whether all nodes are online and all services run."""
        status = self.status()
        return (
            len(status["nodes"]) == len(self.machines.nodes)
            and all(node["online"] for node in status["nodes"])
            and _place(status, "nginx", "Started") != ""
            and _place(status, "db", "Promoted") != ""
            and _place(status, "db", "Unpromoted") != ""
        )

    def keep_journals(self, place: Path) -> None:
        """Write each machine's journal, console and samples into files of a directory outside."""
        place.mkdir(parents=True, exist_ok=True)
        for node in self.machines.nodes:
            journal = self.machines.run(node, "journalctl --no-pager; pcsx status", check=False)
            if journal.out:  # after the last test the machines are off
                (place / f"{node}.journal").write_text(journal.out)
            for name in ("console", "samples"):  # all there is of a machine that does not answer
                if (file := self.machines.folder(node) / name).exists():
                    (place / f"{node}.{name}").write_bytes(file.read_bytes())

    def check_ran_once(self) -> None:
        """Assert that no service ever ran on two machines at the same time."""
        assert [ran_twice(self.machines, name) for name in SERVICES] == [[], [], []]


def _place(status: dict[str, Any], name: str, role: str) -> str:
    for each in _primitives(status["resources"]):
        reached = each["role"] == role and not each.get("pending") and not each["failed"]
        if each["name"] == name and reached:
            return str(each["nodes"][0])
    return ""


def _primitives(resources: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    for each in resources:
        if each["kind"] == "primitive":
            yield each
        yield from _primitives(each.get("children", []))
