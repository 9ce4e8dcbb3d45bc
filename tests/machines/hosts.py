"""Three hypervisor hosts with real guests, or with the stand-in for libvirt. Needs root.

    python -m tests.machines.hosts VERB

    up [--stand-in] [--bare]   start n1, n2 and n3 with this checkout's package, as a cluster with
                               fencing, and with libvirt and the migration login set up;
                               --bare leaves libvirt as `apt install` does, without the login
    guest NAME NUMBER [NODE]   write /root/NAME.xml on NODE (n1) and create its disk in /shared;
                               the guest's address is 10.77.0.NUMBER, from 50 to 99
    run NODE LINE              run a shell line as root
    ask NUMBER [WORD]          print a real guest's boot count and boot id; guest_image.py has WORDs
    guests                     print which host runs which QEMU process
    off NODE | on NODE         cut and restore a host's power
    down                       remove everything

Each host has the bridge br0, and all share /shared. The stand-in's state is in /shared/libvirt.
PCSX_TEST_HOSTS names the set of hosts, so that several can exist.
"""

import contextlib
import os
import re
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from tests.machines.cluster import Cluster
from tests.machines.guest_image import PORT, guest_image, guest_xml
from tests.machines.pages import fenced_cluster
from tests.machines.rig import NET, Machines, until
from tests.packaging.builds import build_deb
from tests.rigs.libvirt import FakeLibvirt

PACKAGES: Final = (
    "libvirt-daemon-system libvirt-clients qemu-system-x86 qemu-utils openssh-server "
    "openssh-client netcat-openbsd"
)
SHARED: Final = "/shared"

_BRIDGE: Final = r"""
cat >/usr/local/sbin/make-bridge <<'EOF'
#!/bin/sh -e
number=$(hostname | tr -d n)
mkdir -p /dev/net && mknod -m 666 /dev/net/tun c 10 200
ip link add br0 address "02:00:00:00:01:0$number" type bridge
ip -batch - <<END
link set br0 up
address flush dev eth0
link set eth0 master br0
address add 10.77.0.$number/24 dev br0
END
ping -c 1 -W 1 10.77.0.254 >/dev/null || :
EOF
cat >/etc/systemd/system/bridge.service <<'EOF'
[Unit]
Before=network.target network-online.target rig.service pcsx.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/sbin/make-bridge
[Install]
WantedBy=multi-user.target
EOF
chmod +x /usr/local/sbin/make-bridge && systemctl enable -q --now bridge
"""
"""Moves the host's address to a bridge, at every boot."""

_IN_A_CONTAINER: Final = f"""
echo 'host_uuid_source = "machine-id"' >>/etc/libvirt/libvirtd.conf
cat >>/etc/libvirt/qemu.conf <<'EOF'
cgroup_controllers = []
namespaces = []
security_driver = "none"
shared_filesystems = ["{SHARED}"]
EOF
mkdir -p /etc/systemd/system/libvirtd.service.d
printf '[Service]\\nNice=10\\nLimitNOFILE=4096\\n' >/etc/systemd/system/libvirtd.service.d/test.conf
systemctl daemon-reload && systemctl try-restart libvirtd
"""
"""Lets libvirt run on a host that shares its kernel and its hardware UUID with the others."""

_STAND_IN: Final = f"""
printf '#!/bin/sh\\nexec {SHARED}/libvirt/bin/virsh "$@"\\n' >/usr/bin/virsh
chmod +x /usr/bin/virsh
"""


