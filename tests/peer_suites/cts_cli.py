"""Pacemaker's cts-cli (3.0 or later, where it is Python). Its recorded output is the oracle.

The checkout's script walks through its own groups; only the running of a test is replaced. After
each test the CIB becomes the one that Pacemaker recorded, so one difference causes no second.
"""

import contextlib
import io
import os
import re
import shlex
import subprocess
import sys
import types
from collections import Counter
from pathlib import Path
from unittest import mock

from tests.peer_suites.calls import ENVIRONMENT, SYSTEM_PATH, run_process
from tests.peer_suites.differences import parse_xml
from tests.peer_suites.verdicts import Case, Verdict, judge

CHECKOUT = "pacemaker"
PROGRAMS = ()
RECORD = re.compile(
    r"^=#=#=#= Begin test: ([^\n]*) =#=#=#=\n(.*?)"
    r"(?:^=#=#=#= Current cib after: [^\n]*\n(.*?))?"
    r"^=#=#=#= End test: [^\n]*\((\d+)\) =#=#=#=$",
    re.MULTILINE | re.DOTALL,
)
READ_BY_SCRIPTS = re.compile(
    r"^(iso8601|crm_attribute|crm_failcount|crm_standby|cibadmin|crm_diff|crm_error|crmadmin)\b"
    r"|^crm_resource .*(-g |--get-p|-W\b|--locate|-l\b|--list-raw|-q\b|--query-xml)"
    r"|^crm_ticket .*(-G |-w\b|--raw|-q\b|-c\b)|^crm_shadow .*--(which|display)"
)
"""Calls whose text is compared. XML always is."""
LOG_LINE = re.compile(
    r"^(pcmk__|unpack_|apply_|invert_|crm_time|parse_date|warning:|error:|notice:)\S*\s"
    r"|^Set '|^Deleted "
)
READ_ONLY_GROUPS = ("dates", "error_codes", "crm_mon", "rules")
SHADOW = "CIB_shadow"
SHADOW_DIR = "CIB_shadow_dir"
FILE = "CIB_file"
USER = "CIB_user"


def load_script(checkout):
    """Return cts-cli as a module, without building Pacemaker."""
    sys.path.insert(0, f"{checkout}/python")
    for name in ("pacemaker.buildoptions", "pacemaker._cts.validate"):
        sys.modules[name] = mock.MagicMock()
    path = checkout / "cts/cts-cli.in"
    script = types.ModuleType("cts_cli_script")
    script.__file__ = str(path)
    exec(compile(path.read_text(), str(path), "exec"), vars(script))
    return script


def xml_in(text):
    match = re.search(r"^<[a-z].*>", text, re.MULTILINE | re.DOTALL)
    return match[0] if match and parse_xml(match[0]) is not None else None


class Commands:
    """Replaces `subprocess` in the script, and finds the CIB that its commands work on."""

    def __init__(self, pcsx):
        self._pcsx = pcsx
        self._shadows = {}

    def __getattr__(self, name):
        return getattr(subprocess, name)

    def answer(self, command, stdin=""):
        if isinstance(command, str):
            unquoted = re.sub(r"'[^']*'|\"[^\"$]*\"", "", command)
            needs_shell = re.search(r"[|&;$<>]|^\w+=", unquoted)
            command = ["/bin/sh", "-c", command] if needs_shell else shlex.split(command)
        run = run_process if command[0] == "/bin/sh" else self._pcsx.run
        # pcsx keeps shadows below HOME, and none may outlive its group.
        env = {**os.environ, "HOME": os.environ.get(SHADOW_DIR, "/run/home")}
        argv = [str(Path(self._pcsx.folder, command[0])), *command[1:]]
        return dict(zip(("status", "out", "err"), run(argv, env, "/run/tmp", stdin), strict=True))

    def run(self, command, **_):
        return subprocess.CompletedProcess(command, *self.answer(command).values())

    def cib_path(self):
        if not (name := os.environ.get(SHADOW)):
            return Path(os.environ.get(FILE, "/none"))
        key = name, os.environ.get(SHADOW_DIR)
        if not self._shadows.get(key):
            self._shadows[key] = self.answer("crm_shadow --file")["out"].strip()
        return Path(self._shadows[key])

    def cib(self):
        return self.cib_path().read_text() if self.cib_path().is_file() else ""


