"""Remote nodes and containers beside Pacemaker's: `python -m tests.bench.remote_recovery [WHAT]…`.

Needs root. Three cluster nodes and two remote nodes stand on the same rig, once with pcsx and once
with Debian's Corosync and Pacemaker. WHAT is `ours` or `theirs`, and `add`, `connect`, `container`,
`host` or `remote`; without it all is measured. Both get the same resources, agents and fence device
and are asked in the same way. The clock starts with the command or the fault. The package
`pacemaker-remote` excludes `pacemaker`, so its daemon is only unpacked.
"""

import contextlib
import io
import os
import shutil
import signal
import subprocess
import sys
import tarfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final, Protocol

from pcsx.cib.document import Cib
from pcsx.shell.output.running import nodes_of
from tests.bench.figures import Row, compared
from tests.bench.installed import install
from tests.bench.remote_footprint import cib_at, online
from tests.live.cluster import Cluster
from tests.live.lab import HERE, Lab, Machine, Ran, until
from tests.live.pacemaker import CONF

GOAL: Final = 0.5
"""At most this share of what Pacemaker takes."""

REMOTES: Final = ("n4", "n5")
BUNDLE: Final = """<bundle id="box"><podman image="local/box:1" replicas="1" network="host"/>
<network control-port="3122"/><storage>
<storage-mapping id="box-usr" source-dir="/usr" target-dir="/usr" options="ro"/></storage>
<primitive id="svc" class="ocf" provider="pacemaker" type="Dummy"><operations>
<op id="svc-m" name="monitor" interval="10s"/></operations></primitive></bundle>"""
SERVICE: Final = """<primitive id="web" class="ocf" provider="pacemaker" type="Dummy"><operations>
<op id="web-m" name="monitor" interval="10s"/></operations></primitive>"""


NODE: Final = "node {\n name: %s\n nodeid: %d\n ring0_addr: %s\n}\n"
POWER: Final = """<primitive id="power" class="stonith" type="fence_pcsx_lab">
<instance_attributes id="power-a"><nvpair id="power-s" name="sockets" value="%s"/>
<nvpair id="power-h" name="pcmk_host_list" value="%s"/>
<nvpair id="power-p" name="pcmk_host_argument" value="plug"/></instance_attributes></primitive>"""
CONNECTION: Final = """<primitive id="{0}" class="ocf" provider="pacemaker" type="remote">
<instance_attributes id="{0}-i"><nvpair id="{0}-s" name="server" value="{1}"/></instance_attributes>
<operations><op id="{0}-m" name="monitor" interval="30s" timeout="30s"/></operations></primitive>"""
ROLE: Final = """<primitive id="{0}"><meta_attributes id="{0}-meta">
<nvpair id="{0}-role" name="target-role" value="{1}"/></meta_attributes></primitive>"""


class Side(Protocol):
    """One of the two cluster managers on the machines of a lab."""

    lab: Lab

    def form(self) -> None:
        """Start all daemons, and wait until the cluster nodes are online with fencing."""

    def add_remote(self, machine: Machine) -> None:
        """Have *machine* be a remote node."""

    def add(self, section: str, xml: str) -> None:
        """Add *xml* to a section of the configuration."""

    def cib(self) -> Cib | None:
        """Return the configuration with its status, if a node tells it."""


