"""A cluster is upgraded, changes its cipher suite, and goes on in FIPS mode."""

from pathlib import Path

import pytest

from pcsx.ring.feature_levels import FEATURES
from tests.loopback.upgrade_support import HERE, Releases, daemons, start_services, unpacked, until
from tests.rigs import RIGS

pytestmark = pytest.mark.slow
__all__ = ["daemons"]


def refusal(daemons: Releases, words: str) -> str:
    ran = daemons.run("n1", *words.split())
    assert ran.returncode == 1, ran.stdout
    return ran.stderr


def has_witness(daemons: Releases) -> bool:
    return daemons.json("n2", "quorum", "witness", "status")["witness"]["here"]


def restart_witness(daemons: Releases) -> None:
    daemons.stand.end()
    daemons.start_from(HERE, "witness")
    until(lambda: has_witness(daemons), daemons.logs)


def test_upgraded_cluster_changes_its_suite_while_services_run(daemons: Releases, tmp_path: Path):
    services = start_services(daemons, unpacked(tmp_path))
    daemons.upgrade("n1")
    daemons.upgrade("n2")
    until(
        lambda: {daemons.feature(n)["level"] for n in ("n1", "n2")} == {FEATURES[1]}, daemons.logs
    )
    daemons.upgrade_itself("n3")
    restart_witness(daemons)

    assert "now uses the cipher suite fips" in daemons.must("cluster cipher set fips")
    assert daemons.services() == services

    # From here on, each daemon that starts has neither X25519 nor ChaCha20 nor keyed BLAKE2.
    daemons.monkeypatch.syspath_prepend(RIGS / "fips")
    daemons.monkeypatch.setenv("PYTHONPATH", str(RIGS / "fips"))
    daemons.upgrade("n1")
    for node in ("n1", "n2"):  # one node is in FIPS mode and one is not
        daemons.must(f"resource meta on-n1 edited-on={node}", node)
    daemons.upgrade("n2")
    daemons.upgrade_itself("n3")
    restart_witness(daemons)
    daemons.must("resource cleanup on-n3 --wait=60")
    message = refusal(daemons, "cluster cipher set default")
    assert all(f"{name} is in FIPS mode" in message for name in ("n1", "n2", "n3", "the witness"))
    assert daemons.services() == services
    assert "Traceback" not in daemons.logs() and "digest" not in daemons.logs()


def test_node_in_fips_mode_explains_why_it_cannot_start_in_its_cluster(daemons: Releases):
    daemons.start_from(HERE, "n1")
    daemons.must(f"cluster setup web {daemons.words('n1')[0]}")
    daemons["n1"].daemon.terminate()
    daemons["n1"].daemon.wait(60)
    daemons.monkeypatch.syspath_prepend(RIGS / "fips")
    daemons.nodes.start(daemons["n1"])
    assert daemons["n1"].daemon.wait(120) != 0
    assert "pcsx cluster cipher set fips" in daemons.logs() and "Traceback" not in daemons.logs()
