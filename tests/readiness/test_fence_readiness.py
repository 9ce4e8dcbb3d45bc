"""Each rule that grades the fencing of the node n2, on facts written by hand."""

from itertools import product

import pytest

from pcsx.common.assessment import Assessment, Grade
from pcsx.common.fencing_hardware import WatchdogHealth
from pcsx.readiness.fence_readiness import FenceGrader, PastFencing
from tests.readiness.fence_readiness_support import BMC, evidence, fencing

SUCCESS = PastFencing(True, "", ("bmc",), False, 1000, 1010, False)
FAILURE = SUCCESS._replace(is_done=False, reason="timed out")


def assess(*args, **fields) -> Assessment:
    return FenceGrader(fencing(*args, **fields)).assess()


def grade(*args, **fields) -> Grade:
    return assess(*args, **fields).grade


# --- devices and levels


@pytest.mark.parametrize(
    ("result", "own", "of_another"),
    [
        ("passed", Grade.CHECKED, Grade.UNCHECKABLE),
        ("on", Grade.CHECKED, Grade.UNCHECKABLE),
        ("", Grade.UNCHECKABLE, Grade.UNCHECKABLE),
        ("listed", Grade.UNCHECKABLE, Grade.UNCHECKABLE),
        ("missed", Grade.EXCUSED, Grade.EXCUSED),
        ("failed", Grade.FAILS, Grade.SUSPECT),
        ("off", Grade.FAILS, Grade.SUSPECT),
        ("unlisted", Grade.FAILS, Grade.SUSPECT),
    ],
)
def test_last_result_grades_a_device_and_a_bad_one_also_counts_for_other_members(
    result: str, own: Grade, of_another: Grade
):
    assert grade(evidence(result)) is own
    assert grade(evidence={"n3": evidence(result)}) is of_another


@pytest.mark.parametrize(
    ("other", "expected"), [("failed", Grade.CHECKED), ("missed", Grade.EXCUSED)]
)
def test_passed_test_outweighs_the_test_of_another_member_but_not_a_missed_query(other, expected):
    assert grade(evidence={"n1": evidence("passed"), "n3": evidence(other)}) is expected


def test_failed_test_shows_its_reason():
    assert "(wrong password)" in assess(evidence("failed", reason="wrong password")).why
    assert "(no response)" in assess(evidence("failed")).why


def test_evidence_of_the_target_or_about_another_configuration_is_ignored():
    for basis in ("b1", "b3"):
        assert grade(evidence("passed", basis=basis)) is Grade.UNCHECKABLE
    assert grade(evidence={"n2": evidence("missed")}) is Grade.UNCHECKABLE


@pytest.mark.parametrize(
    "fault", [{"covers_target": False}, {"banned": ("n1",)}, {"unusable": "no disk"}]
)
def test_device_that_would_not_be_called_fails_whatever_its_tests_say(fault: dict):
    facts = fencing(evidence("passed"), BMC._replace(**fault))
    assessment = FenceGrader(facts).assess()
    assert (assessment.grade, assessment.next) == (Grade.FAILS, "pcsx stonith config")
    assert FenceGrader(facts).usable_levels == []


def test_fencing_fails_without_a_working_device_or_another_member():
    passed = evidence("passed")
    assert grade(passed, BMC._replace(is_broken=True)) is Grade.FAILS
    for lack in ({"devices": {}}, {"levels": []}, {"executors": []}):
        assert grade(passed, **lack) is Grade.FAILS


def test_device_without_a_power_state_is_checked_if_it_covers_the_target_and_is_monitored():
    for covers, result, running_on in product((True, None), ("", "listed"), ("n1", "n3")):
        device = BMC._replace(covers_target=covers, may_report_power=False, running_on=[running_on])
        is_checked = bool(covers or result) and running_on == "n1"
        assert grade(evidence(result), device) is (
            Grade.CHECKED if is_checked else Grade.UNCHECKABLE
        )
    assert grade(None, BMC._replace(running_on=["n1"])) is Grade.UNCHECKABLE


def test_sbd_and_the_watchdog_need_no_test():
    assert grade(None, BMC._replace(is_sbd=True)) is Grade.CHECKED
    assert grade(evidence("failed"), has_watchdog=True) is Grade.CHECKED


def test_level_needs_all_its_devices_and_the_best_level_decides():
    for bmc, pdu in (("passed", "failed"), ("failed", "passed")):
        assert grade(evidence(bmc, pdu), levels=[("bmc", "pdu")]) is Grade.FAILS
        assert grade(evidence(bmc, pdu), levels=[("bmc",), ("pdu",)]) is Grade.CHECKED
    assert grade(evidence("failed"), levels=[("bmc",), ("pdu",)]) is Grade.UNCHECKABLE


def test_one_member_must_be_able_to_use_a_whole_level():
    reports = {"n1": evidence("passed", "failed"), "n3": evidence("failed", "passed")}
    both = {"evidence": reports, "executors": ["n1", "n3"]}
    assert grade(**both, levels=[("bmc", "pdu")]) is Grade.FAILS
    assert grade(**both, levels=[("pdu",)]) is Grade.CHECKED