class Ours:
    """pcsx."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.cluster = Cluster(lab)
        self.program = install(lab.place / "installed")

    def form(self) -> None:
        every = self.lab.machines
        self.lab.machines = self.lab.machines[:3]
        self.cluster.form()
        self.lab.machines = every
        self.cluster.fencing()
        for name in REMOTES:
            machine = self.lab[name]
            self.lab.power_on(machine)
            self.cluster.start(machine)
            until(lambda m=machine: m.path("/run/pcsx/pcsx.sock").exists(), 60, "it listens")

    def add_remote(self, machine: Machine) -> None:
        words = f"cluster node add-remote {machine.name} {machine.address}"
        self.cluster.anyone.run(f"env -u PYTHONPATH {self.program} {words}")

    def add(self, section: str, xml: str) -> None:
        self.cluster.anyone.put("/etc/pcsx/part.xml", xml.encode())
        tool = "/run/pcsx/compat/cibadmin --modify --allow-create"
        self.cluster.anyone.run(f"{tool} -o {section} --xml-file /etc/pcsx/part.xml")

    def cib(self) -> Cib | None:
        return cib_at(str(self.cluster.anyone.path("/run/pcsx/pcsx.sock")))


class Theirs:
    """Corosync, Pacemaker and its remote daemon, started by hand as no systemd is there."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        unpack_remoted(lab.agents)
        nodes = "".join(NODE % (each.name, each.number, each.address) for each in lab.machines[:3])
        key = os.urandom(256)
        hosts = "127.0.0.1 localhost\n"
        hosts += "".join(f"{each.address} {each.name}\n" for each in lab.machines)
        for machine in lab.machines:
            machine.put("/etc/pcsx/corosync.conf", (CONF % nodes).encode())
            machine.put("/etc/pcsx/authkey", key, 0o400)
            machine.put("/etc/pcsx/hosts", hosts.encode())

    def form(self) -> None:
        self.lab.power_on()
        for machine in self.lab.machines:
            machine.run(BOOT)
            daemons = "corosync && exec pacemakerd" if machine.number <= 3 else "pacemaker-remoted"
            machine.spawn(f"bash -c '{daemons}'", "daemons.log")
        until(lambda: len(online(self.cib())) == 3, 180, "Pacemaker is formed", 0.5)
        hosts = " ".join(machine.name for machine in self.lab.machines)
        self.add("resources", POWER % (f"{self.lab.place}/power", hosts))
        self._run("crm_resource --wait --timeout=60")

    def _run(self, command: str, *, check: bool = True) -> Ran:
        return next(each for each in self.lab.machines if each.is_on).run(command, check=check)

    def add_remote(self, machine: Machine) -> None:
        self.add("resources", CONNECTION.format(machine.name, machine.address))

    def add(self, section: str, xml: str) -> None:
        at = next(each for each in self.lab.machines if each.is_on)
        at.put("/etc/pcsx/part.xml", xml.encode())
        at.run(f"cibadmin --modify --allow-create -o {section} --xml-file /etc/pcsx/part.xml")

    def cib(self) -> Cib | None:
        ran = self._run("cibadmin --query", check=False)
        return Cib.from_bytes(ran.out.encode()) if ran.status == 0 else None


BOOT: Final = """set -e
for place in /etc/corosync /etc/pacemaker /var/lib/corosync /var/lib/pacemaker; do
    mkdir -p $place; mount -t tmpfs -o mode=755 tmpfs $place
done
install -m 644 /etc/pcsx/corosync.conf /etc/corosync/corosync.conf
install -m 400 /etc/pcsx/authkey /etc/corosync/authkey
install -m 440 -g haclient /etc/pcsx/authkey /etc/pacemaker/authkey
mkdir -p /var/lib/pacemaker/{cib,cores,pengine,blackbox} /var/log/{corosync,pacemaker} /run/crm
mkdir -p /var/log/pacemaker/bundles
mount --bind /etc/pcsx/hosts /etc/hosts  # the way to a container is its host's name
chown -R hacluster:haclient /var/lib/pacemaker /var/log/pacemaker /run/crm
"""


def unpack_remoted(folder: Path) -> None:
    """Put Pacemaker's remote daemon into *folder*, which the machines have in /usr/sbin."""
    place = folder.parent / "pacemaker-remote"
    place.mkdir()
    words = ["apt-get", "download", "-qq", "-o", "APT::Sandbox::User=root", "pacemaker-remote"]
    subprocess.run(words, cwd=place, check=True, stdout=subprocess.DEVNULL)
    (package,) = place.glob("*.deb")
    subprocess.run(["dpkg-deb", "--extract", str(package), str(place)], check=True)
    shutil.copy(place / "usr/sbin/pacemaker-remoted", folder)


