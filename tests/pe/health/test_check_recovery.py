"""A health check that fails on every node leaves its service running."""

import pytest

from pcsx.cib.edit import checks
from pcsx.cib.resources.health_checks import PASSED_PREFIX, configured, parse
from pcsx.pe.health.check_recovery import can_recovery_help, exhausted_nodes, should_move_now
from pcsx.pe.read.working_set import working_set
from pcsx.status.build import status_object
from tests.pe.small import NOON, clone, cluster, decided, primitive, started, with_setup_defaults

HEALTH = parse("http://127.0.0.1/health")
WEB = primitive("web", meta="migration-threshold=3")
RESULT = "#check-of-web.1"


def failures(count: int, task: str = "asyncmon_0") -> str:
    return f"fail-count-web#{task}={count}"


def checked(attributes, resources=WEB, running="a", **given):
    histories = dict.fromkeys(running, started("web"))
    cib = cluster(resources, histories=histories, attributes=attributes, **given)
    return checks.add(cib, "web", HEALTH)


def is_recovered(cib, *, has_passed=False, exhausted=()) -> bool:
    work = working_set(cib, NOON)
    (check,) = configured(cib)
    node = work.node_of("a")
    known = {*exhausted, *exhausted_nodes(work, check, node)}
    return can_recovery_help(cib, work, check, node, has_passed=has_passed, exhausted=known)


def actions(cib) -> list[str]:
    return [name for name in decided(cib) if "pcsx-checker" not in name]


def test_service_is_recovered_while_an_untried_node_is_left():
    assert is_recovered(checked({"a": failures(2)}))
    assert is_recovered(checked({"b": failures(3)})), "it has not been restarted here yet"


def test_service_on_its_last_node_is_left_running():
    assert not is_recovered(checked({"a": failures(1), "b": failures(3)}))
    assert not is_recovered(checked({"a": failures(1), "b": "standby=on"}))
    assert not is_recovered(checked({}), exhausted="ab"), "the fail counts have expired"


def test_service_that_hangs_after_passing_is_restarted_on_its_last_node():
    assert is_recovered(checked({"a": failures(2), "b": failures(3)}), has_passed=True)


def test_service_without_a_threshold_is_not_restarted_for_ever():
    assert is_recovered(checked({"a": failures(2)}, primitive("web")))
    assert not is_recovered(checked({"a": failures(3)}, primitive("web")))


@pytest.mark.parametrize(("peer", "wanted"), [("holds", True), ("unsure", False), ("fails", False)])
def test_clone_instance_is_recovered_only_if_another_one_passes(peer, wanted):
    cib = checked({"b": f"{RESULT}={peer}"}, clone("all", WEB), running="ab")
    assert is_recovered(cib, has_passed=True) == wanted


def test_failed_checks_ban_a_node_only_while_another_one_is_left():
    assert actions(checked({"a": failures(3)})) == ["start web b", "stop web a"]
    assert actions(checked({"a": failures(3), "b": failures(3)})) == []
    assert actions(checked({"a": failures(3), "b": "standby=on"}, running="")) == ["start web a"]


def test_other_failures_still_ban_the_last_node():
    both = f"{failures(1)} {failures(3, 'monitor_1000')}"
    assert actions(checked({"a": both, "b": "standby=on"})) == ["stop web a"]
    unchecked = cluster(WEB, attributes={"a": failures(3), "b": failures(3)})
    assert actions(unchecked) == []


@pytest.mark.parametrize(
    ("attributes", "resources", "is_moved"),
    [
        ({"a": failures(1)}, primitive("web"), True),
        ({"c": failures(3)}, primitive("web"), True),
        ({}, primitive("web"), False),
        ({"a": failures(1), "b": failures(3), "c": "standby=on"}, primitive("web"), False),
        ({"a": failures(1)}, WEB, False),
        ({"a": failures(1)}, clone("all", primitive("web")), False),
    ],
    ids=["restarted", "moved", "first failure", "last node", "own threshold", "clone"],
)
def test_service_moves_once_a_recovery_has_not_helped(attributes, resources, is_moved):
    cib = with_setup_defaults(checked(attributes, resources, nodes="a b c"))
    work = working_set(cib, NOON)
    (check,) = configured(cib)
    node = work.node_of("a")

    assert should_move_now(cib, work, check, node, exhausted_nodes(work, check, node)) == is_moved


def rate_checks(cib) -> list[str]:
    problems = status_object(cib, None, NOON)[0]["problems"]
    return [problem["severity"] for problem in problems if problem["code"] == "check-failing"]


def test_status_is_critical_for_a_service_that_is_left_running():
    assert rate_checks(checked({"a": f"{RESULT}=fails"})) == ["critical"]


def test_status_only_warns_while_another_instance_passes():
    results = {"a": f"{RESULT}=fails", "b": f"{RESULT}=holds"}
    assert rate_checks(checked(results, clone("all", WEB), running="ab")) == ["warning"]


def test_status_is_critical_until_the_check_has_passed_after_a_recovery():
    (check,) = configured(checked({}))
    missed = f"{RESULT}=unsure"
    passed = f"{PASSED_PREFIX}{check.key}=true"

    assert rate_checks(checked({"a": f"{missed} {failures(1)}"})) == ["critical"]
    assert rate_checks(checked({"a": missed, "b": failures(3)})) == ["critical"]
    assert rate_checks(checked({"a": f"{missed} {failures(1)} {passed}"})) == []
    assert rate_checks(checked({"a": missed})) == []