def test_failure_of_a_device_that_was_queried_is_reported_before_a_misconfiguration():
    assessment = assess(evidence("failed"), levels=[("gone",), ("bmc",)])
    assert assessment.next == "pcsx stonith test bmc"


def test_level_is_usable_if_one_member_may_call_all_its_devices():
    levels = [("bmc", "pdu"), ("pdu", "gone")]
    facts = fencing(None, BMC._replace(banned=["n1"]), levels=levels, executors=["n1", "n3"])
    assert FenceGrader(facts).usable_levels == [["bmc", "pdu"]]
    assert FenceGrader(facts._replace(has_watchdog=True)).usable_levels == [["bmc", "pdu"], []]


def test_levels_that_are_still_being_matched_excuse_everything_but_a_failure():
    assert grade(evidence("passed"), are_levels_pending=True) is Grade.EXCUSED
    assert grade(evidence("failed"), are_levels_pending=True) is Grade.FAILS


# --- past fencing


@pytest.mark.parametrize(
    ("result", "expected"),
    [("passed", Grade.TESTED), ("", Grade.TESTED), ("missed", Grade.EXCUSED), ("off", Grade.FAILS)],
)
def test_successful_fencing_is_a_test_unless_the_device_has_shown_a_fault(result, expected):
    assessment = assess(evidence(result), history=[SUCCESS])
    assert (assessment.grade, assessment.tested_s) == (expected, 1010 * (expected is Grade.TESTED))


@pytest.mark.parametrize("since_s", [999, 1000, 1001])
def test_fencing_tests_only_the_configuration_that_it_began_with(since_s: int):
    expected = Grade.TESTED if since_s <= 1000 else Grade.CHECKED
    assert grade(evidence("passed", since_s=since_s), history=[SUCCESS]) is expected


@pytest.mark.parametrize(
    "change", [{"devices": ()}, {"devices": ("zone",)}, {"was_already_off": True}]
)
def test_success_without_a_device_at_work_neither_tests_nor_clears_a_failure(change: dict):
    case = SUCCESS._replace(**change)
    assert grade(evidence("passed"), history=[case]) is Grade.CHECKED
    assert grade(evidence("passed"), history=[FAILURE, case]) is Grade.FAILS


def test_waiting_for_a_watchdog_is_no_test_but_seeing_it_fire_is():
    case = SUCCESS._replace(devices=("watchdog",))
    assert grade(evidence(), has_watchdog=True, history=[case]) is Grade.CHECKED

    tested = WatchdogHealth(tested_s=1000)
    assert grade(evidence(), has_watchdog=True, watchdog_health=tested) is Grade.TESTED
    assert grade(evidence(), has_watchdog=False, watchdog_health=tested) is not Grade.TESTED


def test_failure_counts_even_if_it_names_no_device():
    assert grade(evidence("passed"), history=[FAILURE._replace(devices=())]) is Grade.FAILS


def test_failure_that_is_forgotten_does_not_become_a_test():
    reports = {"n1": evidence("passed"), "n3": evidence(since_s=2000, is_changed=True)}
    assert grade(evidence=reports, history=[FAILURE]) is Grade.CHECKED


def test_last_attempt_decides():
    assert grade(evidence("passed"), history=[FAILURE, SUCCESS]) is Grade.TESTED
    assert grade(evidence("passed"), history=[SUCCESS, FAILURE]) is Grade.FAILS


def test_failed_fencing_is_excused_by_a_later_test_or_by_the_return_of_the_node():
    for passed_s, has_restarted in product((1009, 1010, 1011, 1012), (False, True)):
        history = [FAILURE._replace(has_restarted=has_restarted)]
        expected = Grade.EXCUSED if has_restarted or passed_s > 1010 else Grade.FAILS
        assert grade(evidence("passed", passed_s=passed_s), history=history) is expected
    odd = [FAILURE._replace(ended_s=1011)]
    assert grade(evidence("passed", passed_s=1011), history=odd) is Grade.FAILS


def test_failed_fencing_is_forgotten_only_after_a_change_of_the_configuration():
    for since_s, is_changed in product((1009, 1010, 1011), (False, True)):
        report = evidence("passed", since_s=since_s, is_changed=is_changed)
        expected = Grade.CHECKED if is_changed and since_s >= 1010 else Grade.FAILS
        assert grade(report, history=[FAILURE]) is expected


@pytest.mark.parametrize("moved_s", [999, 1000, 1001])
def test_new_address_voids_an_earlier_fencing(moved_s: int):
    expected = Grade.SUSPECT if moved_s > 1000 else Grade.TESTED
    assert grade(evidence("passed", moved_s=moved_s), history=[SUCCESS]) is expected


@pytest.mark.parametrize("passed_s", [0, 1, 2])
def test_new_address_is_suspect_until_a_test_and_unverified_until_a_fencing(passed_s: int):
    report = evidence("passed", moved_s=1, passed_s=passed_s)
    assert grade(report) is (Grade.EXCUSED if passed_s else Grade.SUSPECT)
    assert grade(report, has_watchdog=True) is Grade.CHECKED
