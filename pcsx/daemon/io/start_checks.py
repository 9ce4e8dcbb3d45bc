"""Finds out whether this machine could start resources, and starts none of them.

This runs in a process of its own. A result is a fault only if it is certain: whatever may come with
another resource, such as a file system or an address, is called not checkable.
"""

from __future__ import annotations

import hashlib
import os
import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cache
from itertools import pairwise
from typing import Any, Final

from pcsx.agents import (
    AgentDescription,
    AgentName,
    Call,
    Exit,
    Host,
    Invocation,
    Outcome,
    invocation_of,
    metadata_invocation,
    outcome_of,
    parse_metadata,
)
from pcsx.agents.invoke import hidden_values
from pcsx.agents.outcome import INSTALLED, last_words
from pcsx.checksums import checksum_of
from pcsx.daemon.io.children import with_secrets
from pcsx.errors import Refused
from pcsx.pe.reserve.readiness import FAULTS, INVALID, KINDS, RISKS, UNCHECKED
from pcsx.pe.reserve.start_checks import Passed, StartCheck
from pcsx.plain_text import one_line
from pcsx.redact import without_values
from pcsx.tools.local.run_here import run_here

TIMEOUT_MS: Final = 20_000
RESULTS_MAX: Final = 200
"""Most resources in each part of a report, which must fit into a node's status."""
_TEXT_MAX: Final = 240
_FILE_BYTES: Final = 1 << 20
"""Only this many bytes of a file are compared."""
_UNIMPLEMENTED: Final = 3

_PATH: Final = re.compile(r"(?<![\w./-])/[\w.@+-]+(?:/[\w.@+-]+)*")
_NAMES_PROGRAM: Final = re.compile(r"bin|exec|prog|script|daemon|httpd|cmd|command")
_NAMES_CONTENT: Final = re.compile(r"conf|cfg|cnf|cert|xml|yaml")
_NAMES_STATE: Final = re.compile(r"pid|log|state|lock|sock|tmp|dir$")
"""Parameters for files that a service makes when it runs."""
_LOG_PREFIX: Final = re.compile(r"^.*?\b(?:ERROR|WARNING): *|^\d[\d/]+ [\d:]+ (?=\[)|\d+#\d+: ")
"""Times and process ids, which would make the same fault differ between nodes and rounds."""
_UNIT_PROPERTIES: Final = "LoadState,UnitFileState,ExecStart"

_Result = tuple[str, str]
"""One of `KINDS`, and the reason."""


def check_all(
    checks: Sequence[StartCheck], host: Host, ready_dir: str, passed: Passed
) -> tuple[dict[str, Any], Passed]:
    """Return this node's report (`pe.reserve.readiness`), and the checks that have *passed* now.

    The programs of checks that have passed lately are not run again.
    """
    parts: dict[str, dict[str, Any]] = {kind: {} for kind in (*KINDS, "files")}
    sound, ever, validated = set(), set(), []
    for check in checks:
        checker, name = _Checker(check, host, ready_dir), checksum_of([repr(check).encode()])
        results = [] if name in passed.lately else [*checker.results()]
        if not results:
            sound.add(name)
        if not results or name in passed.ever:
            ever.add(name)
            validated.append(check.resource)
        for kind, text in reversed(results):
            parts[kind][check.resource] = checker.shown(text)
        if files := dict(checker.files()):
            parts["files"][check.resource] = files
    report = {kind: dict(sorted(part.items())[:RESULTS_MAX]) for kind, part in parts.items()}
    return report | {"validated": validated}, Passed(frozenset(sound), frozenset(ever))


@cache
def _metadata(agent: tuple[str, str, str], host: Host) -> AgentDescription | None:
    made = metadata_invocation(AgentName(*agent), host)
    try:
        return None if isinstance(made, Outcome) else parse_metadata(run_here(made).stdout)
    except Refused:
        return None


