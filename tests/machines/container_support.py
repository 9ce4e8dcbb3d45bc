"""Clusters with Debian 13's Docker and Podman, and two images built from local files.

`localhost/web:1` is BusyBox, and `localhost/db:1` adds Redis. /srv/shop/compose.yaml runs both: the
web server counts the requests for /cgi-bin/order in the database, which has a named volume.

Light machines share this machine's kernel. They start in seconds, but have no DRBD for `data=`.
To work with a cluster by hand, see `python -m tests.machines.container_support --help`.
"""

import argparse
import contextlib
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from tests.machines.disk_images import cached_package
from tests.machines.rig import LIGHT_RIG, Machines
from tests.machines.volume_support import DiskMachines, VolumeCluster

PACKAGES: Final = (
    "docker.io docker-cli docker-compose podman podman-compose crun netavark aardvark-dns nftables "
    "iptables busybox-static catatonit drbd-utils e2fsprogs"
)
FILE: Final = "/srv/shop/compose.yaml"
STACK: Final = """\
services:
  web:
    image: localhost/web:1
    command: [sh, -c, 'trap "exit 0" TERM; httpd -f -p 80 -h /www & wait']
    restart: always
    ports: ["80:80"]
    depends_on: [db]
  db:
    image: localhost/db:1
    command: redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no
    restart: always
    ports: ["127.0.0.1:6379:6379"]
    volumes: [orders:/data]
volumes:
  orders:
"""
BUILD_IMAGES: Final = r"""#!/bin/sh -e
# Every machine builds the same layers. The argument is the engine.
root=$(mktemp -d) && cd "$root" && chmod 755 .
mkdir -p bin www/cgi-bin data tmp
cp /bin/busybox bin/
for name in sh httpd nc sleep echo cat date ls true false test; do ln -s busybox bin/$name; done
echo shop >www/index.html
printf '#!/bin/sh\necho\nprintf "INCR orders\\r\\nQUIT\\r\\n" | nc db 6379\n' >www/cgi-bin/order
chmod +x www/cgi-bin/order

import() { tar -c --sort=name --mtime=@0 . | "$1" import -c 'ENV PATH=/bin' - "localhost/$2:1"; }
import "$1" web
cp -L /usr/bin/redis-server bin/
cp -L --parents $(ldd /usr/bin/redis-server | grep -o '/[^ ]*') .
import "$1" db
rm -r "$root"
"""
_LIGHT_ENGINES: Final = r"""#!/bin/sh -e
# Of the kernel that all machines share, only the settings of this network namespace may change.
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
"""
_LIGHT_SETUP: Final = r"""#!/bin/sh -e
ln -sf /bin/true /usr/sbin/modprobe
cat >/etc/systemd/system/prepare-engines.service <<EOF
[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/usr/local/bin/prepare-engines
[Install]
WantedBy=sysinit.target
EOF
systemctl enable --now prepare-engines
"""
_SETUP: Final = r"""#!/bin/sh -e
# The argument is the storage driver. User-mode Linux has iptables, but no nftables for IP.
update-alternatives --quiet --set iptables /usr/sbin/iptables-legacy
update-alternatives --quiet --set ip6tables /usr/sbin/ip6tables-legacy
mkdir -p /etc/docker /etc/containers /etc/systemd/system/docker.service.d
# Docker's policy would otherwise drop the clients of Podman's containers.
printf '[Service]\nExecStartPost=iptables -P FORWARD ACCEPT\n' \
    >/etc/systemd/system/docker.service.d/forward.conf
systemctl daemon-reload
cat >/etc/docker/daemon.json <<EOF
{"storage-driver": "$(echo "$1" | sed s/overlay/overlay2/)",
 "default-ulimits": {"nofile": {"Name": "nofile", "Hard": 1024, "Soft": 1024}}}
EOF
printf '[storage]\ndriver="%s"\nrunroot="/run/containers/storage"
graphroot="/var/lib/containers/storage"\n' "$1" >/etc/containers/storage.conf
printf '[containers]\npids_limit=0\ndefault_ulimits=["nofile=1024:1024","nproc=1024:1024"]
[network]\nfirewall_driver="iptables"\n' >/etc/containers/containers.conf
"""


