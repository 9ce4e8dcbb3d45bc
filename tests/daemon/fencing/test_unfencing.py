"""A node is unfenced by every device that can fence it, and on the right machine."""

from dataclasses import replace

import pytest

from pcsx.agents.metadata import parse_metadata
from pcsx.cib.nodes.fencing import DeviceLevel
from pcsx.daemon.fencing.fencer import RECHECK_MS
from pcsx.daemon.fencing.unfencing import unfencers
from pcsx.values import Tick
from tests.daemon.fencing.fencer_support import Rig, device

MARKS = {"disk": 'on_target="1" automatic="1"', "fabric": 'automatic="1"'}


def rig_with(*ids: str, levels: str = "", described: bool = True) -> Rig:
    """Return the fencer of node a. Ids begin with the device's kind; *levels* are like `a,b c`."""
    kinds = {id: id.rstrip("12") for id in ids}
    devices = (replace(device(id, "a b", name=id), agent=f"fence_{kinds[id]}") for id in ids)
    topology = tuple(
        DeviceLevel(index, tuple(level.split(",")), pattern=".")
        for index, level in enumerate(levels.split(), 1)
    )
    rig = Rig(*devices, levels=topology)
    if described:
        describe(rig)
    return rig


def describe(rig: Rig) -> None:
    for kind in ("disk", "fabric", "power"):
        rig.fencer.known._metadata["stonith", "", f"fence_{kind}"] = parse_metadata(
            f'<resource-agent name="{kind}"><parameters><parameter name="plug"/></parameters>'
            f'<actions><action name="on" {MARKS.get(kind, "")}/><action name="off"/></actions>'
            "</resource-agent>".encode()
        )


def calls(rig: Rig) -> tuple[str, bool]:
    """Let each agent succeed; return the calls, and whether the case has succeeded."""
    found = []
    done = rig.done
    while rig.spawned:
        found.append(f"{rig.options['name']}:{rig.options['action']}")
        rig.end(0)
        done += rig.done
    (result,) = done
    return " ".join(found), result.ok


@pytest.mark.parametrize("levels", ["", "power disk1,disk2", "disk1 disk2 power"])
def test_all_storage_devices_unfence_a_member_and_no_power_device_replaces_them(levels):
    rig = rig_with("power", "disk1", "disk2", levels=levels)
    rig.fence("a", "on", is_member=True)
    assert calls(rig) == ("disk1:on disk2:on", True)


@pytest.mark.parametrize(
    ("ids", "described", "wanted"),
    [
        (("power", "disk"), True, ("", False)),
        (("power", "disk"), False, ("", False)),
        (("power", "fabric"), True, ("fabric:on", True)),
        (("power",), True, ("power:on", True)),
    ],
)
def test_another_member_is_let_in_only_by_agents_that_are_known_to_do_that(ids, described, wanted):
    rig = rig_with(*ids, described=described)
    rig.fence("b", "on", is_member=True)
    assert calls(rig) == wanted


def test_a_node_outside_of_the_cluster_gets_its_power_and_no_key():
    rig = rig_with("disk", "power")
    rig.fence("b", "on")
    assert calls(rig) == ("power:on", True)
    rig = rig_with("disk")
    rig.fence("b", "on")
    assert "only b itself" in rig.done[0].reason and not rig.spawned


@pytest.mark.parametrize(
    ("target", "action", "wanted"),
    [("a", "on", "disk:on"), ("b", "reboot", "power:off disk:off power:on")],
)
def test_agent_is_not_called_with_on_before_its_metadata_is_known(target, action, wanted):
    rig = rig_with("power", "disk", levels="power,disk", described=False)
    rig.fencer._is_metadata_loading = lambda _agent: True
    rig.fence(target, action, is_member=target == "a")
    assert not rig.spawned and not rig.done
    describe(rig)
    rig.fencer._is_metadata_loading = lambda _agent: False
    rig.ms += RECHECK_MS
    rig.step(Tick())
    assert calls(rig) == (wanted, True)


@pytest.mark.parametrize(
    ("id", "described", "wanted"),
    [("disk", True, [2]), ("disk", False, [2, 1, 3]), ("fabric", True, [1, 3])],
)
def test_the_target_is_asked_first_unless_others_are_known_to_do(id, described, wanted):
    known = rig_with(id, described=described).fencer.known
    assert unfencers(known, {id}, 2, [1, 3]) == wanted
