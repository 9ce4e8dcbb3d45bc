"""What the status says about a standby that is not current."""

import pytest

from pcsx.services.volume.agent.health import describe_secondary
from pcsx.services.volume.decisions import DiskState, LocalCopy, MirrorState, NodeView
from pcsx.services.volume.record import NodeReport, VolumeCopy, VolumeRecord
from pcsx.services.volume.settings import VolumeSettings

SETTINGS = {"name": "shop-1", "directories": "/srv/shop", "source": "n1", "size": "1G"}
RECORD = VolumeRecord(
    origin="aa",
    revision=2,
    primary="n1",
    copies=frozenset({VolumeCopy("n1", "aa"), VolumeCopy("n2", "bb")}),
    current=frozenset({"n1"}),
    directories=("/srv/shop",),
)
PRIMARY = {"n1": NodeReport(token="aa", is_ready=True, is_current=True)}

EMPTY = MirrorState(exists=True, disk=DiskState.INCONSISTENT)
FILLED = MirrorState(exists=True, disk=DiskState.UP_TO_DATE, is_connected=True)
CUT_OFF = MirrorState(exists=True, disk=DiskState.CONSISTENT)


@pytest.mark.parametrize(
    ("mirror", "reports", "text"),
    [
        (EMPTY, PRIMARY, "waiting for its copy to be synchronized"),
        (FILLED, PRIMARY, "waiting for its copy to be synchronized"),
        (EMPTY, {}, "its copy is stale"),
        (CUT_OFF, PRIMARY, "its copy is stale"),
    ],
)
def test_new_copy_is_not_called_stale_while_the_primary_can_fill_it(mirror, reports, text):
    settings = VolumeSettings.parse(SETTINGS | {"minor": "100", "port": "7800"})
    view = NodeView("n2", settings, RECORD, LocalCopy("bb", RECORD), mirror, reports)

    assert text in describe_secondary(view, [], has_split_brain=False).text
