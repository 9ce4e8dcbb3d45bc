"""Machines that have only OpenSSL's FIPS provider form a cluster, fence, and fail over."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.figures import Figure
from tests.machines.cluster import Cluster
from tests.machines.rig import Machines, until
from tests.machines.scenario import PATIENCE_S, move_by
from tests.rigs import RIGS

pytestmark = pytest.mark.live

NODES = ["n1", "n2", "n3"]
SPARE = "n4"
ONLY_FIPS_PROVIDER = """
set -e
openssl fipsinstall -quiet -pedantic -out /etc/ssl/fipsmodule.cnf \
    -module /usr/lib/*/ossl-modules/fips.so
cat >/etc/ssl/openssl.cnf <<END
openssl_conf = openssl_init
.include /etc/ssl/fipsmodule.cnf
[openssl_init]
providers = provider_sect
alg_section = algorithm_sect
[provider_sect]
fips = fips_sect
base = base_sect
[base_sect]
activate = 1
[algorithm_sect]
default_properties = fips=yes
END
chmod 644 /etc/ssl/fipsmodule.cnf
"""
SCRAM_VERIFIER = (
    "cd /usr/lib/python3/dist-packages && python3 -c 'from pcsx.services.postgresql.agent.role "
    'import scram_verifier; print(scram_verifier("short", bytes(16)))\''
)


@pytest.fixture(scope="module")
def cluster(deb: Path) -> Iterator[Cluster]:
    """The README's cluster and the spare machine n4, all in FIPS mode.

    On n3 and n4, Python is also restricted like Red Hat's.
    """
    packages = "openssl-provider-fips openssl"
    with Machines(4, "fips", light=True, release=13, packages=packages) as machines:
        cluster = Cluster(machines)
        machines.everywhere(ONLY_FIPS_PROVIDER)
        for node in ("n3", SPARE):
            shutil.copy(RIGS / "fips/sitecustomize.py", machines.folder(node))
            cluster.run("cp /host/sitecustomize.py /etc/python3.13/", node)
        cluster.prepare_services()
        cluster.install(deb)
        cluster.share_key()
        cluster.start()
        cluster.found(redis=False)
        until(lambda: cluster.place("nginx"), PATIENCE_S, "the web service runs")
        yield cluster


def test_setup_chooses_the_fips_suite_and_the_default_one_is_refused(cluster: Cluster):
    providers = cluster.run("openssl list -providers")
    assert "FIPS Provider" in providers and "Default Provider" not in providers
    assert "Cipher suite: fips" in cluster.run("pcsx ring status")
    refused = cluster.machines.run("n1", "pcsx cluster cipher set default", check=False)
    assert refused.status == 1 and refused.out.count("is in FIPS mode") == 3


def test_keys_backup_web_ui_and_passwords_work(cluster: Cluster):
    cluster.run("pcsx cluster authkey rotate --wait=120 && pcsx cluster nodekey rotate n3")
    cluster.run("pcsx config backup /tmp/saved && pcsx cluster token && pcsx history", "n3")
    assert cluster.run(SCRAM_VERIFIER, "n3").startswith("SCRAM-SHA-256$")
    certificate = (
        "cd /tmp && python3 -c 'from datetime import *; from pathlib import Path; "
        "from pcsx.shell.web.certificate import server_context; "
        'print(server_context(Path("/tmp/web"), "n3", datetime.now(UTC))[1])\''
    )
    assert cluster.run(certificate, "n3").strip()


def test_power_cut_is_fenced_and_the_service_fails_over(cluster: Cluster, figure: Figure):
    try:
        lost = move_by(cluster, figure, "power cut in FIPS mode", cluster.machines.cut_power)
        assert cluster.fenced() == [lost]
        until(lambda: cluster.online() == NODES, PATIENCE_S, f"{lost} is back")
    finally:
        cluster.check_ran_once()


def test_witness_is_added_and_answers(cluster: Cluster):
    cluster.run("systemctl start pcsx-witness", SPARE)
    token = max(cluster.run("pcsx witness token", SPARE).split(), key=len)
    cluster.run(f"pcsx quorum witness add {token}")
    until(
        lambda: cluster.data("pcsx quorum witness status")["witness"]["here"],
        PATIENCE_S,
        "the witness answers",
    )
    cluster.run("pcsx quorum witness remove")
    cluster.run("systemctl stop pcsx-witness", SPARE)


def test_remote_node_runs_a_resource(cluster: Cluster):
    cluster.run(f"pcsx cluster node add-remote {SPARE} {cluster.machines.address(SPARE)}")
    cluster.run("pcsx resource create marker ocf:heartbeat:Dummy --disabled")
    cluster.run(f"pcsx constraint location marker prefers {SPARE}")
    cluster.run("pcsx resource enable marker")
    until(lambda: cluster.place("marker") == SPARE, PATIENCE_S, "it runs on the remote node")
    assert "Cipher suite: fips" in cluster.run("pcsx cluster cipher status")
    cluster.run(f"pcsx resource delete marker && pcsx cluster node delete-remote {SPARE}")
    until(
        lambda: "not in a cluster" in cluster.run("pcsx status; :", SPARE),
        PATIENCE_S,
        "the released machine is waiting to join a cluster",
    )


def test_node_joins_with_a_token(cluster: Cluster):
    token = max(cluster.run("pcsx cluster token").split(), key=len)
    cluster.run(f"pcsx cluster join {token}", SPARE)
    until(lambda: cluster.online() == [*NODES, SPARE], PATIENCE_S, "the new node is online")
    assert "Cipher suite: fips" in cluster.run("pcsx ring status", SPARE)
    for journal in cluster.machines.everywhere("journalctl --no-pager -u 'pcsx*'"):
        assert "Traceback" not in journal.out
