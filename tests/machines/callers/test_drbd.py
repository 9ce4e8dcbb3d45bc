"""DRBD's own fence handlers, called as its kernel module calls them. No DRBD device runs."""

import time

import pytest

from tests.figures import Figure
from tests.machines.callers.support import put
from tests.machines.cluster import Cluster
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

OUTDATED = 4
FENCED = 7
"""The handler's answers: the peer cannot be promoted any more; it is powered off."""
BAN = "drbd-fence-by-handler-r0-mirror-clone"

DRBDSETUP = """#!/bin/sh
read -r disk peer </run/disks
cat <<END
exists resource name:r0 role:Primary suspended:no
exists connection name:r0 peer-node-id:1 connection:Connecting role:Unknown
exists device name:r0 volume:0 minor:0 disk:$disk client:no
exists peer-device name:r0 peer-node-id:1 volume:0 replication:Off peer-disk:$peer peer-client:no
exists -
END
"""
PREPARE = """
mv /usr/sbin/drbdsetup.test /usr/sbin/drbdsetup
sed -i 's, /proc/drbd, /run/proc-drbd,' /usr/lib/drbd/crm-fence-peer.sh
"""
"""The handler of DRBD 9 asks drbdsetup for the disks' states, and that of 8.4 reads /proc/drbd."""


class Mirror:
    """A promotable resource on n1 and n2, and the handlers of one release of DRBD."""

    def __init__(self, cluster: Cluster, suffix: str) -> None:
        self.cluster = cluster
        self.suffix = suffix
        self.seconds = 0.0
        put(cluster, "/usr/sbin/drbdsetup.test", DRBDSETUP)
        cluster.machines.everywhere(PREPARE)
        cluster.run(
            "pcsx --force resource create mirror ocf:pcsx:stateful drbd_resource=r0 "
            "promotable clone-max=2 notify=true --disabled && "
            "pcsx constraint location mirror-clone avoids n3 && pcsx resource enable mirror-clone"
        )
        until(lambda: cluster.place("mirror", "Promoted"), PATIENCE_S, "the mirror is promoted")
        self.primary = cluster.place("mirror", "Promoted")
        (self.peer,) = {"n1", "n2"} - {self.primary}

    def handle(self, event: str, node: str, disk: str, peer_disk: str) -> int:
        """Call the handler of *event* on *node* with the kernel's PATH; return its status."""
        (other,) = {"n1", "n2"} - {node}
        nodes = f"DRBD_MY_NODE_ID=0 DRBD_NODE_ID_0={node} DRBD_NODE_ID_1={other}"
        nodes += f" UP_TO_DATE_NODES=0x{3 if peer_disk == 'UpToDate' else 1}"
        self.cluster.run(
            f"echo {disk} {peer_disk} >/run/disks; echo ' 0: cs:WFConnection ro:Primary/Unknown "
            f"ds:{disk}/{peer_disk} C r-----' >/run/proc-drbd",
            node,
        )
        began = time.monotonic()
        ran = self.cluster.machines.run(
            node,
            "env -i HOME=/ TERM=linux PATH=/sbin:/usr/sbin:/bin:/usr/bin DRBD_RESOURCE=r0 "
            f"DRBD_MINOR=0 {nodes if self.suffix else f'DRBD_PEER={other}'} "
            f"/usr/lib/drbd/crm-{event}-peer{self.suffix}.sh",
            check=False,
        )
        self.seconds = time.monotonic() - began
        return ran.status

    def is_banned(self) -> bool:
        return BAN in self.cluster.run("cibadmin -Q -o constraints", "n3")


@pytest.mark.parametrize("suffix", [".9", ""], ids=["9", "8.4"])
def test_a_peer_with_old_data_is_not_promoted(cluster: Cluster, suffix: str, figure: Figure):
    mirror = Mirror(cluster, suffix)
    primary = mirror.primary
    peer = mirror.peer
    title = f"crm-fence-peer{suffix}.sh"

    for disk in ("Consistent", "UpToDate"):
        assert mirror.handle("fence", primary, disk, "DUnknown") == OUTDATED
        figure(title, f"the link is cut, the disk {disk}", mirror.seconds)
        assert mirror.is_banned()
        assert mirror.handle("fence", primary, disk, "DUnknown") == OUTDATED
        assert mirror.handle("fence", peer, "UpToDate", "DUnknown") == 1
        assert cluster.place("mirror", "Promoted") == primary
        if disk == "Consistent":
            assert mirror.handle("unfence", primary, "UpToDate", "UpToDate") == 0
            assert not mirror.is_banned()

    cluster.run(f"pcsx node standby {primary} --force --wait={PATIENCE_S}")
    assert (cluster.place("mirror", "Promoted"), cluster.place("mirror", "Unpromoted")) == (
        "",
        peer,
    )
    assert mirror.handle("unfence", peer, "UpToDate", "UpToDate") == 0
    until(lambda: cluster.place("mirror", "Promoted") == peer, PATIENCE_S, "the peer is promoted")

    cluster.run(f"pcsx node unstandby {primary} --wait={PATIENCE_S}")
    with cluster.machines.unplugged(primary):
        assert mirror.handle("fence", peer, "UpToDate", "DUnknown") == FENCED
        figure(title, "the peer lost power and is fenced first", mirror.seconds)
        assert cluster.fenced() == [primary] and mirror.is_banned()
