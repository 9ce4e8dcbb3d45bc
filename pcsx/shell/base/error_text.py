"""Turn an error into the lines that the user sees."""

from collections.abc import Collection

from pcsx.errors import PcsxError, Refused, Severity, clipped
from pcsx.text.plain_text import printable
from pcsx.text.redact import redacted


def error_lines(error: PcsxError, private: Collection[str] = ()) -> list[str]:
    """Return the lines that report *error* to the user: each problem, then the hint."""
    return [printable(redacted(line, private)) for line in _error_lines(error)]


def _error_lines(error: PcsxError) -> list[str]:
    if not isinstance(error, Refused) or not error.findings:
        lines = [f"Error: {line}" if not n else line for n, line in enumerate(_lines(str(error)))]
        return [*lines, *_lines(error.hint)]
    lines = []
    for finding in error.findings:
        if finding.severity is Severity.ERROR:
            tail = ", use --force to override" if finding.force else ""
            lines.append(f"Error: {clipped(finding.text)}{tail}")
        else:
            lines.append(f"Warning: {clipped(finding.text)}")
    return [*lines, *_lines(error.hint)]


def _lines(text: str) -> list[str]:
    return clipped(text).removesuffix("\n").split("\n") if text else []
