"""Clusters for the tests of volumes: machines with DRBD, an ext4 root and a BMC each.

    with volume_cluster("mine", has_witness=True) as cluster:
        cluster.run("pcsx status")

A power cut loses whatever a machine has not flushed to its disk. Each machine also has an empty
disk, /dev/ubdb. Its journal is the file `console` in `machines.folder(NODE)`.

To work with such a cluster by hand, see `python -m tests.machines.volume_support --help`.
"""

import argparse
import contextlib
import copy
import json
import os
import shutil
import signal
import subprocess
import sys
import tarfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from pcsx.ring.feature_levels import FEATURES
from tests.machines.cluster import PATIENT, Cluster
from tests.machines.disk_images import NEWER_KERNEL, SITE_PACKAGES, compile_code, disk_image
from tests.machines.released_packages import released_package
from tests.machines.rig import Machines, until
from tests.machines.scenario import PATIENCE_S
from tests.packaging.builds import build_deb
from tests.rigs import RIGS

PACKAGES: Final = (
    "drbd-utils e2fsprogs sqlite3 dnsmasq mosquitto mosquitto-clients caddy mariadb-server git "
    "tcpdump openssh-client"
)
WITNESS: Final = "n3"
_ROOT_DISK: Final = "ubd0.disk"
_UNDO_LOG: Final = "ubd0.disk.undo"
_CHUNK_BYTES: Final = 1 << 18
SPEED_UP: Final = "rm -f /usr/lib/systemd/system-generators/*"
"""Nothing here needs them, and they slow each boot and each reload of systemd."""
TRUST_USERS: Final = "install -D /dev/null /etc/pcsx/trust-local-users"
"""User-mode Linux has no nftables, so volumes would be refused."""
IPV6_NET: Final = "fd77:"
IPV6_UNIT: Final = f"""[Unit]
Before=pcsx.service
[Service]
Type=oneshot
# A newer kernel has it built in.
ExecStart=-modprobe ipv6
ExecStart=bash -c 'ip address add {IPV6_NET}:$${{HOSTNAME#n}}/64 dev eth0 nodad'
[Install]
WantedBy=multi-user.target
"""


