"""Helpers that `test_verdicts.py` shares with other tests."""

from tests.change.every_way_in_support import FAULTS, IP, START, STATEFUL
from tests.change.ways import Case
from tests.shell.guest_changes_support import definition

A = "primitive a ocf:test:Service params path=/a"
B = f"primitive b {STATEFUL}"
GROUP = f"{A}\n{B}\ngroup g a b"
DATABASE = f"{B}\nclone db b meta promotable=true"
RECORD = "property $id=replication b_REPL_INFO=n1"
BMC = "primitive {0}-bmc stonith:fence_ipmilan params ip=192.0.2.101 pcmk_host_list={0}".format
REMOTE = "primitive far ocf:pacemaker:remote"
EXPORT = "primitive e ocf:heartbeat:exportfs params directory=/{} fsid=1".format
MAINTENANCE = f"{A}\nproperty maintenance-mode=true"
END = ("property set maintenance-mode=false", "property maintenance-mode=false")
UPDATE = ("resource update a level=1", f"{A} level=1")
CHECKED = f"{A} level={{}} meta pcsx-check-1=tcp://127.0.0.1:8090".format


def guest(**changes: object) -> str:
    xml = " ".join(definition(**changes).replace('"', "'").split())
    return f'primitive vm1 ocf:pcsx:vm params definition="{xml}"'


def vip(address: str) -> tuple[str, str]:
    return f"resource create v {IP} ip={address}", f"primitive v {IP} params ip={address}"


CASES = {name.replace(" ", "-"): Case("", START, *lines) for name, lines in FAULTS.items()} | {
    case.code: case
    for case in (
        Case("remote-clone", REMOTE, "", "clone c far"),
        Case("not-promotable", "primitive s systemd:s", "resource promotable s",
             "clone c s meta promotable=true"),
        Case("timeout-short", A, "resource update a op stop timeout=2s", f"{A} op stop timeout=2s"),
        Case("hazard", A, "resource update a op stop timeout=9ms", f"{A} op stop timeout=9ms"),
        Case("meta-unknown", A, "resource meta a is-manged=1", f"{A} meta is-manged=1"),
        Case("utilization-value", A, "", f"{A} utilization cpu=many"),
        Case("members-changed", A, "", "node 9: n9"),
        Case("switch-shared", BMC("n1"),
             "stonith create x fence_ipmilan ip=192.0.2.101 pcmk_host_list=n2", BMC("n2")),
        Case("duplicate-harmful", DATABASE, "resource meta db requires=nothing",
             "clone db b meta promotable=true requires=nothing"),
        Case("duplicate-ineffective", GROUP, "resource meta b requires=nothing",
             f"{B} meta requires=nothing"),
        Case("watchdog-unused", A, "stonith create wd fence_watchdog",
             "primitive wd stonith:fence_watchdog"),
        Case("nfs-export", f"{EXPORT('a')}\n{EXPORT('b').replace(' e ', ' f ')}",
             "resource group add g e f", "group g e f"),
        Case("other-manager", MAINTENANCE, *END, status={"beside_pacemaker": ["n1"]}),
        Case("not-checked", MAINTENANCE, *END, offline="n2"),
        Case("ends-maintenance", MAINTENANCE, *END),
        Case("address-in-use", BMC("n1"), *vip("192.0.2.101")),
        Case("keepalived-running", A, *vip("198.51.100.77")),
        Case("address-removed", f"{A}\n{vip('192.0.2.2')[1]}", "resource delete v", deleted="v"),
        Case("group-split", f"{A}\n{B}\ncolocation c -inf: a b", "resource group add g a b",
             "group g a b"),
        Case("constraint-dropped", f"{GROUP}\nlocation l g 5: n1", "resource ungroup g",
             deleted="l g"),
        Case("loses-primary", f"{DATABASE}\n{RECORD}", "resource unclone b", deleted="db"),
        Case("loses-records", f"{B}\n{RECORD}", "", f"primitive c {STATEFUL}", deleted="b"),
        Case("stops-unmanaged", f"{B}\n{A} meta is-managed=false", "resource delete a",
             deleted="a", running="a"),
        Case("node-not-empty", f"{A} meta is-managed=false\n{REMOTE}", "", deleted="far",
             running="far a@far", offline="far"),
        Case("held-dependent",
             f"{A} meta is-managed=false\n{DATABASE} is-managed=false\n"
             "colocation c inf: a db:Promoted",
             "resource manage db", "clone db b meta promotable=true is-managed=true",
             running="a b b*@n2", attributes="master-b=5"),
        Case("replaces-disk", guest(), "", guest(image="/base")),
        Case("cannot-start", guest(), "", guest(size_mib=9), running="vm1",
             attributes="pcsx-memory=8 pcsx-memory-vm1=4"),
        Case("reserve", f"{guest(size_mib=9)} meta target-role=Stopped", "resource enable vm1",
             f"{guest(size_mib=9)} meta target-role=Started",
             attributes="pcsx-memory=8 pcsx-memory-vm1=9"),
        Case("fencing-missing", A, "property set stonith-enabled=true",
             "property stonith-enabled=true", running="a"),
        Case("outdated-check", CHECKED(8090), "resource update a level=8091", CHECKED(8091)),
        Case("causes-outage", A, *UPDATE, running="a", faults="a a@n2"),
        Case("start-risk", A, *UPDATE, running="a", faults="a"),
        Case("interrupts-service", A, *UPDATE, running="a"),
        Case("stops-service", GROUP, "resource disable a", f"{A} meta target-role=Stopped",
             running="a b"),
        Case("needed-by-unmanaged", f"{A}\n{B} meta is-managed=false\norder o a b",
             "resource disable a", f"{A} meta target-role=Stopped", running="a b"),
    )
}  # fmt: skip
VOLUME = "ocf:pcsx:volume name=v directories=/srv/v source=n1 size=1 minor=100 port=7800"
CASES["volume-invalid"] = Case(
    "volume-invalid", START, f"resource create v {VOLUME}", f"primitive v {VOLUME}"
)
ALIASES = [f"route{number} ocf:pcsx:hetzner-ip ip=10.0.0.{number}" for number in range(1, 7)]
CASES["address-limit"] = Case(
    "address-limit",
    "\n".join(f"primitive {alias}" for alias in ALIASES[:5]),
    f"resource create {ALIASES[5]}",
    f"primitive {ALIASES[5]}",
)
REDIS = "primitive cache ocf:pcsx:redis"
CASES["remote-address"] = Case(
    "hazard",
    REMOTE,
    "resource update far server=192.0.2.77",
    f"{REMOTE} params server=192.0.2.77",
    running="far",
)
CASES["estimated-wait"] = Case(
    "fencing-missing",
    f"{A}\nproperty stonith-enabled=true",
    "property set stonith-enabled=false",
    "property stonith-enabled=false",
)
