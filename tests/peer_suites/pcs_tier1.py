"""pcs's tests of its command line (pcs_test/tier1). The installed pcs is the oracle.

Each call is a case: pcsx gets the same arguments and files as pcs.
"""

import json
import shlex
import subprocess

from tests.peer_suites.calls import ENVIRONMENT, HERE, interpreter_of
from tests.peer_suites.verdicts import Case, Verdict, judge

CHECKOUT = "pcs"
PCS = "/usr/sbin/pcs"
PROGRAMS = (PCS, "/usr/sbin/cibadmin")


def is_read_by_scripts(line):
    markers = ("json", " status xml", " query ")
    return line.endswith(" cluster cib") or any(marker in line for marker in markers)


def recorded_tests(run, cache):
    """Return the tests of the chosen half with the keys of their calls; record them once."""
    index = cache / f"tests-{run.half}"
    if not index.exists():
        recorder = [interpreter_of(PCS), "-O", "-B", "-m", "tests.peer_suites.pcs_recorder"]
        words = [*recorder, run.checkout, PCS, index, run.half]
        subprocess.run(words, env=ENVIRONMENT, cwd=HERE.parents[1], check=True)
    return [json.loads(line) for line in index.read_text().splitlines()]


def cases(run):
    version = subprocess.check_output([PCS, "--version"], text=True).strip()
    cache = run.cache / f"pcs-{version}"
    cache.mkdir(exist_ok=True)
    seen = set()  # the same call on the same files belongs to the first test that has it
    for test in recorded_tests(run, cache):
        for number, key in enumerate(test["calls"], 1):
            if key not in seen and run.is_wanted(test["name"]):
                call = json.loads((cache / f"{key}.json").read_text())
                yield replay(run, f"{test['name']}#{number}", call)
            seen.add(key)


def replay(run, name, call):
    argv = call["argv"]
    files = call["files"]
    peer = call["peer"]
    line = shlex.join(argv)
    if "uuid" in argv and "--force" in argv:
        return Case(name, line, Verdict.NOT_APPLICABLE, ["the result is random"])
    peer["files"] = {path: text for path, text in peer["files"].items() if path.startswith("file")}
    ours = run.pcsx.call(argv, files)
    return Case(name, line, *judge(files, peer, ours, compares_output=is_read_by_scripts(line)))
