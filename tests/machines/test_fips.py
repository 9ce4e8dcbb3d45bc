"""Machines that have only OpenSSL's FIPS provider form a cluster, fence, and fail over."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.figures import Figure
from tests.machines.cluster import Cluster
from tests.machines.rig import Machines, until
from tests.machines.scenario import PATIENCE_S, move_by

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
LIKE_RED_HAT = """
set -e
install -D -t /usr/lib64/ossl-modules /usr/lib/*-gnu/ossl-modules/fips.so
rm /usr/lib/*-gnu/ossl-modules/fips.so
sed -i '/^activate/d' /etc/ssl/fipsmodule.cnf
sed -i '/^base =/d; /^alg_section/d' /etc/ssl/openssl.cnf
for directory in /proc/sys/* /proc/sys/crypto; do mkdir -p /run$directory; done
for directory in /proc/sys/*; do
    [ $directory = /proc/sys/crypto ] || mount --rbind $directory /run$directory
done
echo 1 >/run/proc/sys/crypto/fips_enabled
mount --rbind /run/proc/sys /proc/sys
"""
"""Only the kernel's flag asks for FIPS mode. The configuration has just the provider's checksum."""
PYTHON = "/usr/lib/pcsx/current/bin/python3 -I"
SCRAM_VERIFIER = (
    f"{PYTHON} -c 'from pcsx.services.postgresql.agent.role "
    'import scram_verifier; print(scram_verifier("short", bytes(16)))\''
)


@pytest.fixture(scope="module")
def cluster(deb: Path) -> Iterator[Cluster]:
    """The README's cluster and the spare machine n4, all in FIPS mode.

    n3 and n4 are set up like Red Hat, where OpenSSL follows the kernel.
    """
    packages = "openssl-provider-fips openssl"
    with Machines(4, "fips", light=True, release=13, packages=packages) as machines:
        cluster = Cluster(machines)
        machines.everywhere(ONLY_FIPS_PROVIDER)
        machines.everywhere(LIKE_RED_HAT, ["n3", SPARE])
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


@pytest.mark.parametrize("node", ["n1", "n3"])
def test_daemon_and_agents_use_the_systems_provider(cluster: Cluster, node: str):
    daemon = "cat $(pgrep -f 'start.py .*daemon' | sed 's|.*|/proc/&/maps|') 2>/dev/null; :"
    assert "/ossl-modules/fips.so" in cluster.run(daemon, node)

    # Agents run without site-packages, and with an environment of their own.
    agent = f"env -i {PYTHON} -S -c 'import _hashlib; print(_hashlib.get_fips_mode())'"
    assert cluster.run(agent, node).strip() == "1"


def test_keys_backup_web_ui_and_passwords_work(cluster: Cluster):
    cluster.run("pcsx cluster authkey rotate --wait=120 && pcsx cluster nodekey rotate n3")
    cluster.run("pcsx config backup /tmp/saved && pcsx cluster token && pcsx history", "n3")
    assert cluster.run(SCRAM_VERIFIER, "n3").startswith("SCRAM-SHA-256$")
    certificate = (
        f"{PYTHON} -c 'from datetime import *; from pathlib import Path; "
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
