"""A cluster of the last release, with a witness and a remote node, is upgraded as it runs."""

from pathlib import Path

import pytest

from pcsx.errors import Failed
from pcsx.ring.feature_levels import FEATURES
from pcsx.shell.install import restarting
from tests.loopback.upgrade_support import HERE, Releases, daemons, start_services, unpacked, until

__all__ = ["daemons"]  # fixtures

pytestmark = pytest.mark.gate


def test_rolling_upgrade_restarts_no_service(daemons: Releases, tmp_path: Path):
    old = unpacked(tmp_path)
    services = start_services(daemons, old)
    level = daemons.feature()["level"]
    assert daemons.feature()["speaks"] == [level - 1, level] and level < FEATURES[1]

    daemons.replace_witness(HERE)
    daemons.upgrade("n1")
    assert daemons.feature()["held_back"] == {"n2": f"only supports levels up to {level}"}
    daemons.upgrade_itself("n2")
    until(
        lambda: {daemons.feature(n)["level"] for n in ("n1", "n2")} == {FEATURES[1]}, daemons.logs
    )

    # The remote node and the witness of the last release follow the cluster to the new level.
    daemons.replace_witness(old)
    daemons.must("resource cleanup on-n3 --wait=60")
    daemons.upgrade_itself("n3")
    assert daemons.services() == services, daemons.logs()


@pytest.mark.slow
def test_maintenance_of_a_killed_upgrade_ends_under_an_old_leader(
    daemons: Releases, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    services = start_services(daemons, unpacked(tmp_path))
    daemons.replace_witness(HERE)
    monkeypatch.setattr(restarting, "REJOIN_TIMEOUT_S", 0)
    with pytest.raises(Failed, match="remains in maintenance"):
        daemons.upgrade_itself("n1", leader="n2")
    daemons.until_online("n1", 3)
    assert daemons.json("n1", "status")["cluster"]["dc"] == "n2"
    until(lambda: "Nothing is in maintenance" in daemons.must("maintenance status"), daemons.logs)
    daemons.must("status --wait=60")
    assert daemons.services() == services, daemons.logs()


@pytest.mark.slow
def test_node_that_skips_the_last_release_is_refused(daemons: Releases, tmp_path: Path):
    names = ("n1", "n2", "n3")
    daemons.start_from(unpacked(tmp_path, "0.7.0"), *names)
    daemons.must(f"cluster setup web {' '.join(daemons.words(*names))} --profile=vm")
    daemons["n3"].daemon.terminate()
    daemons["n3"].daemon.wait(60)
    daemons.start_from(HERE, "n3")
    until(lambda: "requires feature level 8" in daemons.run("n3", "status").stderr, daemons.logs)
    daemons.must("property set batch-limit=7")
    assert daemons.feature()["level"] == 7


@pytest.mark.parametrize("founder", ["n1", "n2"], ids=["old founder", "new founder"])
def test_both_releases_form_a_cluster_and_join_it(daemons: Releases, tmp_path: Path, founder: str):
    daemons.start_from(unpacked(tmp_path), "n1", "n3")
    daemons.start_from(HERE, "n2", "n4")
    daemons.must(f"cluster setup web {' '.join(daemons.words('n1', 'n2'))} --profile=vm", founder)
    for issuer, name in (("n2", "n3"), ("n1", "n4")):
        token = daemons.must("cluster token", issuer).strip()
        daemons.must(f"cluster join {token} {daemons[name].address}", name)
    daemons.until_online("n4", 4)
    assert daemons.feature("n4")["level"] == FEATURES[0]
