"""Run pcs's tests of its command line, only to record their calls and the installed pcs's answers.

This runs on the Python of that pcs, with -O. The tests' assertions are disabled, so that each test
makes all its calls. Arguments: the checkout, the installed pcs, the index to write, the half.
"""

import contextlib
import importlib
import json
import os
import sys
import types
import unittest
from pathlib import Path

from tests.peer_suites.calls import ForkServer, Programs, cache_key, cached, half_of

MACHINE_READABLE = {"cib", "xml", "json", "cmd", "--output-format=json", "--output-format=cmd"}
"""Arguments of the calls whose output a test or a script uses."""
FILES_MAX = 200_000
"""With larger files, pcs needs seconds for each call."""


def disable_assertions():
    for name in dir(unittest.TestCase):
        if (name.startswith("assert") and "Raises" not in name) or name == "fail":
            setattr(unittest.TestCase, name, lambda *args, **kwargs: None)
    module = importlib.import_module("pcs_test.tools.assertions")
    classes = [value for value in vars(module).values() if isinstance(value, type)]
    for owner in [module, *(cls for cls in classes if cls.__module__ == module.__name__)]:
        for name, value in list(vars(owner).items()):
            if isinstance(value, types.FunctionType) and (name == "ac" or name[:6] == "assert"):
                setattr(owner, name, without_assertions(value))


def without_assertions(function):
    def call(*args, **kwargs):
        with contextlib.suppress(AssertionError):
            return function(*args, **kwargs)
        return None

    return call


def flatten(suite):
    for test in suite:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


class Recorder:
    """Replaces the function by which the tests run pcs."""

    def __init__(self, checkout, program, cache):
        self.keys = []
        self._checkout = checkout
        self._cache = cache
        self._pcs = Programs(os.path.dirname(program), ForkServer(program, "pcs"))
        self._displays = set()
        """Arguments that printed prose and changed nothing. They are not run again."""

    def _with_neutral_names(self, words):
        """Return the arguments with the tests' paths replaced, and the new name of each path."""
        argv = ["pcs"]
        names = {}
        for word in words[1:]:
            option, equals, path = word.rpartition("=")
            is_file = path.startswith(self._checkout) and not os.path.isdir(path)
            name = names.setdefault(Path(path), f"file{len(names)}") if is_file else path
            argv.append(f"{option}{equals}{name}")
        return argv, names

    def run(self, words, env_extend=None):
        argv, names = self._with_neutral_names(words)
        files = {names[path]: path.read_text(errors="replace") for path in names if path.exists()}
        if sum(map(len, files.values())) > FILES_MAX:
            raise unittest.SkipTest("the files are too large")
        if tuple(argv) in self._displays:
            return "", "", 0
        self.keys.append(key := cache_key(argv, files))
        call = {"argv": argv, "files": files}
        record = cached(self._cache, key, lambda: call | {"peer": self._pcs.call(argv, files)})
        answer = record["peer"]
        for path, name in names.items():
            if answer["files"].get(name) not in (None, files.get(name)):
                path.write_text(answer["files"][name])
        only_prints = answer["out"] and not answer["status"] and answer["files"] == files
        if only_prints and MACHINE_READABLE.isdisjoint(argv):
            self._displays.add(tuple(argv))
        return answer["out"], answer["err"], answer["status"]


def main(checkout, program, index, half):
    importlib.import_module("pcs")  # the installed one, before the checkout is in the path
    sys.path.append(checkout)
    settings = sys.modules["pcs_test.settings"] = types.ModuleType("pcs_test.settings")
    settings.pacemaker_version_rng = "/usr/share/pacemaker/versions.rng"
    importlib.import_module("pcs_test").settings = settings
    disable_assertions()
    recorder = Recorder(checkout, program, Path(index).parent)
    importlib.import_module("pcs_test.tools.pcs_runner")._run = recorder.run
    suite = unittest.TestLoader().discover(f"{checkout}/pcs_test/tier1", top_level_dir=checkout)
    lines = []
    for test in sorted(flatten(suite), key=lambda test: test.id()):
        name = test.id().removeprefix("pcs_test.tier1.")
        if half_of(name) == half:
            recorder.keys.clear()
            unittest.TestSuite([test]).run(unittest.TestResult())
            lines.append(json.dumps({"name": name, "calls": recorder.keys}) + "\n")
    Path(index).write_text("".join(lines))


if __name__ == "__main__":
    main(*sys.argv[1:])
