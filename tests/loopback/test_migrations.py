"""With real daemons and a stand-in for libvirt: what commands do when a live migration fails."""

import shlex

import pytest

from tests.loopback.conftest import Daemons
from tests.loopback.procedures_support import NODES, done, refused
from tests.rigs.libvirt import FakeLibvirt, domain_xml, uuid_of

pytestmark = pytest.mark.slow

UNSAFE = "Migration without shared storage is unsafe"


@pytest.fixture
def libvirt(cluster: Daemons, tmp_path) -> FakeLibvirt:
    """Return hosts with 7168 MiB for guests, of which one runs `vm1`."""
    fake = FakeLibvirt(tmp_path)
    for name in NODES:
        fake.set_memory(name, 8192)
        virsh = cluster[name].run_dir / "compat" / "virsh"  # the first directory of agents' PATH
        virsh.write_text(f'#!/bin/sh\nexec {fake.bin}/virsh "$@"\n')
        virsh.chmod(0o755)
    done(cluster, f"stonith create power fence_pcsx_demo state_dir={cluster.nodes.switches}")
    done(cluster, f"{creation('vm1', 4096)} --wait=100")
    return fake


def creation(name: str, size_mib: int) -> str:
    parameters = f"uuid={uuid_of(name)} definition={shlex.quote(domain_xml(name, size_mib))}"
    return f"resource create {name} ocf:pcsx:vm {parameters} meta allow-migrate=true"


def test_commands_fail_with_the_reason_and_retry_when_repeated(cluster, libvirt):
    (source,) = libvirt.hosts_of("vm1")
    first, second = (name for name in NODES if name != source)
    libvirt.hook("migrate", f'fail "{UNSAFE}"')
    assert UNSAFE in refused(cluster, f"resource move vm1 {first}")
    assert "cli-prefer" not in done(cluster, "constraint config --full")
    assert UNSAFE in refused(cluster, f"cluster stop {source}", at=first)
    status = cluster.json(first, "status")
    assert all(node["online"] and not node["standby"] for node in status["nodes"])
    assert UNSAFE in refused(cluster, f"node standby {source} --wait=100")
    assert f"vm1 keeps running on {source}" in done(cluster, "status")
    assert "pcsx resource cleanup vm1" in done(cluster, "why vm1")
    libvirt.hook("migrate", "seconds=12")
    moved = cluster.run(first, "resource", "move", "vm1", second)
    assert moved.returncode == 0 and f"vm1: migrating to {second}" in moved.stderr, moved.stderr
    libvirt.hook("migrate", "")
    done(cluster, f"node unstandby {source} --wait=100")
    done(cluster, f"cluster stop {second}", at=first)
    done(cluster, f"cluster start {second} --wait=100", at=first)
    assert not any(node["standby"] for node in cluster.json(first, "status")["nodes"])
    assert libvirt.boots("vm1") == 1 and libvirt.hosts_of("vm1") in ([source], [first])
    history = done(cluster, "history vm1")
    assert "live, took" in history and "down for" not in history


def test_drill_and_rolling_update_fail_with_the_reason(cluster, libvirt):
    (source,) = libvirt.hosts_of("vm1")
    libvirt.hook("migrate", f'fail "{UNSAFE}"')
    assert UNSAFE in refused(cluster, "drill --yes")
    assert UNSAFE in refused(cluster, "node rolling --wait=100 -- true", at=source)
    assert not any(node["standby"] for node in cluster.json("n1", "status")["nodes"])
    libvirt.hook("migrate", "")
    done(cluster, "node rolling --wait=100 -- true", at=source)

    # It has returned, because the updated node is a canary.
    assert libvirt.boots("vm1") == 1 and libvirt.hosts_of("vm1") == [source]
    assert done(cluster, "history vm1").count("live, took") >= 2


def test_guests_spread_by_reported_memory_and_a_start_without_spare_memory_warns(cluster, libvirt):
    second = cluster.run("n1", *shlex.split(f"{creation('vm2', 4096)} --wait=100"))
    third = cluster.run("n1", *shlex.split(f"{creation('vm3', 4096)} --wait=100"))
    assert (
        "not enough memory for all guests" not in second.stderr
        and "not enough memory for all guests" in third.stderr
    )
    assert sorted(host for n in "123" for host in libvirt.hosts_of(f"vm{n}")) == [*NODES]
    assert "4096 MiB of memory available" in refused(cluster, "node drain n1 --wait=100")
    assert [libvirt.boots(f"vm{n}") for n in "123"] == [1, 1, 1]
