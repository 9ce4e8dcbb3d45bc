"""What the nodes of a volume see, for the tests of its decisions."""

from pcsx.services.volume.decisions import DiskState, LocalCopy, MirrorState, NodeView
from pcsx.services.volume.record import NodeReport, VolumeCopy, VolumeRecord
from pcsx.services.volume.settings import VolumeSettings

SETTINGS = VolumeSettings.parse(
    {
        "name": "shop-1",
        "directories": "/var/lib/shop",
        "source": "n1",
        "size": "1G",
        "minor": "100",
        "port": "7800",
        "rebuild_after": "60s",
    }
)
NODES = ("n1", "n2", "n3")
TOKENS = {"n1": "aa", "n2": "bb"}
MIRRORED = VolumeRecord(
    origin="aa",
    revision=5,
    primary="n1",
    copies=frozenset(VolumeCopy(*pair) for pair in TOKENS.items()),
    current=frozenset(TOKENS),
    directories=("/var/lib/shop",),
)
ALONE = MIRRORED._replace(revision=6, current=frozenset({"n1"}))

DETACHED = MirrorState(exists=True, disk=DiskState.CONSISTENT)
CONNECTED = MirrorState(
    exists=True, disk=DiskState.UP_TO_DATE, peer_disk=DiskState.UP_TO_DATE, is_connected=True
)
PRIMARY = CONNECTED._replace(is_primary=True)
LONE_PRIMARY = PRIMARY._replace(peer_disk=DiskState.MISSING, is_connected=False)

READY = NodeReport(is_ready=True)
CURRENT = NodeReport(token="aa", saved=ALONE, is_ready=True, is_current=True)


def view_of(node, record, mirror=DETACHED, saved=MIRRORED, **changes):
    local = LocalCopy(TOKENS[node], saved) if node in TOKENS else LocalCopy()
    return NodeView(node, SETTINGS, record, local, mirror, {})._replace(**changes)
