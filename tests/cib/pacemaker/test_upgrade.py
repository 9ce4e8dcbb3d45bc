"""Upgrading the CIB's schema: older documents are converted, and newer ones are left unchanged."""

import shutil
import subprocess
from pathlib import Path

import pytest
from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.upgrade import NEWEST, read_document, upgraded
from pcsx.cib.validation.change_check import check_cib
from pcsx.errors import Severity


def cib(validate: str, body: str = "") -> Cib:
    configuration = f"<configuration>{body}</configuration><status/>"
    return Cib.from_bytes(f'<cib validate-with="{validate}">{configuration}</cib>'.encode())


def test_a_current_document_stays_the_same() -> None:
    current = cib("pacemaker-3.9")
    assert upgraded(current) is current


def test_an_older_document_says_that_it_was_lifted() -> None:
    assert upgraded(cib("pacemaker-2.10")).tree.get("validate-with") == NEWEST


def test_a_document_checked_against_no_schema_stays_so() -> None:
    assert upgraded(cib("none")).tree.get("validate-with") == "none"


def test_a_master_becomes_a_promotable_clone() -> None:
    lifted = upgraded(
        cib("pacemaker-2.5", '<resources><master id="ms"><primitive id="p"/></master></resources>')
    ).tree
    clone = lifted.find("configuration/resources/clone")
    assert clone is not None and clone.get("id") == "ms"
    pair = clone.find("meta_attributes/nvpair")
    assert pair is not None and (pair.get("name"), pair.get("value")) == ("promotable", "true")


def test_old_default_options_become_defaults() -> None:
    lifted = upgraded(
        cib(
            "pacemaker-1.2",
            '<crm_config><cluster_property_set id="o"><nvpair id="s" '
            'name="default-resource-stickiness" value="7"/></cluster_property_set></crm_config>'
            "<resources/>",
        )
    ).tree
    pair = lifted.find("configuration/rsc_defaults/meta_attributes/nvpair")
    assert pair is not None
    assert (pair.get("name"), pair.get("value")) == ("resource-stickiness", "7")
    assert lifted.find("configuration/crm_config/cluster_property_set/nvpair") is None


def test_a_document_without_status_gets_one() -> None:
    bare = Cib.from_bytes(b'<cib validate-with="pacemaker-3.9"/>')
    assert upgraded(bare).tree.find("status") is not None


OLDER = sorted((Path(__file__).parent / "older").glob("*.xml"))


@pytest.mark.parametrize("path", OLDER, ids=lambda path: path.stem)
def test_a_saved_document_of_an_older_release_is_valid_today(path: Path) -> None:
    document = read_document(path.read_bytes())
    assert document.tree.get("validate-with") == NEWEST
    assert [f.text for f in check_cib(document) if f.severity is Severity.ERROR] == []
    assert read_document(document.to_bytes()) == document


@pytest.mark.parametrize("path", OLDER, ids=lambda path: path.stem)
@pytest.mark.skipif(not shutil.which("crm_verify"), reason="Pacemaker is not installed")
def test_pacemaker_takes_what_a_saved_document_became(path: Path, tmp_path: Path) -> None:
    (tmp_path / "cib.xml").write_bytes(read_document(path.read_bytes()).to_bytes())
    words = ["crm_verify", "--xml-file", "cib.xml"]
    ran = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert "validity error" not in ran.stderr and "not valid" not in ran.stderr


def pairs(tree: etree._Element, path: str) -> dict[str, str]:
    found = tree.iterfind(f"configuration/{path}//nvpair")
    return {pair.get("name", ""): pair.get("value", "") for pair in found}


def test_options_of_pacemaker_1_0_keep_their_meaning() -> None:
    tree = read_document((OLDER[0]).read_bytes()).tree
    options = pairs(tree, "crm_config")
    assert options["stonith-enabled"] == "false"
    assert options["no-quorum-policy"] == "ignore"
    assert options["cluster-delay"] == "60s"
    assert "expected-quorum-votes" not in options
    assert pairs(tree, "rsc_defaults") == {"resource-stickiness": "200", "migration-threshold": "1"}
    assert pairs(tree, "op_defaults") == {"timeout": "60s"}
    needs = tree.find(".//primitive[@id='drbd0']/meta_attributes/nvpair[@name='requires']")
    assert needs is not None and needs.get("value") == "quorum"


def test_access_lists_of_pacemaker_1_1_keep_their_meaning() -> None:
    tree = read_document(OLDER[1].read_bytes()).tree
    acls = tree.find("configuration/acls")
    assert acls is not None
    users = {user.get("id"): [r.get("id") for r in user] for user in acls.iterfind("acl_target")}
    assert users == {"alice": ["monitor", "ops"], "bob": ["auto-bob"]}
    permissions = {p.get("id"): dict(p.items()) for p in acls.iter("acl_permission")}
    assert permissions["bob-deny"] == {"id": "bob-deny", "kind": "deny", "object-type": "nvpair"}
    assert permissions["ops-d"]["xpath"] == "//nvpair[@value]"
    assert permissions["ops-r"]["reference"] == "vip"


def test_names_of_the_fencer_and_of_operations_are_todays() -> None:
    tree = read_document(OLDER[1].read_bytes()).tree
    assert pairs(tree, "resources/primitive[@id='f1']")["pcmk_reboot_action"] == "off"
    timeout = tree.find(".//op[@id='ping-m']/meta_attributes/nvpair")
    assert timeout is not None
    assert (timeout.get("name"), timeout.get("value")) == ("timeout", "60s")


def test_the_newer_spelling_of_an_option_goes_first() -> None:
    body = (
        '<crm_config><cluster_property_set id="o"><nvpair id="a" name="stonith_enabled" '
        'value="false"/><nvpair id="b" name="stonith-enabled" value="true"/>'
        "</cluster_property_set></crm_config>"
    )
    assert pairs(upgraded(cib("pacemaker-1.0", body)).tree, "crm_config") == {
        "stonith-enabled": "true"
    }
