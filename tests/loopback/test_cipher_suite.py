"""A cluster is upgraded, changes its cipher suite, and goes on in FIPS mode."""

from __future__ import annotations

from pathlib import Path

import pytest

from pcsx.ring.feature_levels import FEATURES
from tests.loopback.upgrade_support import HERE, Releases, start_services, town, unpacked, until
from tests.rigs import RIGS

pytestmark = pytest.mark.slow
__all__ = ["town"]


def refusal(town: Releases, words: str) -> str:
    ran = town.run("n1", *words.split())
    assert ran.returncode == 1, ran.stdout
    return ran.stderr


def has_witness(town: Releases) -> bool:
    return town.json("n2", "quorum", "witness", "status")["witness"]["here"]


def restart_witness(town: Releases) -> None:
    town.stand.end()
    town.start_from(HERE, "witness")
    until(lambda: has_witness(town), town.logs)


def test_upgraded_cluster_changes_its_suite_while_services_run(town: Releases, tmp_path: Path):
    services = start_services(town, unpacked(tmp_path))
    town.upgrade("n1")
    town.upgrade("n2")
    until(lambda: {town.feature(n)["level"] for n in ("n1", "n2")} == {FEATURES[1]}, town.logs)
    town.upgrade_itself("n3")
    restart_witness(town)

    assert "now uses the cipher suite fips" in town.must("cluster cipher set fips")
    assert town.services() == services

    # From here on, each daemon that starts has neither X25519 nor ChaCha20 nor BLAKE2.
    town.monkeypatch.syspath_prepend(RIGS / "fips")
    town.monkeypatch.setenv("PYTHONPATH", str(RIGS / "fips"))
    town.upgrade("n1")
    for node in ("n1", "n2"):  # one node has BLAKE2 and one has not
        town.must(f"resource meta on-n1 edited-on={node}", node)
    town.upgrade("n2")
    town.upgrade_itself("n3")
    restart_witness(town)
    town.must("resource cleanup on-n3 --wait=60")
    message = refusal(town, "cluster cipher set default")
    assert all(f"{name} is in FIPS mode" in message for name in ("n1", "n2", "n3", "the witness"))
    assert town.services() == services
    assert "Traceback" not in town.logs() and "digest" not in town.logs()


def test_node_in_fips_mode_explains_why_it_cannot_start_in_its_cluster(town: Releases):
    town.start_from(HERE, "n1")
    town.must(f"cluster setup web {town.words('n1')[0]}")
    town["n1"].daemon.terminate()
    town["n1"].daemon.wait(60)
    town.monkeypatch.syspath_prepend(RIGS / "fips")
    town.nodes.start(town["n1"])
    assert town["n1"].daemon.wait(120) != 0
    assert "pcsx cluster cipher set fips" in town.logs() and "Traceback" not in town.logs()
