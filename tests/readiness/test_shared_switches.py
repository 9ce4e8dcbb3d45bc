"""Two nodes that one BMC or outlet would fence are found, and legitimate sharing is not."""

import pytest

from pcsx.cib.nodes.fencing import Device, DeviceLevel, Devices
from pcsx.readiness.shared_switches import find_shared_switches


def is_shared(*lines: str, levels: tuple[DeviceLevel, ...] = ()) -> bool:
    """Each line is an agent with its parameters. By default, the Nth device is for node nN."""
    devices = []
    for number, line in enumerate(lines, 1):
        agent, *words = line.replace("@", "pcmk_host_").split()
        params = {} if "@" in line else {"pcmk_host_list": f"n{number}"}
        params |= dict(word.split("=", 1) for word in words)
        agent = agent if "/" in agent else f"fence_{agent}"
        devices.append(Device(f"d{number}", agent, tuple(sorted(params.items()))))
    return bool(find_shared_switches(Devices(tuple(devices), levels), ["n1", "n2"]))


@pytest.mark.parametrize(
    "lines",
    [
        ("pcsx_ipmi ip=10.0.0.1", "pcsx_ipmi ip=10.0.0.1 username=other"),
        ("ipmilan ipaddr=BMC.example.", "ipmilan ip=bmc.example ipport=623"),
        ("ilo5 ip=2001:db8::1", "redfish ip=[2001:DB8:0::1] ipport=443"),
        ("external/ipmi ipaddr=a hostname=n1", "external/ipmi ipaddr=a hostname=n2"),
        ("idrac ip=a @list=n1,n2",),
        ("ipmilan ip=a @map=n1:1;n2:2",),
        ("apc ip=a plug=3", "apc_snmp ipaddr=a port=3"),
        ("apc ip=a plug=3", "apc ip=a @map=n2:3"),
        ("apc ip=a @map=n1:1,2;n2:2,3",),
        ("apc ip=a plug=1 @map=n1:1;n2:2",),
        ("virsh ip=a", "virsh ip=a plug=n1"),
        ("aws region=a plug=i-1", "aws region=a plug=i-1 pcmk_delay_max=5"),
    ],
)
def test_one_switch_for_two_nodes_is_found(lines):
    assert is_shared(*lines)


@pytest.mark.parametrize(
    "lines",
    [
        ("ipmilan ip=a", "ipmilan ip=b"),
        ("ipmilan ip=a ipport=6231", "ipmilan ip=a ipport=6232"),
        ("ipmilan ip=a target=0x82", "ipmilan ip=a target=0x84"),
        ("ipmilan ip=a @argument=target @map=n1:0x82;n2:0x84",),
        ("ipmilan @argument=ip @map=n1:a;n2:b",),
        ("ipmilan ip=a @list=n1,n1.example",),
        ("ipmilan ip=a", "redfish ip=a @list=n1"),
        ("redfish ip=a systems_uri=/1", "redfish ip=a systems_uri=/2"),
        ("apc ip=a plug=1", "apc ip=a plug=2"),
        ("apc ip=a plug=1", "apc ip=b plug=1"),
        ("apc ip=a plug=1 switch=1", "apc ip=a plug=1 switch=2"),
        ("apc ip=a plug=dynamic @map=n1:1;n2:2",),
        ("virsh ip=a", "virsh ip=a"),
        ("ilo_moonshot ip=a", "ilo_moonshot ip=a"),
        ("external/rackpdu port=161 @list=n1,n2",),
        ("sbd devices=/dev/sda @list=n1,n2",),
        ("scsi devices=/dev/sda", "scsi devices=/dev/sda"),
        ("azure_arm resourceGroup=a plug=vm", "azure_arm resourceGroup=b plug=vm"),
    ],
)
def test_legitimate_sharing_is_accepted(lines):
    assert not is_shared(*lines)


def test_levels_decide_which_nodes_a_device_is_used_for():
    levels = (DeviceLevel(1, ("d1",), "n1"), DeviceLevel(1, ("d2",), "n2"))
    assert is_shared("ipmilan ip=a @check=none", "ipmilan ip=a @check=none", levels=levels)
    assert not is_shared("ipmilan ip=a @list=n1,n2", "ipmilan ip=b @list=n1,n2", levels=levels)
