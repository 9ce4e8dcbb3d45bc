"""A new node is refused only if the cluster relies on watchdogs and could not fence it."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.edit.properties import set_properties
from pcsx.cib.edit.resources import PrimitiveDraft, create
from pcsx.cib.new_cluster import first_document
from pcsx.daemon.joining.newcomer_fencing import unfenceable_error

RELIED_ON = {"stonith-watchdog-timeout": "-1", "arm-watchdog": "hardware"}
FOUND = {"watchdog": "/dev/watchdog0", "driver": "i6300esb"}


def cluster_with(options: dict[str, str], device_hosts: str = "") -> Cib:
    cib = set_properties(first_document("prod", "0" * 32, [("1", "n1")]), options)
    if not device_hosts:
        return cib
    agent = ("stonith", "", "fence_test")
    return create(cib, PrimitiveDraft("power", agent, {"pcmk_host_list": device_hosts}, {}, []))


@pytest.mark.parametrize(
    ("hardware", "cib", "advice"),
    [
        ({}, cluster_with(RELIED_ON), "modprobe"),
        ({}, cluster_with(RELIED_ON, "n1 n2 n3"), "create a fence device for n4"),
        ({"has_softdog": True}, cluster_with(RELIED_ON), "enable --softdog"),
        (FOUND | {"is_busy": True}, cluster_with(RELIED_ON), "Stop the watchdog or sbd service"),
        (FOUND, cluster_with({"stonith-watchdog-timeout": "-1"}), "stonith watchdog enable"),
    ],
    ids=["missing", "other-nodes-device", "softdog-not-allowed", "busy", "would-not-be-armed"],
)
def test_node_that_could_not_be_fenced_is_refused(hardware, cib, advice):
    error = unfenceable_error("n4", hardware, cib)
    assert error is not None and advice in error.hint


@pytest.mark.parametrize(
    ("hardware", "cib"),
    [
        (FOUND, cluster_with(RELIED_ON)),
        ({"watchdog": "/dev/watchdog"}, cluster_with({"stonith-watchdog-timeout": "-1"})),
        ({"has_softdog": True}, cluster_with(RELIED_ON | {"arm-watchdog": "softdog"})),
        ({}, cluster_with(RELIED_ON, "n4")),
        ({}, cluster_with(RELIED_ON | {"stonith-enabled": "false"})),
        ({}, cluster_with({})),
    ],
    ids=["found", "configured", "softdog", "device", "fencing-off", "not-relied-on"],
)
def test_other_nodes_are_admitted(hardware, cib):
    assert unfenceable_error("n4", hardware, cib) is None
