"""The Redfish agent works in each of the five power states, and with the habits of real BMCs."""

import pytest

from tests.agents.bundled.fake_bmc import ROOT, SYSTEM, FakeBmc
from tests.agents.bundled.fence_agents_support import Asked, call
from tests.agents.bundled.warm import Warm

AGENT = "fence_pcsx_redfish"


@pytest.fixture(scope="module")
def warm():
    with Warm(AGENT, call(AGENT, "status")) as made:
        yield made


@pytest.fixture
def bmc(tmp_path):
    with FakeBmc(tmp_path) as made:
        yield made


@pytest.fixture
def ask(warm, bmc):
    return Asked(AGENT, warm, **bmc.options)


def test_only_the_state_off_counts_as_off_and_all_others_are_switched_off(ask, bmc):
    for state in ("On", "PoweringOn", "PoweringOff", "Paused"):
        bmc.power = state
        assert (state, ask("status").code, ask("monitor").code) == (state, 0, 0)
        assert (state, ask("off", "n1").code, bmc.power, ask("status").code) == (state, 0, "Off", 2)
        bmc.power = state
        bmc.orders = []
        assert (state, ask("reboot", "n1").code, bmc.orders) == (state, 0, ["ForceOff", "On"])


def test_a_machine_that_has_power_is_not_switched_on_again(ask, bmc):
    for state in ("On", "PoweringOn", "Paused"):
        bmc.power = state
        assert (state, ask("on", "n1").code, bmc.orders) == (state, 0, [])


@pytest.mark.parametrize(
    ("state", "settles", "action", "orders"),
    [
        ("PoweringOn", "On", "off", ["ForceOff"]),
        ("PoweringOff", "Off", "off", []),
        ("PoweringOff", "Off", "on", ["On"]),
    ],
)
def test_an_order_waits_while_the_power_changes(ask, bmc, state, settles, action, orders):
    bmc.power = state
    bmc.settles = settles
    assert (ask(action, "n1").code, bmc.power.lower(), bmc.orders) == (0, action, orders)


def test_an_unknown_state_is_never_reported_as_off_and_is_switched_off(ask, bmc):
    bmc.power = None
    assert ask("status").code == 1
    assert (ask("off", "n1").code, bmc.power) == (0, "Off")


def test_a_bmc_may_close_idle_connections(ask, bmc):
    bmc.hangs_up = True
    assert (ask("off", "n1").code, bmc.orders, bmc.sessions) == (0, ["ForceOff"], set())


def test_a_bmc_without_a_free_session_is_asked_with_the_password(ask, bmc):
    bmc.room = 0
    bmc.basic = True
    assert (ask("off", "n1").code, bmc.power) == (0, "Off")


def test_one_of_several_systems_must_be_named(ask, bmc):
    bmc.systems = [f"{ROOT}/Systems/11", SYSTEM]
    refused = ask("off", "n1")
    assert (refused.code, bmc.orders, bmc.sessions) == (1, [], set())
    assert b"set systems_uri" in refused.stderr and SYSTEM.encode() in refused.stderr
    assert [ask("status", systems_uri=name).code for name in (SYSTEM, "1", "2")] == [0, 0, 1]


def test_no_password_is_sent_to_a_bmc_with_another_certificate(ask, bmc):
    assert (ask("off", "n1", fingerprint="00").code, bmc.opened) == (1, 0)


def test_systems_on_a_second_page_are_not_overlooked(ask, bmc):
    bmc.later_systems = [f"{ROOT}/Systems/2"]
    refused = ask("off", "n1")
    assert (refused.code, bmc.orders) == (1, []) and b"set systems_uri" in refused.stderr


def test_busy_bmc_is_asked_again(ask, bmc):
    bmc.busy_reads = 2
    assert ask("status").code == 0


@pytest.mark.parametrize("lagging_reads", [0, 3])
@pytest.mark.parametrize("hangs_up", [False, True])
def test_power_off_whose_response_is_lost_is_verified(ask, bmc, lagging_reads, hangs_up):
    bmc.lost_responses = 1
    bmc.refuses_repeats = True
    bmc.lagging_reads = lagging_reads
    bmc.hangs_up = hangs_up
    assert (ask("off", "n1").code, bmc.orders, bmc.lagging_reads) == (0, ["ForceOff"], 0)


def test_lost_response_is_no_success_while_the_power_is_on(ask, bmc):
    bmc.lost_responses = 1
    bmc.refuses_repeats = True
    bmc.lagging_reads = 1000
    result = ask("off", "n1", power_timeout="0")
    assert result.code == 1 and b"status 409" in result.stderr


@pytest.mark.parametrize(
    ("retry_after", "status"),
    [
        ("Sat, 01 Jan 2050 00:00:00 GMT", 0),
        ("Sat Jan  1 00:00:00 2050", 0),
        ("Sat, 01 Jan 2050 00:10:00 GMT", 1),
        ("Sat, 01 Jan 99999999999 00:00:00 GMT", 1),
        ("soon", 1),
    ],
)
def test_retry_after_as_a_date_is_read_by_the_clock_of_the_bmc(ask, bmc, retry_after, status):
    bmc.busy_reads = 1
    bmc.retry_after = retry_after
    bmc.date = "Sat, 01 Jan 2050 00:00:00 GMT"
    result = ask("status")
    assert (result.code, b"status 503" in result.stderr) == (status, bool(status))
