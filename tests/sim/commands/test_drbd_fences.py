"""Only a command that names it changes the constraint of DRBD's fence-peer handler."""

from pathlib import Path

import pytest

from tests.sim.commands.removals_support import DATABASE, Site, call_cibadmin

ID = "drbd-fence-by-handler-r0-db-clone"
FENCE = f"""<rsc_location rsc="db-clone" id="{ID}">
<rule role="Promoted" score="-INFINITY" id="drbd-fence-by-handler-r0-rule-db-clone">
<expression attribute="#uname" operation="ne" value="n1"
  id="drbd-fence-by-handler-r0-expr-db-clone"/>
</rule></rsc_location>"""
PATCH = """<diff format="2"><change operation="create" path="/cib/configuration/constraints"
position="0">{}</change></diff>"""


@pytest.fixture
def site(typed) -> Site:
    return Site(typed, DATABASE)


def fence(site: Site) -> None:
    call_cibadmin(site, "-C", "-o", "constraints", "-X", FENCE)


def unfence(site: Site) -> None:
    call_cibadmin(site, "-D", "-X", f'<rsc_location rsc="db-clone" id="{ID}"/>')


def is_fenced(site: Site, id: str = ID) -> bool:
    site.run(100)
    return f'id="{id}"' in site.type("cluster cib scope=constraints").out


def save(site: Site, place: Path) -> None:
    site.type(f"config backup {place}")
    place.with_suffix(".xml").write_text(site.type("cluster cib").out)
    place.with_suffix(".crm").write_text(site.type("configure show").out)


def restore_in_every_way(site: Site, place: Path) -> list[bool]:
    """Return whether the fence exists after each way to restore what was saved at *place*."""
    xml = place.with_suffix(".xml")
    results = []
    for line in (
        f"config restore {place}.tar.bz2",
        f"cluster cib-push {xml} --config",
        f"cluster cib-push {xml} scope=constraints",
        f"configure load replace {place}.crm",
        f"configure load update {place}.crm",
    ):
        site.type(line)
        results.append(is_fenced(site))
    text = xml.read_text()
    saved = text[text.index("<configuration") : text.index("<status")]
    for command in ("--replace", "--modify"):
        call_cibadmin(site, command, "-o", "configuration", "-X", saved)
        results.append(is_fenced(site))
    return results


@pytest.mark.slow
def test_no_restore_removes_a_fence_or_brings_one_back(site, tmp_path):
    save(site, tmp_path / "without")
    fence(site)
    save(site, tmp_path / "with")
    assert restore_in_every_way(site, tmp_path / "without") == [True] * 7
    unfence(site)
    assert restore_in_every_way(site, tmp_path / "with") == [False] * 7


def test_undo_and_a_push_keep_what_the_handlers_did(site, tmp_path):
    site.type("resource meta vip note=1")
    (tmp_path / "saved").write_text(site.type("cluster cib").out)
    fence(site)
    site.type(f"cluster cib-push {tmp_path}/saved --config")
    assert "note=1" in site.type("undo").err and is_fenced(site)
    unfence(site)
    assert "note=1" in site.type("redo").err and not is_fenced(site)


def test_the_handler_of_drbd_9_can_patch_and_a_person_can_delete_and_undo(site):
    site.type("resource meta vip note=1")
    call_cibadmin(site, "--patch", "-X", PATCH.format(FENCE))
    assert "note=1" in site.type("undo").err and is_fenced(site)
    assert "split brain" in site.type(f"constraint delete {ID}").err
    assert not is_fenced(site)
    assert "split brain" not in site.type("undo").err and is_fenced(site)


@pytest.mark.slow
def test_a_fence_follows_its_clone_to_another_id_and_ends_with_it(site, tmp_path):
    renamed = tmp_path / "renamed.xml"
    renamed.write_text(site.type("cluster cib").out.replace("db-clone", "mirror"))
    fence(site)
    assert "Kept drbd-fence" in site.type(f"cluster cib-push {renamed} --config").err
    assert is_fenced(site, "drbd-fence-by-handler-r0-mirror") and not is_fenced(site)
    assert "split brain" not in site.type("resource delete db --force").err
