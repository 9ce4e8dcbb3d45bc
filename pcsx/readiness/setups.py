"""Describe how a service is set up on one machine, for `drift` and `comparison`."""

import os
import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final

from pcsx.catalog.model import Provides
from pcsx.catalog.tables import provided_by
from pcsx.cib.resources.health_checks import parse
from pcsx.common.checksums import checksum_of
from pcsx.common.readiness_model import ServiceSetup
from pcsx.readiness.machine.excuses import PATH_PATTERN, ExcuseFinder
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import device_tag
from pcsx.readiness.machine.servers import ServerConfig
from pcsx.readiness.start_checks import StartCheck

_DEFECT_TEXTS: Final = {
    "program": "its health check program {path} is missing or not executable",
    "root": "the document root {path} is missing",
    "certificate": "the certificate {path} has expired",
}
_DEFECTS_MAX: Final = 10
_INTERPRETER: Final = re.compile(r"(ba|da|k|z)?sh|python[\d.]*|perl|ruby|php")
_VOLATILE_PARAMETER: Final = re.compile(r"pid|log|state|lock|sock|tmp|run_?dir")
_PROGRAM_PARAMETER: Final = re.compile(r"(?!.*(opt|arg|conf)).*(bin|exec|prog|script|cmd|command)")


def describe_setup(
    check: StartCheck,
    node: MachineFacts,
    config: ServerConfig | None,
    excuses: ExcuseFinder,
    has_expired: Callable[[str], bool],
) -> ServiceSetup | None:
    """Return the setup of the resource; None if it has neither a server nor a health command.

    *has_expired* reads a file. Paths that move with the service are left out.
    """
    moves = excuses.moves_with_service
    programs = [
        name for name in health_programs(check) if not (name.startswith("/") and moves(name))
    ]
    if config is not None and any(map(moves, config.sources)):
        config = None  # a standby cannot read it, and it is the same on all nodes
    if config is None and not programs:
        return None

    missing = [
        ("program", name)
        for name in programs
        if not _is_runnable(node, name, is_script=name in _health_scripts(check))
    ]

    expired = []
    if config is not None:
        roots = [path for path in config.document_roots if not moves(path)]
        missing += (("root", path) for path in roots if not node.kind(path))
        files = [path for path in config.certificates if not moves(path)]
        expired = [("certificate", path) for path in files if has_expired(path)]

    # A resource of an unknown type that starts earlier may provide the missing files.
    all_defects = expired if check.providers else [*expired, *missing]
    defects = list(dict.fromkeys(all_defects))[:_DEFECTS_MAX]
    return {
        "checksum": "",
        "changed_s": 0,
        "defects": [_DEFECT_TEXTS[kind].format(path=path) for kind, path in defects],
        "defect_codes": [f"{kind}:{checksum_of([os.fsencode(path)])}" for kind, path in defects],
    }


def find_disks(check: StartCheck, node: MachineFacts) -> Iterator[tuple[str, str]]:
    """Yield the name in a parameter, and the path, of each block device that is present here."""
    # What another resource provides, such as an inactive volume, is not in its final state yet.
    if check.storage or "machine" in check.skipped:
        return
    for parameter, name in check.params:
        tag = device_tag(name) if parameter == "device" else ""
        path = node.query("tagged-device", tag).out.strip() if tag else name
        is_named_device = path.startswith("/dev/") or (parameter == "device" and path[:1] == "/")
        is_device = is_named_device and node.kind(path) == "device"
        # A DRBD secondary is read-only until it is promoted, which mounting it can do.
        if is_device and not node.real_path(path).startswith("/dev/drbd"):
            yield name, path


def parameter_files(check: StartCheck) -> Iterator[tuple[str, bool]]:
    """Yield each path in a parameter that the start does not change, and if it is a program."""
    # These agents replace the path with something else while they are running.
    if provided_by(check.agent[2]) not in (Provides.MOUNT, Provides.LINK):
        for parameter, path in check.params:
            is_path = PATH_PATTERN.fullmatch(path.rstrip("/"))
            if is_path and not _VOLATILE_PARAMETER.search(parameter.lower()):
                yield path, bool(_PROGRAM_PARAMETER.match(parameter.lower()))


def health_programs(check: StartCheck) -> list[str]:
    """Return the programs and scripts that the health checks of the resource run."""
    return [*(words[0] for words in _health_commands(check)), *_health_scripts(check)]


def _health_scripts(check: StartCheck) -> list[str]:
    return [
        words[1]
        for words in _health_commands(check)
        if _INTERPRETER.fullmatch(os.path.basename(words[0]))
        if words[1:] and words[1].startswith("/")
    ]


def _health_commands(check: StartCheck) -> Iterator[list[str]]:
    for _, text in check.health_checks:
        words = [*parse(text).command]
        with suppress(ValueError):  # the check itself reports a shell's syntax error
            words = shlex.split(words[0]) if len(words) == 1 else words
            # skip an assignment, which may hold a secret
            if words and re.fullmatch(r"[\w./+-]+", words[0]):
                yield words


def _is_runnable(node: MachineFacts, name: str, *, is_script: bool) -> bool:
    # A shell builtin appears to be missing on every node, so it is never reported.
    return node.kind(name) == "file" if is_script else bool(node.program(name))
