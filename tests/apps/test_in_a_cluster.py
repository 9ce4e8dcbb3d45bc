"""Files in a running cluster. No update, prune or rollback takes an application from its data."""

import pytest

from pcsx.cib.edit import read
from pcsx.services.volume.configured import find_volumes
from tests.change.support import live
from tests.services.volume.nodes_support import DIRECTORY, content, site

__all__ = ["live", "site"]

PLAIN = '[app.shop]\ncommand = "/opt/serve"\n'
MIRRORED = f'{PLAIN}data = ["{DIRECTORY}"]\n'


@pytest.fixture
def apply(tmp_path):
    """Return a function that writes a file, and returns the command that applies it."""

    def write(text: str, options: str = "") -> str:
        (tmp_path / "shop.toml").write_text(text)
        return f"apply {tmp_path}/shop.toml {options}"

    return write


def test_export_has_nothing_that_pcsx_chose(site, apply):
    site.n2.data[DIRECTORY] = content("orders")
    site.must(apply(MIRRORED))
    site.move_in(primary="n1")

    assert site.volume.params["source"] == "n2"
    assert site("app export shop").out == MIRRORED
    assert site(apply(MIRRORED, "--overwrite --json")).json["changed"] is False


def test_data_stays_on_its_volume(site, apply):
    site.must(apply(PLAIN))
    site.must(apply(MIRRORED))
    site.move_in()

    for line in (apply(PLAIN), "app set shop data=", "app set shop data=none", "app rollback shop"):
        assert "pcsx volume release shop-data" in site.refused(f"{line} --force --overwrite")


def test_rollback_keeps_the_volume_as_it_has_become(site, apply):
    site.must(apply(MIRRORED + 'size = "2G"\n'))
    site.move_in()
    site.must("resource update shop-volume size=5G", apply(MIRRORED + 'size = "2G"\nuser = "a"\n'))
    grown = site.volume

    assert grown.params["size"] == "5G"
    site.must("app rollback shop 1")
    assert site.volume == grown and "user" not in read.parameters(site.cib, "shop-server")


def test_prune_keeps_the_volume_and_the_file_gets_its_data_back(site, apply):
    other = '[app.blog]\ncommand = "/opt/blog"\n'
    site.must(apply(f'{MIRRORED}nodes = "n1,n2"\n{other}'))
    site.move_in()
    volume = site.volume

    ran = site(apply(other, "--prune"))
    assert ran.status == 0 and "is kept on the volume" in ran.err
    assert site.ids("group") == ["blog"] and site.volume == volume
    assert site.ids("rsc_location") == ["shop-data-nodes"]

    site.must(apply(f'{MIRRORED}nodes = "n1,n2"\n{other}'))
    assert site.volume == volume and "shop-with-data" in site.ids("rsc_colocation")


def test_volumes_of_one_file_get_different_ports(site, apply):
    site.must(apply(MIRRORED + MIRRORED.replace("shop", "blog")))
    assert [volume.params["port"] for volume in find_volumes(site.cib)] == ["7800", "7801"]


def test_visible_data_needs_a_choice_in_the_file_too(site, apply):
    text = PLAIN.replace("serve", "serve /srv/shop/shop.db")
    assert "line 1: shop keeps data in /srv/shop" in site.refused(apply(text, "--force"))
    site.must(apply(text + 'data = "none"\n'))