class _Checker:
    """Checks one resource."""

    def __init__(self, check: StartCheck, host: Host, ready_dir: str) -> None:
        self._check, self._host = check, host
        self._own_check = os.path.join(ready_dir, check.resource)
        self._described: AgentDescription | None = None

    def results(self) -> Iterator[_Result]:
        """Yield all results but the good ones."""
        check = self._check
        name = AgentName(*check.agent)
        if name.standard == "ocf":
            self._described = _metadata(check.agent, self._host)
        meta = (*check.meta, ("OCF_CHECK_LEVEL", "10"))
        call = Call(check.agent, "validate-all", check.resource, check.params, meta, 0, TIMEOUT_MS)
        made = invocation_of(call, self._host, self._described)
        if isinstance(made, Outcome):
            yield FAULTS, made.reason
            return
        made, missing = with_secrets(made)
        if missing:
            yield FAULTS, f"the secret in {missing} cannot be read"
            return
        if made.unit is not None:
            if "unit" not in check.skipped and not os.access(made.unit.script, os.X_OK):
                yield from self._unit(made.unit.unit, made)
        elif not os.access(made.argv[0], os.X_OK):
            yield FAULTS, f"its agent {name} is not installed"
        elif name.standard == "ocf" and "agent" not in check.skipped:
            yield from self._validation(made)
        if os.path.lexists(self._own_check):
            yield from self._program(replace(made, argv=(self._own_check,)), is_own=True)

    def shown(self, text: str) -> str:
        """Return *text* as one short line without secrets."""
        hidden = hidden_values(dict(self._check.params), self._host, self._described)
        bare = without_values(text.encode(errors="replace"), hidden).decode(errors="replace")
        return one_line(bare)[:_TEXT_MAX].removesuffix(".")

    def files(self) -> Iterator[tuple[str, str]]:
        """Yield the checksum of each configuration file and program that a parameter names.

        Programs differ during upgrades, and a clone's files by node, so they only have to exist.
        """
        check = self._check
        for name, path in check.params if "files" not in check.skipped else ():
            is_content = bool(_NAMES_CONTENT.search(name.lower()))
            is_named = is_content or _NAMES_PROGRAM.search(name.lower())
            if not is_named or _NAMES_STATE.search(name.lower()) or not _PATH.fullmatch(path):
                continue
            if self._moves(path) or (check.providers and not os.path.exists(path)):
                continue
            yield f"{name}={path}", _checksum(path, is_content=is_content and not check.is_clone)

    def _validation(self, made: Invocation) -> Iterator[_Result]:
        if self._check.agent == ("ocf", "heartbeat", "nginx"):
            # Its validation rejects the status URL that it makes itself, before it asks nginx.
            params = dict(self._check.params)
            program = params["httpd"] if os.access(params.get("httpd", ""), os.X_OK) else "nginx"
            config = ("-c", params["configfile"]) if params.get("configfile") else ()
            yield from self._nginx(made, [program, *params.get("options", "").split(), *config])
        elif self._described is None:
            yield UNCHECKED, "its agent returns no metadata"
        elif self._described.has_action("validate-all"):
            exit = run_here(made)
            for kind, why in (
                self._judged(exit, "validate-all") if exit.code != _UNIMPLEMENTED else ()
            ):
                yield INVALID if kind == FAULTS and exit.code != INSTALLED else kind, why

    def _unit(self, unit: str, made: Invocation) -> Iterator[_Result]:
        if not os.path.isdir(dict(made.env).get("PCSX_UNIT_RUN_DIR", "/run/systemd/system")):
            yield FAULTS, f"systemd does not run, so there is no unit {unit}"
            return
        argv = ("systemctl", "show", f"--property={_UNIT_PROPERTIES}", "--", unit)
        lines = run_here(replace(made, argv=argv)).stdout.decode(errors="replace").splitlines()
        found = dict(line.partition("=")[::2] for line in lines)
        state = found.get("LoadState", "")
        if state != "loaded":
            if not state:
                yield UNCHECKED, "systemd does not answer"
            else:
                yield FAULTS, f"the unit {unit} is {state.replace('not-found', 'not installed')}"
            return
        if found.get("UnitFileState") == "enabled" and not self._check.is_clone:
            text = f"systemd also starts {unit} at boot, so it may run twice"
            yield RISKS, f"{text}. Run there: systemctl disable {unit}"
        command = re.search(r"argv\[\]=(.*?) ; ignore_errors", found.get("ExecStart", ""))
        words = command[1].split() if command else [""]
        if os.path.basename(words[0]) == "true":
            text = f"{unit} has no process of its own, so a failure is not noticed"
            yield RISKS, f"{text}. Use the unit that runs the service"
        elif os.path.basename(words[0]) == "nginx" and not any("$" in word for word in words):
            yield from self._nginx(made, words)

    def _nginx(self, made: Invocation, words: list[str]) -> Iterator[_Result]:
        """Have nginx test the configuration with which the command *words* starts it."""
        places = [word for pair in pairwise(words) if pair[0] in ("-c", "-p") for word in pair]
        yield from self._program(replace(made, argv=(words[0], "-t", "-q", *places)))

    def _program(self, made: Invocation, *, is_own: bool = False) -> Iterator[_Result]:
        yield from self._judged(run_here(made), shlex.join(made.argv), is_own=is_own)

    def _judged(self, exit: Exit, what: str, *, is_own: bool = False) -> Iterator[_Result]:
        """Yield the result of the program *what*. *is_own*: the administrator wrote it."""
        if exit.code == 0:
            return
        if exit.errno is not None:
            yield FAULTS, f"{what} cannot be run: {os.strerror(exit.errno)}"
        elif exit.code is None:
            yield UNCHECKED, f"{what} did not end within {TIMEOUT_MS // 1000} s"
        elif excuse := self._excuse((exit.stderr + exit.stdout).decode(errors="replace"), is_own):
            yield UNCHECKED, excuse
        else:
            yield FAULTS, _reason(exit) or f"{what} ends with status {exit.code}"

    def _excuse(self, output: str, is_own: bool) -> str:
        """Return what a failed program with *output* may have missed because it moves, or ""."""
        check = self._check
        named = " ".join((output, *(value for _, value in check.params)))
        for address in check.addresses:
            if re.search(rf"(?<![\w.]){re.escape(address)}(?!\w)", named, re.IGNORECASE):
                return f"the address {address} moves with it"
        paths = [path.rstrip(".") for path in _PATH.findall(output)]
        given = [path for _, value in check.params for path in _PATH.findall(value)]
        if path := next(filter(self._moves, paths or given), ""):
            return f"{path} is on a file system that moves with it"
        if is_own:
            return ""
        for path in paths:
            if path.startswith(("/run/", "/var/run/")) and not os.path.exists(path):
                return f"{path} may be made at its start"
        is_local = paths and all(os.path.exists(p) and not p.startswith("/dev/") for p in paths)
        if check.providers and not is_local:
            return f"it needs {check.providers[0]}, which starts before it"
        return "it needs a file system that moves with it" if check.mounts and not paths else ""

    def _moves(self, path: str) -> bool:
        """Return whether *path* is, or links to, a place on a file system that moves."""
        mounts = {
            form(m) for m in self._check.mounts for form in (os.path.normpath, os.path.realpath)
        }
        places = (os.path.normpath(path), os.path.realpath(path))
        return any(f"{place}/".startswith(f"{mount}/") for place in places for mount in mounts)


def _reason(exit: Exit) -> str:
    """Return the first error that a program has logged, or else its own reason or last line."""
    lines = exit.stderr.decode(errors="replace").splitlines()
    logged = next((line for line in lines if "[emerg]" in line), "")
    reason = logged or outcome_of("ocf", "validate-all", exit).reason or last_words(exit)
    return _LOG_PREFIX.sub("", reason).strip()


def _checksum(path: str, *, is_content: bool) -> str:
    """Return a checksum of *path*, of its content if *is_content*; empty if it does not exist."""
    if not os.path.exists(path):
        return ""
    if not (is_content and os.path.isfile(path) and os.access(path, os.R_OK)):
        return "exists"
    with open(path, "rb") as file:
        return hashlib.sha256(file.read(_FILE_BYTES)).hexdigest()[:8]