class HypervisorHosts:
    """The guests on *machines*, seen from outside."""

    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        self.shared = machines.place / ".shared"

    def prepare(self, *, stand_in: bool = False) -> None:
        """Give the hosts a bridge, and either the guests' image or the stand-in for libvirt."""
        self.machines.everywhere(_BRIDGE + (_STAND_IN if stand_in else _IN_A_CONTAINER))
        if stand_in:
            FakeLibvirt(self.shared / "libvirt", with_processes=True)
        for name in ("vmlinux", "initrd"):
            source = Path(os.devnull) if stand_in else guest_image() / name
            (self.shared / name).write_bytes(source.read_bytes())

    def start_libvirt(self) -> None:
        """Start libvirt and sshd, and let root log in to every host."""
        nodes = " ".join(self.machines.nodes)
        self.machines.everywhere(
            "systemctl enable -q --now libvirtd libvirt-guests ssh && "
            "ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519"
        )
        self.authorize_keys()
        self.machines.everywhere(f"ssh-keyscan -t ed25519 {nodes} >>/root/.ssh/known_hosts")

    def authorize_keys(self) -> None:
        """Add root's public key of each host to `authorized_keys` on all."""
        keys = "".join(ran.out for ran in self.machines.everywhere("cat /root/.ssh/id_ed25519.pub"))
        self.machines.everywhere(f"printf %s '{keys}' >>/root/.ssh/authorized_keys")

    def write_guest(self, name: str, number: int, node: str = "n1") -> str:
        """Create a guest's disk, and its definition on *node*; return the definition's path."""
        disk = self.shared / f"{name}.raw"
        disk.write_bytes(bytes(1 << 20))
        disk.chmod(0o666)
        xml = guest_xml(name, f"{NET}.{number}", SHARED)
        self.machines.run(node, f"cat >/root/{name}.xml <<'EOF'\n{xml}EOF")
        return f"/root/{name}.xml"

    def ask(self, number: int, word: str = "") -> str:
        """Return a guest's boot count and boot id; nothing if it does not answer."""
        with contextlib.suppress(OSError), self.machines.connect(f"{NET}.{number}", PORT) as client:
            client.sendall(f"{word}\n".encode())
            return client.makefile().readline().strip()
        return ""

    def identity(self, number: int) -> str:
        """Wait until a guest answers; return its boot count and boot id."""
        answers: list[str] = []
        until(lambda: answers.append(self.ask(number)) or answers[-1], 180, "the guest answers", 1)
        return answers[-1]

    def hosts_of(self, name: str) -> list[str]:
        """Return the host of each QEMU process of the guest *name*."""
        return [host for guest, host in self.processes() if guest == name]

    def processes(self) -> list[tuple[str, str]]:
        """Return the guest and the host of each QEMU process."""
        pairs = []
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                guest = re.match(
                    rb"[^\0]*qemu-system.*\0guest=([^,]+),", (process / "cmdline").read_bytes()
                )
                groups = (process / "cgroup").read_text() if guest else ""
                if guest and (host := re.search(rf"/{self.machines.space}-(n\d+)/", groups)):
                    pairs.append((guest[1].decode(), host[1]))
        return sorted(pairs)


@contextlib.contextmanager
def hypervisor_cluster(
    deb: Path, name: str, *, stand_in: bool = False
) -> Iterator[tuple[Cluster, HypervisorHosts]]:
    """Yield a cluster with fencing, whose hosts have libvirt installed but not set up."""

    def prepare(machines: Machines) -> None:
        HypervisorHosts(machines).prepare(stand_in=stand_in)

    packages = "" if stand_in else PACKAGES
    with fenced_cluster(deb, name, prepare=prepare, light=True, packages=packages) as cluster:
        yield cluster, HypervisorHosts(cluster.machines)


def main(verb: str = "", *words: str) -> int:
    name = os.environ.get("PCSX_TEST_HOSTS", "hosts")
    machines = Machines(3, name, light=True)
    hosts = HypervisorHosts(machines)
    match (verb, *words):
        case ("up", *options):
            os.environ["PCSX_TEST_KEEP"] = "1"
            if machines.place.exists():
                sys.exit(f"the hosts exist already in {machines.place}")
            stand_in = "--stand-in" in options
            directory = Path(tempfile.mkdtemp())
            with hypervisor_cluster(build_deb(directory), name, stand_in=stand_in):
                if not stand_in and "--bare" not in options:
                    hosts.start_libvirt()
            shutil.rmtree(directory)
        case ("guest", guest, number, *node):
            print(hosts.write_guest(guest, int(number), *node))
        case ("run", node, *line):
            ran = machines.run(node, " ".join(line), check=False, timeout_s=1800)
            print(ran.out, end="")
            return ran.status
        case ("ask", number, *word):
            print(hosts.ask(int(number), *word) or "no answer")
        case ("guests",):
            print(" ".join(f"{guest}@{host}" for guest, host in hosts.processes()))
        case ("off", node):
            machines.cut_power(node)
        case ("on", node):
            machines.power_on(node)
        case ("down",):
            os.environ.pop("PCSX_TEST_KEEP", None)
            machines.__exit__(None, None, None)
        case _:
            sys.exit(__doc__)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
