"""Read `Evidence` from a scheduler input, a directory, an archive or a mail.

These can contain the report of crm_report, sos or supportconfig, or only a CIB under any name.
"""

import os
import re
from collections.abc import Sequence
from pathlib import PurePath
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.of_pacemaker import has_status, is_from_pcsx, rank_copy
from pcsx.errors import Failed, PcsxError
from pcsx.shell.base.compression import HEAD_BYTES
from pcsx.shell.base.files import read_bytes
from pcsx.shell.pacemaker import report_files
from pcsx.shell.pacemaker.archives import ReportCollector, Warn, has_cib_start
from pcsx.shell.pacemaker.evidence import Evidence, StoredFile
from pcsx.shell.pacemaker.inputs import INPUT_NAME, SchedulerInput, SchedulerInputs
from pcsx.shell.pacemaker.report_files import ReportTooLarge, file_on_disk, has_known_name
from pcsx.shell.sources.other_forms import SEND_HINT
from pcsx.text.saved_text import text_of

_PACKED_REPORT: Final = re.compile(r"(sos|scc_|nts_|pcmk|.*report).*\.(tar(\.\w+)?|t[bgx]z|zip)")
"""The archives in a directory that are opened. Any others might be huge, and unrelated."""

type _Copy = tuple[Cib, str]
"""A CIB, and the path of its file."""


def read_evidence(path: str, warn: Warn) -> Evidence:
    """Return the evidence in the directory or the packed file *path*; raise `PcsxError`."""
    report = ReportCollector(path, warn)
    is_directory = os.path.isdir(path)
    try:
        if is_directory:
            _collect_directory(path, report, warn)
        elif not report.read_archive(path):
            return Evidence(SchedulerInput(file_on_disk(path)).parse(), path)
    except OSError as error:
        raise Failed(f"cannot read {error.filename or path}: {error.strerror}") from error

    files = sorted(report.files, key=lambda file: file.path)
    inputs = _named(files, INPUT_NAME)
    best = _choose_cib(_named(files, report_files.CIB_NAME), inputs, report.other_cibs, warn)
    if best is None or is_from_pcsx(best[0]):
        raise _without_cib(path, report)

    cib, name = best
    return Evidence(
        cib,
        name if is_directory else f"{name} in {path}",
        corosync_conf=_nearest_text(_named(files, report_files.COROSYNC_CONF_NAME), name, warn),
        sbd_config=_nearest_text(_named(files, report_files.SBD_CONFIG_NAME), name, warn),
        list_inputs=lambda: inputs,
        status_text=_nearest_text(_named(files, report_files.STATUS_NAME), name, warn),
    )


def _collect_directory(top: str, report: ReportCollector, warn: Warn) -> None:
    # Its stored files would pass for a report, although they do not show the present state.
    if os.path.samefile(top, "/"):
        raise Failed(
            f"{top} is not a report", "To read the Pacemaker on this machine, use --pacemaker."
        )

    paths = sorted(report_files.walk_directory(top))
    report.files += (file_on_disk(path) for path in paths if has_known_name(path))
    is_unpacked = bool(
        _named(report.files, report_files.CIB_NAME) or _named(report.files, INPUT_NAME)
    )

    for path in paths:
        name = os.path.basename(path)
        is_packed_report = _PACKED_REPORT.fullmatch(name) and not is_unpacked
        is_candidate = path == os.path.join(top, name) and not has_known_name(path)
        if not os.access(path, os.R_OK):
            continue
        try:
            if name == report_files.SUPPORTCONFIG_NAME or is_packed_report:
                report.read_archive(path)
            elif is_candidate and has_cib_start(read_bytes(path, HEAD_BYTES)):
                report.other_cibs.append(file_on_disk(path))
        except ReportTooLarge:
            raise
        except Failed as error:
            warn(f"{error}, and was skipped")


def _choose_cib(
    named: Sequence[StoredFile],
    inputs: Sequence[StoredFile],
    others: Sequence[StoredFile],
    warn: Warn,
) -> _Copy | None:
    """Return the CIB that shows most about the present state."""
    best = _best_copy(named, warn)
    if best is not None and has_status(best[0]):
        return best

    for stored in SchedulerInputs(inputs).newest_first():
        if (cib := stored.parse_or_warn(warn)) is not None:
            return cib, stored.file.path

    # Many of these are logs that only quote a CIB, which is worth a warning only if all else fails.
    warnings: list[str] = []
    other = _best_copy(others, warnings.append)
    if best is None and other is None:
        for warning in warnings:
            warn(warning)
    return max(filter(None, (best, other)), key=_rank, default=None)


def _best_copy(files: Sequence[StoredFile], warn: Warn) -> _Copy | None:
    parsed = ((SchedulerInput(file).parse_or_warn(warn), file.path) for file in files)
    return max(((cib, path) for cib, path in parsed if cib is not None), key=_rank, default=None)


def _rank(copy: _Copy) -> tuple[object, ...]:
    return rank_copy(copy[0])


def _named(files: Sequence[StoredFile], pattern: re.Pattern[str]) -> list[StoredFile]:
    return [file for file in files if pattern.fullmatch(os.path.basename(file.path))]


def _nearest_text(copies: Sequence[StoredFile], cib_path: str, warn: Warn) -> str:
    """Return the text of one of the *copies* of a file, if possible from the node of the CIB."""
    directories = {*PurePath(cib_path).parents}
    for file in sorted(copies, key=lambda f: -len(directories & {*PurePath(f.path).parents})):
        try:
            return text_of(file.read(), file.path)
        except PcsxError as error:
            warn(str(error))
    return ""


def _without_cib(path: str, report: ReportCollector) -> Failed:
    if os.path.isdir(path):
        hint = f"Reports are looked for only {report_files.DEPTH_MAX} levels deep. {SEND_HINT}"
        return Failed(f"{path} is a directory without a Pacemaker CIB or scheduler input", hint)
    hint = f"To restore a backup: pcsx config restore {path}" if report.has_backup else SEND_HINT
    return Failed(f"{path} is an archive without a Pacemaker CIB or scheduler input", hint)