FOLDERS: Final = (
    "usr",
    "etc",
    "tmp",
    "run",
    "proc",
    "dev",
    "sys",
    "var",
    "var/log",
    "var/lib",
    "var/lib/pacemaker",
    "var/lib/pacemaker/cores",
    "var/lib/pacemaker/blackbox",
)


def image() -> bytes:
    """Return the root of a container that has its programs from the host's /usr."""
    kept = io.BytesIO()
    with tarfile.open(fileobj=kept, mode="w") as tar:
        for name in FOLDERS:
            member = tarfile.TarInfo(name)
            member.type = tarfile.DIRTYPE
            member.mode = 0o755
            tar.addfile(member)
        links = {name: f"usr/{name}" for name in ("bin", "lib", "lib64", "sbin")}
        for name, target in {**links, "var/run": "/run"}.items():
            member = tarfile.TarInfo(name)
            member.type = tarfile.SYMTYPE
            member.linkname = target
            tar.addfile(member)
        for name in ("etc/passwd", "etc/group"):
            tar.add(f"/{name}", name)
        # Without it libqb's sockets belong to the network, which the container shares.
        tar.addfile(tarfile.TarInfo("etc/libqb/force-filesystem-sockets"))
    return kept.getvalue()


# --- what is measured -----------------------------------------------------------------------------


def is_connected(side: Side, name: str) -> bool:
    """Return whether *name* is online and has answered: a start that is pending does not count."""
    cib = side.cib()
    if cib is None or name not in online(cib):
        return False
    pending = f"status//lrm_resource[@id='{name}']/lrm_rsc_op[@operation='start'][@op-status='-1']"
    state = f"status/node_state[@uname='{name}'][@in_ccm='true']"
    return cib.tree.find(pending) is None and cib.tree.find(state) is not None


def add(side: Side) -> Iterator[float]:
    """Add the remote nodes: ours by the command that also exchanges keys, theirs by `cibadmin`."""
    for name in REMOTES:
        assert not is_connected(side, name)  # this also loads the code that reads the status
        time.sleep(2)
        began = time.time()
        side.add_remote(side.lab[name])
        yield until(lambda n=name: is_connected(side, n), 60, f"{name} is online", 0.01) - began


def connect(side: Side) -> Iterator[float]:
    """Start stopped connections, on both sides by the same call of `cibadmin`."""
    for name in REMOTES * 3:
        side.add("resources", ROLE.format(name, "Stopped"))
        until(lambda n=name: not hosts(side, n), 60, f"{name} is disconnected", 0.1)
        time.sleep(2)
        began = time.time()
        side.add("resources", ROLE.format(name, "Started"))
        yield until(lambda n=name: is_connected(side, n), 60, f"{name} is online", 0.01) - began
        time.sleep(1)


def lose_host(side: Side) -> Iterator[float]:
    """Cut the power of the cluster node that the first remote node is connected to."""
    (host,) = hosts(side, "n4")
    cut = side.lab[host].power_off()

    def again() -> bool:
        return is_connected(side, "n4") and hosts(side, "n4") not in ([], [host])

    yield until(again, 120, "n4 is connected again", 0.05) - cut


def hosts(side: Side, resource: str) -> list[str]:
    """Return the nodes on which *resource* runs, as the cluster has it."""
    cib = side.cib()
    return nodes_of(cib, resource) if cib is not None else []


def lose_remote(side: Side) -> Iterator[float]:
    """Cut the power of the second remote node, which runs a service, and leave it off."""
    side.add("resources", SERVICE)
    side.add("constraints", '<rsc_location id="l" rsc="web" node="n5" score="100"/>')
    until(lambda: runs(side.lab["n5"], "web"), 60, "the service runs on n5")
    time.sleep(3)
    cut = side.lab["n5"].power_off()
    others = [machine for machine in side.lab.machines if machine.name != "n5"]
    again = until(lambda: any(runs(each, "web") for each in others), 400, "it runs elsewhere")
    yield again - cut


