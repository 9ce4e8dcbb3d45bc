"""`pcsx report`: collect everything needed for troubleshooting in one archive, without secrets."""

import io
import json
import os
import tarfile
import time
from collections.abc import Callable, Iterator
from typing import Any, Final

from pcsx.change.intent import Intent
from pcsx.cib.document import Cib
from pcsx.cib.security.secrets import secrets_of, with_stars
from pcsx.errors import Failed, PcsxError
from pcsx.protocol import (
    Diary,
    FenceHistory,
    GetStatus,
    QuorumInfo,
    Request,
    RingStats,
    RingStatus,
    Transitions,
)
from pcsx.shell.agents.env_files import read_environment_secrets
from pcsx.shell.agents.secrets import private_in
from pcsx.shell.base.files import write_bytes
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import Command
from pcsx.system.programs import run_program
from pcsx.text.patterns import BadPattern, compiled
from pcsx.text.redact import redacted, without_values
lazy from pcsx import __version__
lazy from pcsx.cib.editable import unseal
lazy from pcsx.shell.crm.printing import show
lazy from pcsx.shell.history.changes import format_record, history_of
lazy from pcsx.shell.monitor.state import read_state
lazy from pcsx.shell.output.status import signs, status_lines
lazy from pcsx.status.build import running_lines

SUFFIX: Final = ".tar.gz"
JOURNAL_TIMEOUT_S: Final = 60
LOG_BYTES_MAX: Final = 32 << 20
REQUESTS: Final[dict[str, Request]] = {
    "ring.json": RingStatus(),
    "ring-stats.json": RingStats(),
    "quorum.json": QuorumInfo(),
    "fencing.json": FenceHistory(),
    "decisions.json": Transitions(),
    "operations.json": Diary(),
}
"""Requests to the daemon, each with the name of the file for its answer."""


def write(run: Run, words: list[str]) -> None:
    """Collect this node's configuration, state, history and logs into one file, without secrets.

    The default file name contains the node's name and the time. Anything that cannot be read is
    listed in the report, so you can also run this on a node whose daemon is down, or on a file with
    -f. --from and --to limit the time range of the log, as in journalctl. By default, the log
    covers the last day.

    \b
    Example:
        pcsx report fault.tar.gz --from "2 hours ago"
    """
    name = words[0] if words else time.strftime(f"pcsx-{os.uname().nodename}-%Y%m%d-%H%M%S")
    is_directory = run.flag("unpacked")
    path = name if is_directory or name.endswith((SUFFIX, ".tgz")) else name + SUFFIX
    if os.path.exists(path) and not run.force:
        raise Failed(f"{path} already exists", "Choose another file name, or use --force.")

    secrets = _secrets(run)
    missing = []
    parts = {}
    for name, produce in _report_parts(run):
        try:
            data = without_values(produce().encode(errors="replace"), secrets)
            parts[name] = redacted(data.decode(), run.private)
        except PcsxError as error:
            missing.append(f"{name}: {error}")
    parts["README.txt"] = _readme(run, parts, missing)

    written = run.acts(f"write {path}")
    if written:
        write_parts = _write_directory if is_directory else _write_archive
        write_parts(path, parts)
    run.mark_changed()

    run.give({"file": path, "parts": sorted(parts), "missing": missing})
    for text in missing:
        run.warn(f"omitted from the report: {text}", code="left-out")
    if written:
        run.print(
            f"Wrote {path} ({len(parts)} files, with secrets hidden). Review it before you send it."
        )


def _secrets(run: Run) -> list[str]:
    """Return the secret values of the configuration, both literally and JSON-escaped."""
    try:
        cib = run.cib()
    except PcsxError:
        return []
    run.private.update(_names_to_hide(run, cib))
    try:
        values = [*secrets_of(cib, private_in(run, cib)), *read_environment_secrets(cib)]
    except PcsxError:
        return []
    return [*values, *(json.dumps(text)[1:-1] for text in values)]


