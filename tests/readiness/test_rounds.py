"""A round of checks reuses a result only while the dependencies that it rested on are the same."""

from pcsx.readiness.reports import UNCHECKED
from pcsx.readiness.round_model import Activity, CheckCache, CheckRemark
from pcsx.readiness.rounds import run_round
from pcsx.readiness.start_checks import StartCheck
from tests.sim.reporting.reached_services_support import Machine


def test_a_file_system_is_examined_again_once_its_mirror_has_started():
    check = StartCheck("fs", ("ocf", "heartbeat", "Filesystem"), storage=("drbd",))
    cache = CheckCache()
    examined = []

    class Standby(Machine):
        def examine(self):
            examined.append(running)
            missing = () if "drbd" in running else (CheckRemark(UNCHECKED, "it depends on drbd"),)
            return super().examine()._replace(results=missing)

    unverified = []
    for running in map(frozenset, ((), (), ["drbd"], ["drbd", "other"], ())):
        activity = Activity(running, running=running)
        report, cache = run_round(
            [check], lambda _: Standby((), ""), lambda _: "", cache, activity, False
        )
        unverified.append("fs" in report[UNCHECKED])
    assert unverified == [True, True, False, False, True] and len(examined) == 3