class LightMachines(DiskMachines):
    """Machines in namespaces, with the same helpers as those that have disks."""

    def __init__(
        self, count: int, name: str, *, packages: str = PACKAGES, pcsx: Path | None = None
    ) -> None:
        super().__init__(count, name, packages=packages)
        self._program = LIGHT_RIG
        self._pcsx = pcsx

    def _boot(self, words: tuple[str, ...]) -> None:
        Machines._boot(self, words)

        package = self._pcsx or cached_package()
        for node in self.nodes:
            (self.folder(node) / "pcsx.deb").write_bytes(package.read_bytes())
        self.everywhere("dpkg --force-unsafe-io --install /host/pcsx.deb")
        self.put("/usr/local/bin/prepare-engines", _LIGHT_ENGINES)
        self.put("/root/setup", _LIGHT_SETUP)
        self.everywhere("/root/setup")


def _create_machines(name: str, *, is_light: bool, count: int) -> DiskMachines:
    if is_light:
        return LightMachines(count, name)
    return DiskMachines(count, name, memory="1G", packages=PACKAGES)


def prepare_engines(machines: DiskMachines, *, is_light: bool) -> None:
    """Configure Docker and Podman for the machines' kernel."""
    # The root of a light machine is an overlay, which cannot hold another one.
    machines.put("/root/setup", _SETUP)
    machines.everywhere(f"/root/setup {'vfs' if is_light else 'overlay'}")


def install_engine(machines: DiskMachines, engine: str) -> None:
    """Have *engine* start at boot, with its restart policies, and give it the images."""
    units = "docker.socket docker" if engine == "docker" else "podman-restart"
    machines.put("/root/build-images", BUILD_IMAGES)
    machines.everywhere(f"systemctl enable --now {units} && /root/build-images {engine} && sync")


@contextlib.contextmanager
def container_cluster(
    name: str, *, is_light: bool, count: int = 3, has_witness: bool = False
) -> Iterator[VolumeCluster]:
    """Yield a cluster that has fencing and the Compose file, but no running engine."""
    machines = _create_machines(name, is_light=is_light, count=count)
    with machines:
        cluster = VolumeCluster(machines, has_witness=has_witness)
        if not machines.kept:
            prepare_engines(machines, is_light=is_light)
            machines.put(FILE, STACK)
            cluster.create()
        yield cluster


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Work with a cluster for containers by hand.")
    parser.add_argument("--drbd", action="store_true", help="machines with kernels of their own")
    parser.add_argument("name")
    verbs = parser.add_subparsers(dest="verb", required=True)

    up = verbs.add_parser("up", help="create the cluster and leave it running")
    up.add_argument("engines", nargs="*", default=["docker", "podman"])
    run = verbs.add_parser("run", help="run a shell line on a machine, or on all")
    run.add_argument("node")
    run.add_argument("line")

    verbs.add_parser("update", help="install this checkout's code, without restarting daemons")
    verbs.add_parser("off", help="cut a machine's power").add_argument("node")
    verbs.add_parser("on", help="power a machine on").add_argument("node")
    verbs.add_parser("down", help="remove the machines")
    return parser.parse_args()


def main() -> None:
    arguments = _parse_arguments()
    machines = _create_machines(arguments.name, is_light=not arguments.drbd, count=3)
    match arguments.verb:
        case "up":
            os.environ["PCSX_TEST_KEEP"] = "1"
            with container_cluster(arguments.name, is_light=not arguments.drbd) as cluster:
                for engine in arguments.engines:
                    install_engine(cluster.machines, engine)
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
        case "off":
            machines.cut_power(arguments.node)
        case "on":
            machines.boot(arguments.node)
        case "down":
            os.environ.pop("PCSX_TEST_KEEP", None)
            machines.__exit__(None, None, None)


if __name__ == "__main__":
    main()