def _names_to_hide(run: Run, cib: Cib) -> set[str]:
    """Return the names of the values in *cib* that match the pattern of --redact."""
    if not (text := run.option("redact")):
        return set()
    names = {pair.get("name", "") for pair in cib.tree.iter("nvpair")}
    try:
        pattern = compiled(f"^({text})$")
        return {name for name in names if pattern.search(name) is not None}
    except BadPattern as error:
        raise Failed(f"'{text}' is not a valid regular expression: {error}") from None


def _report_parts(run: Run) -> Iterator[tuple[str, Callable[[], str]]]:
    yield "configuration.crm", lambda: _configuration(run)
    yield "configuration.xml", lambda: with_stars(run.cib(), run.private).to_bytes().decode()
    yield "status.txt", lambda: _status(run)
    yield "changes.txt", lambda: _changes(run)
    if run.is_live:
        yield "cluster.json", lambda: _cluster(run)
        for name, request in REQUESTS.items():
            yield name, lambda request=request: _json(run.source.call(request))  # type: ignore[misc]
        yield "log.txt", lambda: _log(run)


def _configuration(run: Run) -> str:
    return show(unseal(run.cib()), masked=True, private=run.private, brief=True)


def _status(run: Run) -> str:
    value, work = read_state(run)
    lines = status_lines(value, running_lines(work, hide_inactive=False), full=True, signs=signs())
    return "\n".join(lines) + "\n"


def _changes(run: Run) -> str:
    return "".join(f"{format_record(record)}\n" for record in history_of(run).newest())


def _cluster(run: Run) -> str:
    status = run.source.call(GetStatus())
    return _json({name: value for name, value in status.items() if name != "cib"})


def _json(value: Any) -> str:
    return json.dumps(value, indent=1, sort_keys=True) + "\n"


def _log(run: Run) -> str:
    """Return what the daemon of this node wrote to the journal."""
    since = run.option("from", "-1day")
    words = ["journalctl", "--no-pager", "-o", "short-iso", "-u", "pcsx", f"--since={since}"]
    if until := run.option("to"):
        words.append(f"--until={until}")
    try:
        result = run_program(words, timeout_s=JOURNAL_TIMEOUT_S)
    except OSError as error:
        raise Failed(f"journalctl: {error}") from error
    if result.returncode:
        raise Failed(f"journalctl: {result.stderr.strip()}")
    return result.stdout[-LOG_BYTES_MAX:]


def _readme(run: Run, parts: dict[str, str], missing: list[str]) -> str:
    lines = [
        f"pcsx {__version__}, {time.strftime('%Y-%m-%dT%H:%M:%S%z')}, {os.uname().nodename}",
        "Passwords, and parameters that an agent marks as private, are hidden in all files.",
        "",
        *sorted(parts),
        "",
    ]
    lines += [f"Missing: {text}" for text in missing]
    return "\n".join(lines) + "\n"


def _write_directory(path: str, parts: dict[str, str]) -> None:
    try:
        os.makedirs(path, mode=0o700, exist_ok=True)
    except OSError as error:
        raise Failed(f"cannot create {path}: {error.strerror}") from error
    for name, text in parts.items():
        write_bytes(os.path.join(path, name), text.encode(errors="replace"))


def _write_archive(path: str, parts: dict[str, str]) -> None:
    top = os.path.basename(path).removesuffix(SUFFIX).removesuffix(".tgz")
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        for name, text in sorted(parts.items()):
            data = text.encode(errors="replace")
            entry = tarfile.TarInfo(f"{top}/{name}")
            entry.size = len(data)
            entry.mtime = int(time.time())
            entry.mode = 0o600
            tar.addfile(entry, io.BytesIO(data))
    write_bytes(path, packed.getvalue())


command = Command(
    "report",
    write,
    usage="[FILE]",
    intent=Intent.READS | Intent.LOCAL,
    options={
        "from": "Include events since TIME.",
        "to": "Include events until TIME.",
        "unpacked": "Write a directory instead of an archive.",
        "redact": (
            "Also hide the value of any setting whose entire name matches the regular expression "
            "PATTERN."
        ),
    },
)