class DiskMachines(Machines):
    """Machines whose roots are disks of their own. See tests/rigs/machines/disk_machines.py."""

    def __init__(
        self,
        count: int,
        name: str,
        *,
        memory: str = "640M",
        disk: str = "1G",
        has_write_cache: bool = True,
        lifetime_s: int = 3 * 3600,
        packages: str = PACKAGES,
        pcsx_release: str = "",
    ) -> None:
        super().__init__(count, name, release=13, packages=packages, disk=disk, memory=memory)
        self.pcsx_release = pcsx_release
        """The release that they run instead of this checkout's code."""
        self._program = RIGS / "machines/disk_machines.py"
        self._settings = {
            "has_write_cache": has_write_cache,
            "lifetime_s": lifetime_s,
            "kernel": NEWER_KERNEL,
        }

    def _boot(self, words: tuple[str, ...]) -> None:
        self.place.mkdir(parents=True)
        (self.place / "settings.json").write_text(json.dumps(self._settings))
        super()._boot((*words, "--image", str(disk_image(self._packages))))

    def boot(self, node: str) -> None:
        """Power the machine on unless it is on, and wait until it takes commands."""
        self.power_on(node)
        until(lambda: self.is_up(node), PATIENCE_S, f"{node} is up", 1)

    def is_up(self, node: str) -> bool:
        """Return whether the machine takes commands."""
        return self.is_on(node) and self.run(node, "true", check=False, timeout_s=10).status == 0

    def cut_all_power(self) -> None:
        """Cut the power of all machines at the same moment."""
        self.cut_power_at_once(self.nodes)

    def cut_power_at_once(self, nodes: Iterable[str]) -> None:
        """Cut the power of *nodes*, without the time that `cut_power` needs to start a program."""
        running = [node for node in nodes if self.is_on(node)]
        for node in running:
            os.killpg(int((self.folder(node) / "pid").read_text()), signal.SIGKILL)
        until(lambda: not any(map(self.is_on, running)), 20, "the machines are off", 0.05)

    @contextlib.contextmanager
    def without_power_and_bmc(self, node: str) -> Iterator[None]:
        """Cut the machine's power. Its BMC ignores all orders, so it cannot be fenced."""
        stuck = self.place / "bmcs" / node / "stuck"
        stuck.touch()
        try:
            self.cut_power(node)
            yield
        finally:
            stuck.unlink()

    @contextlib.contextmanager
    def without_network(self, nodes: Iterable[str]) -> Iterator[None]:
        """Take the ports of *nodes* down at the same moment, as a switch that reboots does."""
        ports = [f"tap{node[1:]}" for node in nodes]

        def switch(state: str) -> None:
            commands = "".join(f"link set {port} {state}\n" for port in ports)
            subprocess.run(
                ["ip", "-n", self.space, "-batch", "-"], input=commands, text=True, check=True
            )

        switch("down")
        try:
            yield
        finally:
            switch("up")

    def take_snapshot(self, node: str) -> None:
        """Pause the running machine, and copy its root disk as a power cut would leave it."""
        folder = self.folder(node)
        kernel = int((folder / "pid").read_text())

        # Most of the disk never changes, so it is copied before the pause.
        _copy_disk(folder / _ROOT_DISK, folder / f"{_ROOT_DISK}.snapshot")
        os.kill(kernel, signal.SIGSTOP)
        try:
            time.sleep(0.3)  # another thread completes the requests that are under way
            _update_copy(folder / _ROOT_DISK, folder / f"{_ROOT_DISK}.snapshot")
            _copy_disk(folder / _UNDO_LOG, folder / f"{_UNDO_LOG}.snapshot")
        finally:
            os.kill(kernel, signal.SIGCONT)

    def restore_snapshot(self, node: str) -> None:
        """Put a copy of the snapshot in place of the root disk of a machine that is off."""
        assert not self.is_on(node)
        for name in (_ROOT_DISK, _UNDO_LOG):
            _copy_disk(self.folder(node) / f"{name}.snapshot", self.folder(node) / name)

    def erase(self, node: str) -> None:
        """Have a machine that is off boot from a new copy of the image."""
        assert not self.is_on(node)
        for name in (_ROOT_DISK, _UNDO_LOG, "code.json"):
            (self.folder(node) / name).unlink(missing_ok=True)

    def list_reset(self) -> list[str]:
        """Return the machines that softdog has reset. They hang until their power is cut."""

        def was_reset(node: str) -> bool:
            console = (self.folder(node) / "console").read_text(errors="replace")
            return "softdog: Initiating" in console.rpartition("Startup finished")[2]

        return list(filter(was_reset, self.nodes))

    def put(self, path: str, text: str, nodes: Iterable[str] = ()) -> None:
        """Write an executable file on all machines, or on those named, and flush it."""
        nodes = list(nodes) or self.nodes
        for node in nodes:
            (self.folder(node) / "file").write_text(text)
        self.everywhere(f"install -D -m 755 /host/file {path} && sync", nodes)

    def update_code(self) -> None:
        """Give the machines that are on this checkout's code. No daemon is restarted."""
        if self.pcsx_release:
            self.install_package(released_package(self.pcsx_release), self.nodes)
            assert all(self.pcsx_release in ran.out for ran in self.everywhere("pcsx --version"))
            return

        code = compile_code()
        files = {
            str(path.relative_to(code)): path.stat().st_mtime_ns
            for path in (code / "pcsx").rglob("*")
            if path.is_file()
        }

        nodes = [node for node in self.nodes if self.is_on(node)]
        for node in nodes:
            self._pack_changes(node, code, files)
        install = "xargs -r rm -rf </host/removed && tar -xf /host/code.tar && sync"
        self.everywhere(f"cd {SITE_PACKAGES} && {install}", nodes)
        for node in nodes:
            (self.folder(node) / "code.json").write_text(json.dumps(files))

    def upgrade(self) -> None:
        """Install this checkout's package on one machine after another."""
        deb = build_deb(self.place)
        for node in self.nodes:
            self.install_package(deb, [node])
        self.pcsx_release = ""

    def install_binary(self, binary: Path, nodes: list[str]) -> None:
        """Install the standalone binary on *nodes*, or upgrade to it."""
        for node in nodes:
            shutil.copy(binary, self.folder(node) / "download")
        self.everywhere("install /host/download /root/pcsx && /root/pcsx install-unit", nodes)

    def install_package(self, deb: Path, nodes: list[str]) -> None:
        """Install the Debian package on *nodes*, or upgrade to it."""
        for node in nodes:
            shutil.copy(deb, self.folder(node) / "pcsx.deb")
        self.everywhere("dpkg --force-unsafe-io --install /host/pcsx.deb && sync", nodes)

    def _pack_changes(self, node: str, code: Path, files: dict[str, int]) -> None:
        folder = self.folder(node)
        installed = {"pcsx": 0}  # at first, all of the package's code is removed
        if (folder / "code.json").exists():
            installed = json.loads((folder / "code.json").read_text())

        (folder / "removed").write_text("\n".join(installed.keys() - files.keys()))
        with tarfile.open(folder / "code.tar", "w", format=tarfile.GNU_FORMAT) as archive:
            for name, modified in files.items():
                if installed.get(name) != modified:
                    archive.add(code / name, name)


