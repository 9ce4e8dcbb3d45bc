"""crmsh's test/testcases. The installed crmsh is the oracle.

A session is cut into its commands, and each is a case: `crm -F -f -` reads it on a CIB file. pcsx
starts from the file that crmsh left, so one difference causes no second. The configuration at the
end of each file is one more case: pcsx loads crmsh's text of it into an empty CIB.
"""

import itertools
import os
import re
import subprocess

from tests.peer_suites.calls import ForkServer, Programs, cache_key, cached
from tests.peer_suites.verdicts import Case, Verdict, judge

CHECKOUT = "crmsh"
CRM, CIBADMIN = PROGRAMS = ("/usr/sbin/crm", "/usr/sbin/cibadmin")
ENVIRONMENT = {"CIB_file": "@DIR@/cib", "CIB_shadow_dir": "@DIR@"}
LEVELS = {"configure", "options", "cib", "ra", "history", "script", "resource", "node"}
NOT_COMMANDS = {"commit", "_test", "_regtest", "quit", "bye"}
NOT_APPLICABLE = {
    "options": "settings of crmsh",
    "history": "reads Pacemaker's logs",
    "script": "crmsh's cluster scripts",
}
READ_BY_SCRIPTS = re.compile(r"^(show xml|get)|^\w+ \S+ show ")


def commands_in(text):
    """Yield the level and the text of each command in a file of test cases."""
    level = session = None
    for line in map(str.strip, re.sub(r"\\\n\s*", " ", text).splitlines()):
        word = line.split(" ")[0]
        if word == "%stop":
            return
        if not line or word[0] in "#%" or word in NOT_COMMANDS:
            continue
        if line == ".":
            level = session = None
        elif not session and word in ("show", "showxml", "session", "filesession"):
            session = word
            level = "configure" if word.startswith("show") else None
            if level:
                yield from ((level, "erase"), (level, "erase nodes"))
        elif session and line in ("up", "end", "cd"):
            level = None
        elif session and not level and line in LEVELS:
            level = line
        elif level:
            yield level, line
        else:
            yield line.removeprefix("-F ").partition(" ")[::2]


class Oracle:
    """The installed crmsh, with a cache of its answers."""

    def __init__(self, cache):
        self._crm = Programs(os.path.dirname(CRM), ForkServer(CRM, "crm"))
        version = self._crm.call(["crm", "--version"], {})["out"].split()[-1]
        self._cache = cache / f"crmsh-{version}"
        self._cache.mkdir(exist_ok=True)

    def _call(self, script, files, **env):
        call = (["crm", "-R", "-F", "-D", "plain"], files, ENVIRONMENT | env, script)
        return cached(self._cache, cache_key(call), lambda: self._crm.call(*call))

    def run_script(self, script, files):
        answer = self._call(script, files)
        return answer | {"out": re.sub(r"(?m)^(\.(INP|EXT)|INFO|WARNING).*\n", "", answer["out"])}

    def configure(self, lines, files):
        """Yield an answer for each of *lines*. One crmsh runs all, and saves after each."""
        script = "".join(f"{line}\nsave xml step{step}\n" for step, line in enumerate(lines))
        header = "options check-frequency on-verify\nconfigure\n"
        answer = self._call(header + script, files, ONE_STREAM="1")
        outputs = answer["out"].split("\n.INP: ")
        saved = answer["files"]
        others = {name: text for name, text in saved.items() if not name.startswith("step")}
        for step in range(len(lines)):
            printed = "".join(outputs[2 * step + 2 :][:1]).splitlines()[1:]
            errors = [line for line in printed if line[:5] == "ERROR" and "(unpack_" not in line]
            out = [line for line in printed if not line.startswith((".EXT", "WARNING", "INFO"))]
            files = others | {"cib": saved.get(f"step{step}", files["cib"])}
            status = int(bool(errors)) if f"step{step}" in saved else -1
            yield {
                "status": status,
                "out": "\n".join(out),
                "err": "\n".join(errors),
                "files": files,
            }


def replay(run, name, script, files, peer, *, compares_output=False):
    ours = run.pcsx.call(["crm", "-F", "-f", "-"], files, ENVIRONMENT, script)
    peer = peer | {"files": {"cib": peer["files"]["cib"]}}
    result = judge({"cib": files["cib"]}, peer, ours, compares_output=compares_output)
    return Case(name, "crm: " + script.replace("\n", "; "), *result)


def cases_of_file(run, oracle, group, files):
    """Yield the cases of the file *group*, starting from *files*; return the files at its end."""
    commands = commands_in((run.checkout / "test/testcases" / group).read_text())
    names = (f"{group}#{number}" for number in itertools.count(1))
    for level, batch in itertools.groupby(commands, key=lambda command: command[0]):
        lines = [line for _, line in batch]
        answers = oracle.configure(lines, files) if level == "configure" else None
        for line, name in zip(lines, names, strict=False):
            if level in NOT_APPLICABLE:
                if run.is_wanted(name):
                    reason = [NOT_APPLICABLE[level]]
                    yield Case(name, f"{level} {line}", Verdict.NOT_APPLICABLE, reason)
                continue
            script = f"configure\n{line}\ncommit\n" if answers else f"{level} {line}\n"
            peer = next(answers) if answers else oracle.run_script(script, files)
            if run.is_wanted(name):
                is_read = level != "ra" and READ_BY_SCRIPTS.search(line) is not None
                yield replay(run, name, script, files, peer, compares_output=is_read)
            files = peer["files"]
    return files


def cases(run):
    oracle = Oracle(run.cache)
    empty = {"cib": subprocess.check_output([CIBADMIN, "--empty"], text=True)}
    interface = (run.checkout / "test/crm-interface").read_text()
    sample = re.search(r"crm_mksample\(\).*?<<EOF\n(.*?)\nEOF", interface, re.DOTALL)[1]
    start = oracle.run_script(sample + "\n", empty)["files"]
    for group in (run.checkout / "test/testcases/basicset").read_text().split():
        files = yield from cases_of_file(run, oracle, group, start)
        if files != start and run.is_wanted(name := f"{group}#load"):
            shown = empty | {"shown": next(oracle.configure(["show"], files))["out"] + "\n"}
            peer = next(oracle.configure(["load replace shown"], shown))
            yield replay(run, name, "configure load replace shown\n", shown, peer)
