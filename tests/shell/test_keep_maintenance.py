"""A file that replaces the configuration ends no maintenance unless it says so."""

from pcsx.cib.edit import nodes
from pcsx.cib.properties.cluster_options import cluster_options
from tests.change.every_way_in_support import store
from tests.change.support import live

__all__ = ["live"]

SAVED = "primitive web ocf:test:Newer"


def test_replacing_the_configuration_keeps_maintenance(live):
    store(live, f"{SAVED}\nproperty maintenance-mode=true")
    live.must("node maintenance n1")
    ran = live(f"config load --replace {live.file(SAVED)}")
    assert ran.status == 0 and "is still in maintenance" in ran.err + ran.out
    assert cluster_options(live.cib).maintenance_mode
    assert nodes.attributes(live.cib)["n1"]["maintenance"] == "on"


def test_file_that_sets_maintenance_mode_to_false_ends_it(live):
    store(live, f"{SAVED}\nproperty maintenance-mode=true")
    text = f"{SAVED}\nproperty maintenance-mode=false"
    live.must(f"config load --replace {live.file(text)}")
    assert not cluster_options(live.cib).maintenance_mode
