"""A cluster of the last release, with a witness and a remote node, is upgraded as it runs."""

from __future__ import annotations

from pathlib import Path

import pytest

from pcsx.errors import Failed
from pcsx.ring.feature_levels import FEATURES
from pcsx.shell.install import restarting
from tests.loopback.upgrade_support import HERE, Releases, start_services, town, unpacked, until

__all__ = ["town"]  # fixtures

pytestmark = pytest.mark.gate


def test_rolling_upgrade_restarts_no_service(town: Releases, tmp_path: Path):
    old = unpacked(tmp_path)
    services = start_services(town, old)
    level = town.feature()["level"]
    assert town.feature()["speaks"] == [level - 1, level] and level < FEATURES[1]

    town.replace_witness(HERE)
    town.upgrade("n1")
    assert town.feature()["held_back"] == {"n2": f"only supports levels up to {level}"}
    town.upgrade_itself("n2")
    until(lambda: {town.feature(n)["level"] for n in ("n1", "n2")} == {FEATURES[1]}, town.logs)

    # The remote node and the witness of the last release follow the cluster to the new level.
    town.replace_witness(old)
    town.must("resource cleanup on-n3 --wait=60")
    town.upgrade_itself("n3")
    assert town.services() == services, town.logs()


@pytest.mark.slow
def test_maintenance_of_a_killed_upgrade_ends_under_an_old_leader(
    town: Releases, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    services = start_services(town, unpacked(tmp_path))
    town.replace_witness(HERE)
    monkeypatch.setattr(restarting, "REJOIN_TIMEOUT_S", 0)
    with pytest.raises(Failed, match="remains in maintenance"):
        town.upgrade_itself("n1", leader="n2")
    town.until_online("n1", 3)
    assert town.json("n1", "status")["cluster"]["dc"] == "n2"
    until(lambda: "Nothing is in maintenance" in town.must("maintenance status"), town.logs)
    town.must("status --wait=60")
    assert town.services() == services, town.logs()


@pytest.mark.slow
def test_node_that_skips_the_last_release_is_refused(town: Releases, tmp_path: Path):
    names = ("n1", "n2", "n3")
    town.start_from(unpacked(tmp_path, "0.5.0"), *names)
    town.must(f"cluster setup web {' '.join(town.words(*names))} --profile=vm")
    town["n3"].daemon.terminate()
    town["n3"].daemon.wait(60)
    town.start_from(HERE, "n3")
    until(lambda: "requires feature level 6" in town.run("n3", "status").stderr, town.logs)
    town.must("property set batch-limit=7")
    assert town.feature()["level"] == 5


@pytest.mark.parametrize("founder", ["n1", "n2"], ids=["old founder", "new founder"])
def test_both_releases_form_a_cluster_and_join_it(town: Releases, tmp_path: Path, founder: str):
    town.start_from(unpacked(tmp_path), "n1", "n3")
    town.start_from(HERE, "n2", "n4")
    town.must(f"cluster setup web {' '.join(town.words('n1', 'n2'))} --profile=vm", founder)
    for issuer, name in (("n2", "n3"), ("n1", "n4")):
        token = town.must("cluster token", issuer).strip()
        town.must(f"cluster join {token} {town[name].address}", name)
    town.until_online("n4", 4)
    assert town.feature("n4")["level"] == FEATURES[0]
