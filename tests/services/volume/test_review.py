"""No change leaves a service on empty, sealed or outdated directories."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from pcsx.change.facts import PendingChange
from pcsx.change.impact.guard import GuardResult
from pcsx.cib.security.controls import Controls
from pcsx.readiness.start_checks import start_checks
from pcsx.review import Review
from tests.change.support import live
from tests.services.volume.nodes_support import DIRECTORY, RECIPE, SHOP, content, site

__all__ = ["live", "site"]


@pytest.fixture
def mirrored(site):
    site.must(f"{RECIPE},/etc/shop source=n1")
    site.move_in(primary="n2")
    return site


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("resource delete shop-data", "pcsx resource delete shop shop-data"),
        ("resource delete shop-volume", "volume release"),
        ("resource update shop-volume name=other", "volume release"),
        (f"resource update shop-volume directories={DIRECTORY}", "/etc/shop is on the volume"),
        (
            f"resource update shop-volume directories={DIRECTORY},/etc/shop,/srv/x",
            "last used on n2",
        ),
        (
            f"resource update shop-volume directories={DIRECTORY},/etc/shop,/boot",
            "system directory",
        ),
        ("resource update shop-volume device=/dev/vdb", "no longer find"),
        ("resource update shop-volume size=500M", "cannot shrink"),
        ("resource update shop-volume size=1T", "100G is free"),
        ("resource update shop-volume size=much", "size must be"),
        ("constraint delete shop-with-data", "without its data"),
        ("resource meta shop requires=nothing", "run twice"),
        ("property set stonith-enabled=false", "needs fencing"),
    ],
)
def test_harmful_change_is_refused(mirrored, line, message):
    assert message in mirrored.refused(line)


def test_harmless_changes_pass(mirrored):
    mirrored.must(
        "configure rename shop-server program",
        "configure rename shop-data mirror",
        "resource update shop-volume size=2G",
        "resource disable shop",
    )


def test_configuration_from_before_the_volume_is_refused(site):
    site.must(SHOP)
    saved = site.file(site("configure show").out)
    site.must(f"{RECIPE} --update")
    site.move_in()
    assert "volume release" in site.refused("configure load replace", saved)

    assert "data.img on n1 and n2" in site("resource delete shop shop-data").err
    errors = site.refused("configure load replace", saved)
    assert "former volume" in errors

    site.must(errors.partition("deleted it, run: pcsx ")[2], f"configure load replace {saved}")


def test_released_volume_does_not_come_back(mirrored):
    saved = mirrored.file(mirrored("configure show").out)
    mirrored.must("resource delete shop shop-data")
    mirrored.must(f"configure load replace {saved}", "resource delete shop shop-data")

    mirrored.n2.seals = {}
    mirrored.n2.data[DIRECTORY] = content("newer")
    assert "old data" in mirrored.refused("configure load replace", saved)


def test_backup_on_new_machines_does_not_start_the_service_empty(site, tmp_path):
    empty = site.cib
    site.must(RECIPE, f"config backup {tmp_path}/saved")
    site.cluster._cib = empty

    (backup,) = tmp_path.glob("saved*")
    assert "First restore the files on n1" in site.refused(f"config restore {backup}")


@pytest.mark.parametrize("option", ["--rollback", "--confirmed=5m"])
def test_moving_data_in_cannot_be_on_trial(site, option):
    assert "reverting this change" in site.refused(f"{RECIPE} {option}")


def test_volume_needs_fencing_that_works(site):
    site.must("stonith update power pcmk_host_list=n1")
    assert "nothing can fence n2" in site.refused(RECIPE)

    site.must("stonith delete power", "property set stonith-enabled=false")
    assert "fencing is off" in site.refused(RECIPE)

    site.cluster.has_witness = False
    assert "neither a witness nor a fence device" in site.refused(RECIPE)


def test_leases_of_all_nodes_are_fencing_for_a_volume(site):
    site.cluster.leaseholders = ("n1",)
    site.must("stonith delete power --force")
    assert "nothing can fence n2" in site.refused(RECIPE)

    site.cluster.leaseholders = ("n1", "n2")
    site.must("property set stonith-enabled=false")
    assert "stonith-enabled=true" in site.refused(RECIPE)

    site.must("property set stonith-enabled=true lease-fencing=false --force")
    assert "nothing can fence n1 and n2" in site.refused(RECIPE)

    site.must("property set lease-fencing=true --force", RECIPE)


def test_standby_expects_no_files_in_the_volumes_directories(mirrored):
    checks = {
        check.resource: check for check in start_checks(mirrored.cib, datetime.now(UTC), "n1")
    }
    assert checks["shop-server"].mounts == ("/etc/shop", DIRECTORY)


def test_naming_a_directory_needs_the_right_to_write_the_whole_volume(mirrored):
    tree = mirrored.cib.tree
    guard = Controls(tree).guard_of(tree.find(".//nvpair[@name='directories']"))
    assert guard.get("id") == "shop-volume"


def test_unchecked_start_does_not_put_moving_data_in_on_trial(site):
    base = site.cib
    site.must(RECIPE)
    facts = SimpleNamespace(is_live=True)

    for before, is_verified in ((base, False), (site.cib, True)):
        review = Review(PendingChange(before, site.cib, facts))
        review.add_impact(GuardResult([], unchecked=frozenset(("shop-server",))))
        assert bool(review.unchecked) is is_verified