def _copy_disk(source: Path, target: Path) -> None:
    subprocess.run(["cp", "--sparse=always", source, target], check=True)


def _update_copy(source: Path, target: Path) -> None:
    """Make the sparse file *target* equal to *source*, by writing only what differs."""
    with source.open("rb", buffering=0) as original, target.open("r+b", buffering=0) as duplicate:
        offset = 0
        with contextlib.suppress(OSError):  # there is no more data after the offset
            while True:
                offset = original.seek(offset, os.SEEK_DATA)
                chunk = original.read(_CHUNK_BYTES)
                if chunk != os.pread(duplicate.fileno(), len(chunk), offset):
                    os.pwrite(duplicate.fileno(), chunk, offset)
                offset += len(chunk)


class VolumeCluster(Cluster):
    """Three nodes, or n1 and n2 with a witness on n3. `machines.nodes` leaves the witness out."""

    machines: DiskMachines

    def __init__(self, machines: DiskMachines, *, has_witness: bool = False) -> None:
        nodes = copy.copy(machines)
        if has_witness:
            nodes.nodes = ["n1", "n2"]
        super().__init__(nodes)
        self.all_machines = machines
        self.has_witness = has_witness

    def create(
        self,
        profile: str = "vm",
        *,
        uses_ipv6: bool = False,
        uses_bmcs: bool = True,
        binary: Path | None = None,
    ) -> None:
        """Create the cluster from this checkout's code or from *binary*."""
        machines = self.machines
        if binary is None:
            self.all_machines.update_code()
        else:
            self.all_machines.everywhere("dpkg --purge pcsx")
            self.all_machines.install_binary(binary, self.all_machines.nodes)
        self.all_machines.everywhere(f"{SPEED_UP}; {TRUST_USERS}")
        for node in machines.nodes:
            (machines.folder(node) / "key").write_bytes(_bootstrap_key(machines))
        machines.everywhere(
            "install -D -m 600 /host/key /etc/pcsx/bootstrap.key && systemctl enable --now pcsx"
        )

        addresses = " ".join(f"{node}={machines.address(node)}" for node in machines.nodes)
        if uses_ipv6:
            machines.put("/etc/systemd/system/ipv6-address.service", IPV6_UNIT)
            machines.everywhere("systemctl enable --now ipv6-address")
            addresses = " ".join(f"{node}={IPV6_NET}:{node[1:]}" for node in machines.nodes)
        self.run(f"pcsx cluster setup prod {addresses} --profile {profile}")
        self.run(PATIENT)
        if self.has_witness:
            self._add_witness()
        if uses_bmcs:
            self._add_fence_devices()
        self.all_machines.everywhere("sync")

    def _add_fence_devices(self) -> None:
        for node in self.machines.nodes:
            self.run(
                f"pcsx stonith create power-{node} fence_pcsx_ipmi ip={self.machines.bmc(node)} "
                f"username=admin password=secret pcmk_host_list={node}"
            )

    def upgrade(self) -> None:
        """Go from the last release to this checkout's code."""
        self.all_machines.upgrade()
        level = f"Feature level: {FEATURES[1]} ("
        until(lambda: level in self.run("pcsx ring status"), PATIENCE_S, "the new level", 2)

    def fence_with_watchdogs(self) -> None:
        """Replace the BMCs and the leases with the software watchdog of each machine's kernel."""
        devices = " ".join(f"power-{node}" for node in self.machines.nodes)
        if not self.machines.pcsx_release:
            self.run("pcsx property set lease-fencing=false")
        self.run(f"pcsx stonith watchdog enable --softdog && pcsx stonith delete {devices}")
        self.machines.everywhere("sync")

    def _add_witness(self) -> None:
        self.run("systemctl enable --now pcsx-witness", WITNESS)
        token = self.run("pcsx witness token 2>/dev/null", WITNESS)
        self.run(f"pcsx quorum witness add {max(token.split(), key=len)}")


