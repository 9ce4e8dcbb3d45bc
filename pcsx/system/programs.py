"""Run another program to its end. One that keeps running beside its caller needs `Popen`."""

import os
import subprocess
from collections.abc import Mapping, Sequence

from pcsx.common.locales import untranslated

ProgramResult = subprocess.CompletedProcess[str]


def run_program(
    argv: Sequence[str],
    *,
    stdin: str = "",
    timeout_s: float | None = None,
    env: Mapping[str, str] | None = None,
    cwd: str | None = None,
    user: int | None = None,
    group: int | None = None,
    executable: str | None = None,
) -> ProgramResult:
    """Run a program in the C locale, and return its exit status and its output, read as UTF-8.

    Raise `OSError` if it cannot be run, or its subclass `TimeoutError` if it had to be killed.
    """
    try:
        return subprocess.run(
            argv,
            input=stdin,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=timeout_s,
            env=untranslated(os.environ if env is None else env),
            cwd=cwd,
            user=user,
            group=group,
            executable=executable,
            check=False,
        )
    except subprocess.TimeoutExpired as expired:
        raise TimeoutError(f"{argv[0]} did not finish within {expired.timeout:g} s") from None


def try_program(argv: Sequence[str], *, stdin: str = "", timeout_s: float) -> str | None:
    """Return the output of a program, or None if it has failed in any way."""
    try:
        result = run_program(argv, stdin=stdin, timeout_s=timeout_s)
    except OSError:
        return None
    return None if result.returncode else result.stdout


def run_attached(argv: Sequence[str], *, env: Mapping[str, str] | None = None) -> int:
    """Run a program with the caller's input, output and locale, and return its exit status."""
    return subprocess.run(argv, env=env, check=False).returncode