def runs(machine: Machine, service: str) -> bool:
    """Return whether the Dummy *service* runs on *machine*, by the file that its agent keeps."""
    if not machine.is_on:
        return False
    return any(
        machine.path(f"{place}/Dummy-{service}.state").exists()
        for place in ("/run/resource-agents", "/run")
    )


def lose_container(side: Side) -> Iterator[float]:
    """Kill a container with a service inside."""
    members = side.lab.machines[:3]
    for machine in members:
        if machine.is_on:
            machine.run("podman import /etc/pcsx/image.tar local/box:1")
    side.add("resources", BUNDLE)
    until(lambda: inside(members), 120, "the service runs in its container")
    time.sleep(3)
    (host,) = (machine for machine in members if inside([machine]))
    killed = time.time()
    host.run("podman kill --all")
    until(lambda: not inside(members), 20, "it is gone", 0.05)
    yield until(lambda: inside(members), 120, "the service runs again", 0.05) - killed


def inside(machines: list[Machine]) -> bool:
    """Return whether the service runs in a container on one of *machines*.

    It looks at each process once, as it must not take the time that it measures.
    """
    own = {
        os.readlink(f"/proc/{machine.init}/ns/net"): os.readlink(f"/proc/{machine.init}/ns/pid")
        for machine in machines
        if machine.is_on
    }
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            space = own.get(os.readlink(f"/proc/{pid}/ns/net"))
            if space is None or os.readlink(f"/proc/{pid}/ns/pid") == space:
                continue
            if any(Path(f"/proc/{pid}/root/run").glob("**/Dummy-svc*.state")):
                return True
    return False


STEPS: Final[dict[str, tuple[str, Callable[[Side], Iterator[float]]]]] = {
    "add": ("a remote node is added: online", add),
    "connect": ("a connection is started: online", connect),
    "container": ("loss of a container: its service runs again", lose_container),
    "host": ("loss of the connection's host: connected again", lose_host),
    "remote": ("loss of a remote node: its service runs elsewhere", lose_remote),
}


def measured(kind: Callable[[Lab], Side], steps: list[str]) -> dict[str, list[float]]:
    """Return what each step took with one of the two, in seconds."""
    took: dict[str, list[float]] = {}
    with Lab(5) as lab:
        shutil.copy(HERE / "podman.sh", lab.agents / "podman")
        (lab.agents / "podman").chmod(0o755)
        side = kind(lab)
        for machine in lab.machines[:3]:
            machine.put("/etc/pcsx/image.tar", image())
        side.form()
        for name in steps:
            what, step = STEPS[name]
            try:
                for seconds in step(side):
                    took.setdefault(name, []).append(seconds)
                    print(f"  {kind.__name__.lower()}: {what}: {seconds:.2f} s", flush=True)
            except AssertionError as error:  # its figure is left out, and the table says so
                print(f"  {kind.__name__.lower()}: {what}: {error}", flush=True)
    return took


def main(words: list[str]) -> None:
    """Measure and print."""
    if os.geteuid() != 0:
        sys.exit("real nodes need root")
    sides = {"ours": Ours, "theirs": Theirs}
    steps = [name for name in STEPS if name in words] or list(STEPS)
    if {"connect", "host", "remote"} & set(steps) and "add" not in steps:
        steps.insert(0, "add")
    wanted = [name for name in sides if name in words] or list(sides)
    took = {name: measured(sides[name], steps) for name in wanted}
    ours = took.get("ours", {})
    theirs = took.get("theirs", {})
    rows: list[Row] = [
        (
            STEPS[name][0],
            ours.get(name, []),
            "Pacemaker",
            theirs.get(name, []),
            GOAL if name in ours else 0,
        )
        for name in steps
    ]
    print("\nSeconds:\n")
    print(compared(rows))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended"))  # no daemon is left behind
    main(sys.argv[1:])