def _bootstrap_key(machines: Machines) -> bytes:
    file = machines.place / "bootstrap.key"
    if not file.exists():
        file.write_bytes(os.urandom(32))
    return file.read_bytes()


@contextlib.contextmanager
def volume_cluster(
    name: str,
    *,
    has_witness: bool = False,
    uses_ipv6: bool = False,
    uses_bmcs: bool = True,
    profile: str = "vm",
    has_write_cache: bool = True,
    disk: str = "1G",
    packages: str = PACKAGES,
    pcsx_release: str = "",
) -> Iterator[VolumeCluster]:
    """Yield a cluster that has fencing and no service."""
    machines = DiskMachines(
        3,
        name,
        disk=disk,
        has_write_cache=has_write_cache,
        packages=packages,
        pcsx_release=pcsx_release,
    )
    with machines:
        cluster = VolumeCluster(machines, has_witness=has_witness)
        if not machines.kept:
            cluster.create(profile, uses_ipv6=uses_ipv6, uses_bmcs=uses_bmcs)
        yield cluster


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Work with a cluster for volumes by hand.")
    parser.add_argument("name")
    verbs = parser.add_subparsers(dest="verb", required=True)

    up = verbs.add_parser("up", help="start the machines, create the cluster and leave it running")
    up.add_argument("--witness", action="store_true", help="n1 and n2, with a witness on n3")
    up.add_argument("--profile", default="vm")

    run = verbs.add_parser("run", help="run a shell line on a machine, or on all")
    run.add_argument("node")
    run.add_argument("line")

    verbs.add_parser("update", help="install this checkout's code, without restarting daemons")
    for verb, summary in {
        "off": "cut a machine's power",
        "on": "power a machine on",
        "cut": "pull a machine's network cable",
        "reconnect": "put it back",
    }.items():
        verbs.add_parser(verb, help=summary).add_argument("nodes", nargs="+")
    verbs.add_parser("down", help="remove the machines and their disks")
    return parser.parse_args()


def main() -> None:
    arguments = _parse_arguments()
    machines = DiskMachines(3, arguments.name)
    match arguments.verb:
        case "up":
            os.environ["PCSX_TEST_KEEP"] = "1"
            with volume_cluster(
                arguments.name, has_witness=arguments.witness, profile=arguments.profile
            ) as cluster:
                print(cluster.run("pcsx status"))
        case "run" if arguments.node == "all":
            for node in filter(machines.is_on, machines.nodes):
                print(f"--- {node}\n{machines.run(node, arguments.line, check=False).out}", end="")
        case "run":
            ran = machines.run(arguments.node, arguments.line, check=False)
            print(ran.out, end="")
            sys.exit(ran.status)
        case "update":
            machines.update_code()
        case "down":
            os.environ.pop("PCSX_TEST_KEEP", None)
            machines.__exit__(None, None, None)
        case verb:
            actions = {
                "off": machines.cut_power,
                "on": machines.power_on,
                "cut": machines.cut_cable,
                "reconnect": machines.reconnect_cable,
            }
            for node in arguments.nodes:
                actions[verb](node)


if __name__ == "__main__":
    main()
