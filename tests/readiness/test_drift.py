"""Which node's configuration is the reference, and what counts as a difference."""

from pcsx.common.readiness_model import SourceDigest
from pcsx.readiness.drift import find_defects, find_drift, is_accepted, limit_listings
from pcsx.readiness.reports import empty_report


def report(files, *, is_running=False, basis="key", source="/etc/web"):
    sources = {source: SourceDigest("".join(files.values()), files)}
    config = {"is_running": is_running, "basis": basis, "ignored": [], "sources": sources}
    return empty_report() | {"configs": {"web": config}}


def differences(reports):
    return [(drift.node, drift.reference, drift.paths) for drift in find_drift(reports)]


def test_reference_is_the_active_node():
    reports = {"n1": report({"/a": "1"}), "n2": report({"/a": "2"}, is_running=True)}
    assert differences(reports) == [("n1", "n2", ("/a",))]


def test_missing_and_extra_files_are_differences():
    reports = {"n1": report({"/a": "1", "/b": "2"}), "n2": report({"/a": "1", "/c": "3"})}
    assert differences(reports) == [("n2", "n1", ("/b", "/c"))]


def test_digests_with_another_key_name_no_file_and_are_not_taken_as_equal():
    for digest in ("1", "2"):
        reports = {"n1": report({"/a": "1"}), "n2": report({"/a": digest}, basis="new key")}
        assert differences(reports) == [("n2", "n1", ())]


def test_source_that_only_one_node_has_is_not_compared():
    reports = {"n1": report({"/a": "1"}), "n2": report({"/b": "2"}, source="/etc/other")}
    assert differences(reports) == []


def test_source_without_a_listing_is_still_compared():
    reports = {"n1": report({"/a": "1"}), "n2": report({"/a": "1"}), "n3": report({"/a": "2"})}
    limit_listings(reports["n1"]["configs"], files_max=0)
    assert differences(reports) == [("n3", "n1", ("/etc/web",))]


def test_accepted_directory_covers_its_files_but_not_its_neighbours():
    assert is_accepted("/etc/web/local/id", ["/etc/web/local"])
    assert not is_accepted("/etc/web/local.conf", ["/etc/web/local"])


def test_only_a_defect_that_another_node_lacks_is_reported():
    def having(*defects):
        return empty_report() | {"setups": {"web": {"defects": defects, "defect_codes": defects}}}

    reports = {"n1": having("unused site", "no root"), "n2": having("unused site")}
    assert [*find_defects(reports)] == [("web", "n1", "no root")]
