"""Helpers that `test_start_checks.py` shares with other tests."""

from pathlib import Path

from pcsx.agents.invoke import Host
from pcsx.daemon.io.start_checks import check_all
from pcsx.readiness.reports import collect_remarks
from pcsx.readiness.round_model import CheckCache
from pcsx.readiness.start_checks import StartCheck

AGENT = """#!/bin/sh
case $1 in
    meta-data) echo '<resource-agent name="a"><actions>%s</actions></resource-agent>' ;;
    validate-all) %s ;;
    *) touch "$0.started" ;;
esac
"""
VALIDATES = '<action name="validate-all"/>'


class Machine:
    def __init__(self, place: Path) -> None:
        self.place = place
        (place / "units").mkdir()
        extra = (("PCSX_UNIT_RUN_DIR", str(place / "units")),)
        self.host = Host("n1", ocf_root=str(place), path=f"{place}:/usr/bin:/bin", extra=extra)
        self.passed = CheckCache()
        self.config_key = b"k" * 32

    def program(self, name: str, text: str) -> None:
        file = self.place / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755)

    def agent(self, validation: str, actions: str = VALIDATES) -> None:
        self.program("resource.d/test/a", AGENT % (actions, validation))

    def report(self, agent=("ocf", "test", "a"), activity=None, **more) -> dict:
        check = StartCheck("web", agent, **more)
        ready_dir = str(self.place / "ready")
        report, self.passed = check_all(
            [check], self.host, ready_dir, self.passed, activity, config_key=self.config_key
        )
        assert not (self.place / "resource.d/test/a.started").exists()
        return report

    def results(self, *agent, **more) -> dict[str, str]:
        return {
            each.kind: each.why for each in collect_remarks({"n1": self.report(*agent, **more)})
        }
