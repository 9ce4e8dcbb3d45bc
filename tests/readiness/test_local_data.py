"""Local data holds an application. Any other program fails over, but is never rated checked."""

from pcsx.readiness.local_data import (
    find_starts_without_data,
    is_data_dispensable,
    list_directories,
)
from pcsx.readiness.redaction import Redactor
from pcsx.readiness.reports import empty_report, find_failing_starts
from pcsx.readiness.round_model import LocalDataFiles
from tests.readiness.verdict_support import TESTED, verdict

DATA = {"local_data": {"web": ["/var/lib/shop"]}}


def test_local_data_makes_tested_standbys_unverified_with_a_warning():
    assert verdict(b=TESTED, c=TESTED)["answer"] == "tested"

    readiness = verdict(b=TESTED | DATA, c=TESTED)
    assert readiness["answer"] == "unverified"
    for standby in readiness["services"][0]["standbys"]:
        assert standby["answer"] == "unverified" and "/var/lib/shop on b" in standby["why"]

    (problem,) = readiness["problems"]
    assert (problem["kind"], problem["severity"]) == ("local-data", "warning")
    assert "data=/var/lib/shop" in problem["text"]
    assert "pcsx resource meta web pcsx-data=none" in problem["next"]


def test_local_data_blocks_no_procedure_and_changes_no_placement():
    readiness = verdict(b=DATA)
    assert readiness["state"] == "whole"
    assert all(node["survives"] for node in readiness["nodes"])
    assert not find_failing_starts({"b": empty_report() | DATA})


def test_limited_user_gets_the_warning_without_the_directory():
    redacted = Redactor({"web"}).redact_report(empty_report() | DATA)
    assert redacted["local_data"] == {"web": ["a directory"]}


def test_only_none_declares_data_dispensable():
    assert is_data_dispensable((("pcsx-data", "none"),))
    assert not is_data_dispensable((("pcsx-data", "/var/lib/shop"),))


def test_directory_that_a_program_has_named_cannot_control_the_terminal_or_fill_the_report():
    evidence = {"web": LocalDataFiles("", {"/a\x1b[2J\n" + "b" * 4000: ""})}
    (shown,) = list_directories(evidence)["web"]
    assert shown.startswith("/a?[2J?bbb") and len(shown) < 200


def test_watched_application_is_held_even_by_an_anonymous_volume():
    watched = empty_report() | {"watched_data": ["web"]}
    assert [*find_starts_without_data({"b": watched | DATA, "c": empty_report()})] == [("web", "c")]
    assert not find_starts_without_data({"b": empty_report() | DATA, "c": empty_report()})

    anonymous = {"local_data": {"web": [f"/var/lib/docker/volumes/{'ab' * 32}/_data"]}}
    assert find_starts_without_data({"b": watched | anonymous, "c": empty_report()})
