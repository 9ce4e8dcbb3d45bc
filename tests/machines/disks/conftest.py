"""A cluster of n1 and n2, with a shared disk and one of its own for each, and the client n3."""

import copy
import struct
from collections.abc import Iterator

import pytest

from tests.machines.callers.support import found
from tests.machines.cluster import Cluster
from tests.machines.rig import Machines
from tests.machines.volume_support import TRUST_USERS

PACKAGES = "drbd-utils nfs-kernel-server postgresql xfsprogs"
SECTORS = 400 * 2048
"""The size of each of the three disks, which are partitions of the machines' only one."""
PREPARE = """
blockdev --rereadpt /dev/ubda
printf 'L /dev/%s - - - - ubda%s\\n' sdb 3 sdc "${HOSTNAME#n}" >/etc/tmpfiles.d/sd.conf
systemd-tmpfiles --create sd.conf
sed -i 's/^hosts:.*/hosts: files/' /etc/nsswitch.conf
chown -R root /var/lib/nfs
"""
"""The last two lines are for rpc.statd. It needs an answer of the name service, and on the root of
these machines only root can write to a new file; a database needs a real disk for that reason."""


@pytest.fixture(scope="package")
def pair(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """The cluster. Its `machines.nodes` leave the client out, so that `each` means its nodes."""
    with Machines(3, "disks", release=13, packages=PACKAGES, disk="1201M", memory="512M") as made:
        servers = copy.copy(made)
        servers.nodes = ["n1", "n2"]
        cluster = Cluster(servers)
        if not made.kept:
            with (made.place / "disk").open("r+b") as disk:
                disk.seek(446)
                table = (
                    struct.pack("<4xB3xII", 0x83, 2048 + n * SECTORS, SECTORS) for n in range(3)
                )
                disk.write(b"".join(table).ljust(64, b"\0") + b"\x55\xaa")
            made.everywhere(PREPARE)
            cluster.install(request.getfixturevalue("deb"))
            cluster.share_key()
            servers.everywhere(TRUST_USERS)
            cluster.start()
            found(cluster, "disks", servers.nodes)
            for node in servers.nodes:
                cluster.run(
                    f"pcsx stonith create power-{node} fence_pcsx_ipmi ip={made.bmc(node)} "
                    f"username=admin password=secret pcmk_host_list={node}"
                )
        yield cluster
