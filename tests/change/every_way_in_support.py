"""Helpers that `test_every_way_in.py` shares with other tests."""

from pcsx.cib.editable import seal, unseal
from pcsx.shell.crm.reading import read
from pcsx.shell.crm.workspace import Workspace
from tests.change.support import LiveShell

SERVICE = "ocf:test:Service"
STATEFUL = "ocf:test:Stateful"
IP = "ocf:heartbeat:IPaddr2"
START = f"""
primitive a {SERVICE} params path=/a
primitive b {STATEFUL}
primitive c {STATEFUL}
primitive d {STATEFUL}
primitive bmc stonith:fence_test params ip=192.0.2.101
group pair b c
clone copies d
order first a copies
"""
NEW = f"resource create x {SERVICE} path=/x"
DEFINE = f"primitive x {SERVICE} params path=/x"
FAULTS = {
    "agent": ("resource create x ocf:test:Servic", "primitive x ocf:test:Servic"),
    "parameter": (f"{NEW} levl=1", f"{DEFINE} levl=1"),
    "missing": (f"resource create x {SERVICE}", f"primitive x {SERVICE}"),
    "removed": ("resource update a path=", f"primitive a {SERVICE}"),
    "empty": (f"{NEW} level=", f'{DEFINE} level=""'),
    "duplicate": (f"{NEW} level=1 level=2", f"{DEFINE} level=1 level=2"),
    "two sets": (f"{NEW} meta x=1 meta x=2", f"{DEFINE} meta x=1 meta x=2"),
    "unique": (f"resource create x {SERVICE} path=/a", f"primitive x {SERVICE} params path=/a"),
    "operation": (f"{NEW} op moniter interval=9s", f"{DEFINE} op moniter interval=9s"),
    "added operation": (
        "resource op add a moniter interval=9s",
        f"primitive a {SERVICE} params path=/a op moniter interval=9s",
    ),
    "updated operation": (
        "resource update a op moniter interval=9s",
        f"primitive a {SERVICE} params path=/a op moniter interval=9s",
    ),
    "operation option": (f"{NEW} op start timout=9s", f"{DEFINE} op start timout=9s"),
    "operation twice": (
        f"{NEW} op monitor interval=9 op monitor interval=9s",
        f"{DEFINE} op monitor interval=9 op monitor interval=9s",
    ),
    "duration": (f"{NEW} op start timeout=1,5s", f"{DEFINE} op start timeout=1,5s"),
    "boolean": (f"{NEW} meta is-managed=flase", f"{DEFINE} meta is-managed=flase"),
    "promotable": (
        "resource create x ocf:test:Newer promotable",
        "primitive x ocf:test:Newer\nclone y x meta promotable=true",
    ),
    "device": ("stonith create x fence_test", "primitive x stonith:fence_test"),
    "property value": ("property set stonith-enabled=flase", "property stonith-enabled=flase"),
    "property name": ("property set stonith-enabeld=false", "property stonith-enabeld=false"),
    "property of cluster": ("property set cluster-name=x", "property cluster-name=x"),
    "watchdog": ("property set stonith-watchdog-timeout=9", "property stonith-watchdog-timeout=9"),
    "default": ("resource defaults update priority=high", "rsc_defaults priority=high"),
    "node": ("constraint location a prefers n3", "location l a 5: n3"),
    "inside clone": ("constraint colocation add a with d", "colocation l inf: a d"),
    "order in group": ("constraint order b then c", "order l b c"),
    "order twice": ("constraint order a then copies", "order l a copies"),
    "order loop": ("constraint order copies then a", "order l copies a"),
    "level": ("stonith level add 1 n3 bmc", "fencing_topology n3: bmc"),
    "bad address": (f"resource create x {IP} ip=192.0.2.300", f"primitive x {IP} ip=192.0.2.300"),
    "node's address": (f"resource create x {IP} ip=192.0.2.2", f"primitive x {IP} ip=192.0.2.2"),
}


def with_text(cib, text: str):
    workspace = Workspace(unseal(cib))
    workspace.define(read(text), replace=True)
    return seal(cib, workspace.root)


def store(live: LiveShell, text: str) -> None:
    live.cluster._cib = with_text(live.cib, text)
