"""Run the test suites of Pacemaker, pcs and crmsh against pcsx; print scores and differences.

The exit status is 1 if a call is silently wrong or crashes, unless `harmless.py` explains it.
"""

import argparse
import json
import os
import re
import sys
from collections import Counter
from pathlib import Path

from tests.outside import PEER_CHECKOUTS
from tests.peer_suites import crmsh_testcases, cts_cli, pcs_tier1
from tests.peer_suites.calls import SuiteRun, half_of, pcsx_programs
from tests.peer_suites.harmless import harmless_reason
from tests.peer_suites.sandbox import enter_sandbox
from tests.peer_suites.verdicts import Verdict

SUITES = {"cts-cli": cts_cli, "pcs": pcs_tier1, "crmsh": crmsh_testcases}


def parse_options():
    parser = argparse.ArgumentParser(prog="python -m tests.peer_suites", description=__doc__)
    add = parser.add_argument
    add("suites", nargs="*", metavar="SUITE", help=f"{', '.join(SUITES)}; by default all")
    add("--half", choices=["a", "b"], default="a", help="b is held out for measurements")
    add("--only", default="", metavar="PATTERN", help="only the cases whose name matches")
    add("--warm", action="store_true", help="fork a loaded pcsx for each call: 3 times faster")
    add("--pcsx", default=str(Path(sys.executable).with_name("pcsx")), help="the program to test")
    add("--cache", type=Path, default=Path.home() / ".cache/pcsx-suites", help="peers' answers")
    add("--score-only", action="store_true", help="print no case")
    add("--json", metavar="FILE", help="write each case to FILE, one a line")
    options = parser.parse_args()
    if unknown := set(options.suites) - SUITES.keys():
        parser.error(f"unknown suite {', '.join(unknown)}")
    return options


def missing_input(suite):
    """Return why *suite* cannot run here, or an empty string."""
    if not (PEER_CHECKOUTS / suite.CHECKOUT).is_dir():
        return f"needs a checkout of {suite.CHECKOUT}: see PCSX_TEST_DATA in CONTRIBUTING.md"
    if missing := [program for program in suite.PROGRAMS if not Path(program).exists()]:
        return f"needs {', '.join(missing)}"
    return "" if os.geteuid() == 0 else "needs root"


def report(line):
    """Print *line*, and add it to the summary of `.ci/run`."""
    print(line, flush=True)
    if summary := os.environ.get("PCSX_TEST_SUMMARY"):
        with open(summary, "a") as file:
            print(line, file=file)


def run_suite(name, run, *, is_quiet, records):
    """Run one suite and print its score; return whether it passed."""
    score = Counter()
    failures = 0
    for case in SUITES[name].cases(run):
        score[case.verdict] += 1
        print(json.dumps({"suite": name, **case._asdict()}), file=records, flush=True)
        reason = harmless_reason(name, case)
        failures += case.verdict in (Verdict.WRONG, Verdict.CRASHED) and not reason
        if case.verdict not in (Verdict.SAME, Verdict.NOT_APPLICABLE) and not is_quiet:
            details = [f"harmless: {reason}"] if reason else case.evidence[:6]
            lines = (f"{case.verdict.upper()}  {case.name}", case.call, *details)
            print(*(line[:300] for line in lines), sep="\n    ", flush=True)
    counts = ", ".join(f"{verdict} {score[verdict]}" for verdict in Verdict)
    report(f"{name}, half {run.half}: total {score.total()}, {counts}; unexplained {failures}")
    return score[Verdict.SAME] > 0 and not failures


def main():
    options = parse_options()
    reasons = {name: missing_input(SUITES[name]) for name in options.suites or SUITES}
    checkouts = {
        name: (PEER_CHECKOUTS / SUITES[name].CHECKOUT).resolve()
        for name, reason in reasons.items()
        if not reason
    }
    cache = enter_sandbox(options.cache, checkouts.values()) if checkouts else None
    for name, reason in reasons.items():
        if reason:
            report(f"skipped: the suite {name}: {reason}")
    if cache is None:
        return 0

    def is_wanted(name):
        return half_of(name) == options.half and re.search(options.only, name) is not None

    pcsx = pcsx_programs(os.path.abspath(options.pcsx), warm=options.warm)
    with open(options.json or os.devnull, "w") as records:
        passed = [
            run_suite(
                name,
                SuiteRun(checkout, cache, pcsx, options.half, is_wanted),
                is_quiet=options.score_only,
                records=records,
            )
            for name, checkout in checkouts.items()
        ]
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
