"""Run the quick tests of one module against its mutants, without changing a file.

A process starts pytest, and imports everything that does not depend on the module. It then forks a
child for each mutant, which imports the mutated source and runs the tests until one fails.
"""

import gc
import importlib
import os
import pickle
import resource
import signal
import sys
import tempfile
import time
import traceback
import warnings
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import spec_from_file_location
from types import ModuleType
from typing import Final, NamedTuple

import pytest
from hypothesis import Phase, settings

from tests.mutants.targets import ROOT

QUICK: Final = "not live and not slow and not gate"
MEMORY_MAX_BYTES: Final = 1 << 30
"""A mutant that shifts or raises to a power can ask for any amount of memory."""
LOOP_FACTOR: Final = 5
LOOP_MARGIN_S: Final = 2
"""A mutant is in an endless loop once it has used `LOOP_FACTOR` times the CPU time of the original,
plus this margin. Elapsed time does not count, or a busy machine would kill sound mutants."""


class BaselineError(Exception):
    """The tests do not pass without a mutation, so a failure would say nothing about a mutant."""


class _Run(NamedTuple):
    """One run of the tests."""

    failure: str
    """The first test or file that failed; empty if all passed."""
    cpu_s_by_test: dict[str, float]
    cpu_s: float
    imported: list[str]


def find_kills(path: str, test_files: Sequence[str], sources: Sequence[str]) -> list[bool]:
    """Return, for each of the mutated *sources* of *path*, whether one of the tests notices it."""
    outcome = _call_in_child(partial(_run_pytest, _Trials(path, test_files, sources)))
    if not isinstance(outcome, list):
        raise BaselineError(f"The tests of {path} fail without a mutation: {outcome}")
    return outcome


def _call_in_child[Result](function: Callable[[], Result]) -> Result | None:
    """Return the result of *function*, called in a child process; None if that was killed."""
    reader, writer = os.pipe()
    if (pid := os.fork()) == 0:
        try:
            with open(writer, "wb") as pipe:
                pickle.dump(function(), pipe)
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(writer)
    with open(reader, "rb") as pipe:
        data = pipe.read()
    os.waitpid(pid, 0)
    return pickle.loads(data) if data else None


def _run_pytest(trials: _Trials) -> list[bool] | str:
    os.chdir(ROOT)
    warnings.simplefilter("ignore", SyntaxWarning)  # such as for `is` with a literal
    sys.dont_write_bytecode = False  # otherwise each child would compile the tests again
    with tempfile.TemporaryDirectory() as directory, open(os.devnull, "w") as sys.stdout:
        options = ["--assert=plain", "--tb=no", "--capture=no", f"--basetemp={directory}/tests"]
        options += ["-p", "no:cacheprovider", "-p", "no:warnings", "-p", "no:hypothesispytest"]
        pytest.main([*options, "-m", QUICK, *trials.test_files], plugins=[trials])
    return trials.outcome


class _ImportRefused(BaseException):
    """The module that will be mutated was imported too early. Product code does not catch this."""


class _SourceImporter(MetaPathFinder, Loader):
    """Imports the module at *path* from `source`, and refuses to while that is None."""

    def __init__(self, path: str) -> None:
        self.name = _module_name(path)
        self.source: str | None = None
        self._file = ROOT / path

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        return spec_from_file_location(name, self._file, loader=self) if name == self.name else None

    def exec_module(self, module: ModuleType) -> None:
        if self.source is None:
            raise _ImportRefused
        exec(compile(self.source, self._file, "exec", dont_inherit=True), vars(module))


class _Trials:
    """A pytest plugin that takes over the session, and runs the tests once for each source."""

    def __init__(self, path: str, test_files: Sequence[str], sources: Sequence[str]) -> None:
        self.test_files = test_files
        self.outcome: list[bool] | str = "pytest did not start"
        """Whether each mutant was killed, or why the original has failed."""
        self._original = (ROOT / path).read_text()
        self._sources = sources
        self._importer = _SourceImporter(path)
        self._has_failed = False

    def pytest_collection(self, session: pytest.Session) -> bool:
        assert self._importer.name not in sys.modules, "a conftest.py has imported the module"
        sys.meta_path.insert(0, self._importer)
        # The first counterexample is enough, so none is shrunk.
        phases = (Phase.explicit, Phase.generate)
        settings.register_profile("mutants", settings.default, phases=phases)
        settings.load_profile("mutants")
        self.outcome = self._try_all(session)
        return True

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._has_failed |= report.failed

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self._has_failed |= report.failed

    def _try_all(self, session: pytest.Session) -> list[bool] | str:
        def run(source: str, baseline: _Run | None) -> _Run | None:
            return _call_in_child(partial(self._run_tests, session, source, baseline))

        baseline = run(self._original, None)
        if baseline is None or baseline.failure:
            return baseline.failure if baseline else "the process was killed"
        _import_independent_modules(baseline.imported)
        # If the order of the tests or a limit made them fail, every mutant would count as killed.
        control = run(self._original, baseline)
        if control is None or control.failure:
            return control.failure if control else "the process has reached a limit"
        runs = (run(source, baseline) for source in self._sources)
        return [result is None or bool(result.failure) for result in runs]

    def _run_tests(self, session: pytest.Session, source: str, baseline: _Run | None) -> _Run:
        """Run the tests on *source*, in each file the one that was cheapest in *baseline* first."""
        self._importer.source = source
        known_cpu_s = baseline.cpu_s_by_test if baseline else {}
        if baseline:
            resource.setrlimit(resource.RLIMIT_AS, (MEMORY_MAX_BYTES, MEMORY_MAX_BYTES))
            # SIGPROF has no handler, so it also ends a loop inside the interpreter.
            signal.setitimer(signal.ITIMER_PROF, LOOP_FACTOR * baseline.cpu_s + LOOP_MARGIN_S)
        cpu_s_by_test: dict[str, float] = {}
        for file in self.test_files:
            items = session.perform_collect([file])
            if self._has_failed:
                return _Run(file, {}, 0, [])
            for item in sorted(items, key=lambda item: known_cpu_s.get(item.nodeid, 0)):
                start_s = time.process_time()
                item.ihook.pytest_runtest_protocol(item=item, nextitem=None)
                if self._has_failed:
                    return _Run(item.nodeid, {}, 0, [])
                cpu_s_by_test[item.nodeid] = time.process_time() - start_s
        return _Run("", cpu_s_by_test, time.process_time(), [*sys.modules])


def _import_independent_modules(names: Iterable[str]) -> None:
    """Import those of *names* that do not need the mutated module, so that no child has to."""
    for name in names:
        if name not in sys.modules:
            with suppress(_ImportRefused, ImportError):
                importlib.import_module(name)
    gc.freeze()


def _module_name(path: str) -> str:
    return path.removesuffix(".py").replace("/", ".")