class GroupRun:
    """Runs the tests of one group of the script, and collects their cases."""

    def __init__(self, run, script, group):
        self.cases = []
        self._run = run
        self._script = script
        self._group = group
        self._commands = script.subprocess
        self._records = RECORD.findall(
            (run.checkout / f"cts/cli/regression.{group}.exp").read_text()
        )
        self._counts = Counter()

    def run_test(self, test):
        test._output = []
        record = next(record for record in self._records if record[0] == test.desc)
        self._records.remove(record)
        _, output, cib_after, status = record
        self._counts[test.desc] += 1
        count = self._counts[test.desc]
        name = f"{self._group}: {test.desc}" + (f" #{count}" if count > 1 else "")
        is_wanted = self._run.is_wanted(name)
        if test.cmd.startswith("pacemaker-"):
            self.cases += [Case(name, test.cmd, Verdict.NOT_APPLICABLE, ["a daemon"])] * is_wanted
            return True
        if is_wanted or self._has_side_effects(test, cib_after):
            before, ours = self._call(test, peer_fails=int(status) != 0)
            if is_wanted:
                files = {"cib": cib_after} if cib_after else {}
                peer = {"status": int(status), "err": output, "files": files}
                self.cases.append(self._judge(name, test.cmd, before, peer, ours))
        self._restore(cib_after)
        return True

    def _has_side_effects(self, test, cib_after):
        """Return whether later tests need more of *test* than its recorded CIB."""
        if test._setup or test._teardown or re.search("-x |--save", test.cmd):
            return True
        return not cib_after and self._group not in READ_ONLY_GROUPS

    def _call(self, test, *, peer_fails):
        """Run *test* with its setup and teardown; return the CIB before it, and the answer."""
        script = self._script
        commands = self._commands
        with script.environ(test._env):
            stdin = self._set_up(test)
            before = commands.cib()
            path = commands.cib_path()
            answer = commands.answer(test.cmd, stdin)
            answer["files"] = {"cib": commands.cib()}
            if peer_fails and not answer["status"] and before:
                path.write_text(before)
            script.run_cmd_list(test._teardown)
        return {"cib": before}, answer

    def _set_up(self, test):
        """Run the setup of *test*, and return its standard input."""
        script = self._script
        stdin = test._stdin
        if isinstance(test, script.AclTest):  # root edits a copy, which the user then sends
            stdin = Path("/run/tmp/draft")
            stdin.write_text(self._commands.cib())
            with script.environ({USER: "root", FILE: str(stdin), SHADOW: None}):
                script.run_cmd_list(test._setup)
        else:
            script.run_cmd_list(test._setup)
        if isinstance(stdin, script.StdinCmd):
            return self._commands.answer(stdin._cmd)["out"]
        return stdin.read_text() if isinstance(stdin, Path) else stdin or ""

    def _judge(self, name, command, before, peer, ours):
        text = "\n".join(self._script.sanitize_output(ours["out"].splitlines()))
        xml = xml_in(peer["err"])
        ours["out"] = (xml and xml_in(text)) or text
        printed = (line for line in peer["err"].splitlines() if not LOG_LINE.search(line))
        peer["out"] = xml or "\n".join(printed)
        is_read = bool(xml or READ_BY_SCRIPTS.search(command))
        result = judge(before, peer, ours, compares_output=is_read, compares_status=True)
        user = os.environ.get(USER)
        return Case(name, f"{USER}={user} {command}" if user else command, *result)

    def _restore(self, recorded):
        """Continue with the CIB that Pacemaker recorded, unless its record lacks a date."""
        path = self._commands.cib_path()
        is_usable = recorded and ' end=""' not in recorded
        if is_usable and path.is_file() and not path.is_relative_to(self._run.checkout):
            schema = re.search(r'validate-with="[^"]*"', path.read_text())
            path.write_text(recorded.replace("<cib ", f"<cib {schema[0] if schema else ''} ", 1))


def cases(run):
    script = load_script(run.checkout)
    script.subprocess = Commands(run.pcsx)
    script.shadow_path = lambda: str(script.subprocess.cib_path())
    env = ENVIRONMENT | {"PATH": f"{run.pcsx.folder}:{SYSTEM_PATH}"}
    for regression in (cls() for cls in script.regression_classes):
        group = GroupRun(run, script, regression.name)
        script.Test.run = script.AclTest.run = lambda test, *_, g=group, **__: g.run_test(test)
        with (
            mock.patch.dict(os.environ, env, clear=True),
            contextlib.redirect_stdout(io.StringIO()),
        ):
            for test in regression.tests:
                test.run(regression.name)
        yield from group.cases
