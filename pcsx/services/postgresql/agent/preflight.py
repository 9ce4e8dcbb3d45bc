"""Validate a configuration with the `postgres` binary, in a scratch directory without data."""

import contextlib
import os
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from pcsx.system.programs import run_program

from .config_files import ConfigLine
from .parameters import Parameters

TIMEOUT_S: Final = 10
_MESSAGE: Final = r"\b(?:LOG|ERROR|FATAL|PANIC): +(.+)"


class Preflight:
    """Each check returns PostgreSQL's error, or an empty string. None touches the database."""

    def __init__(self, parameters: Parameters, environment: Mapping[str, str]) -> None:
        self._parameters = parameters
        self._environment = environment

    def check_syntax(self, lines: Sequence[ConfigLine]) -> str:
        """Check syntax, names and values. After such an error, a reload applies nothing."""
        with self._scratch() as scratch:
            return self._show(scratch, lines, "port")

    def check_startup(self, lines: Sequence[ConfigLine]) -> str:
        """Also check limits against each other, preloaded libraries and TLS certificates."""
        with self._scratch() as scratch:
            data = self._parameters.data
            for name in os.listdir(data):  # certificates may be named by relative paths
                if not re.match("(base|global|PG_VERSION)$|pg_|postmaster|postgresql", name):
                    os.symlink(f"{data}/{name}", f"{scratch}/{name}")
            # This value is computed late in the startup, before shared memory is allocated.
            return self._show(scratch, lines, "shared_memory_size")

    def check_hba(self, path: str, text: str) -> str:
        """Check *text* as the content of the pg_hba.conf at *path*.

        Only a postmaster reads that file. This one listens on no TCP port, and exits right after
        reading it, because its directory has no WAL.
        """
        with self._scratch() as scratch:
            for folder in ("hba", "pg_notify"):
                os.mkdir(f"{scratch}/{folder}")
            directory, name = os.path.split(path)
            for sibling in set(os.listdir(directory)) - {name}:  # rules may refer to other files
                os.symlink(f"{directory}/{sibling}", f"{scratch}/hba/{sibling}")
            _write(f"{scratch}/hba/{name}", text)
            _write(f"{scratch}/postgresql.conf", "")

            errors = self._run(
                scratch,
                f"--hba-file={scratch}/hba/{name}",
                "--listen-addresses=",
                f"--unix-socket-directories=@pcsx-preflight-{os.getpid()}",
                "--shared-buffers=1MB",
                "--max-connections=10",
                "--log-line-prefix=",
            )

        if "startup process" in errors:
            return ""
        if not re.search("FATAL: +could not load", errors):  # it failed before it read the file
            raise OSError(f"postgres could not check {path} ({errors.strip().splitlines()[-1]})")

        # Without the real server's TLS settings, each hostssl rule logs a harmless message.
        located = r"LOG: ++(?!hostssl record cannot match)(.+)\n(?:HINT.*\n)?CONTEXT: +(line \d+)"
        if match := re.search(located, errors):
            return f"{match[1]} in {path} {match[2]}".replace(f"{scratch}/hba", directory)
        messages = re.findall(_MESSAGE, errors.partition("FATAL:")[0]) or ["it cannot be loaded"]
        return f"{messages[-1]} in {path}".replace(f"{scratch}/hba", directory)

    def _show(self, scratch: str, lines: Sequence[ConfigLine], name: str) -> str:
        _write(f"{scratch}/postgresql.conf", "".join(f"{line.text}\n" for line in lines))
        errors = self._run(scratch, "-C", name)
        if not errors:
            return ""
        # The cause of "contains errors" is logged before it; other fatal errors are the cause.
        fatal = re.findall(r"\bFATAL: ++(?!configuration file .* contains errors)(.+)", errors)
        message = [*fatal, *re.findall(_MESSAGE, errors), errors.strip().split("\n")[0]][0]
        location = rf'file "{re.escape(scratch)}/postgresql.conf" line (\d+)'
        message = re.sub(location, lambda match: lines[int(match[1]) - 1].origin, message)
        return message.removeprefix("postgres: ").replace(scratch, self._parameters.data)

    def _run(self, scratch: str, *arguments: str) -> str:
        """Run `postgres` on *scratch*; return its error output if it fails."""
        argv = [
            self._parameters.program("postgres"),
            *arguments,
            "-D",
            scratch,
            # A data_directory in the configuration must never lead this process to the database.
            f"--data-directory={scratch}",
            "--lc-messages=C",
            "--log-destination=stderr",
            "--log-error-verbosity=default",
            "--log-min-messages=warning",
        ]

        try:
            result = run_program(argv, env=self._environment, cwd="/", timeout_s=TIMEOUT_S)
        except TimeoutError:
            raise TimeoutError(
                f"postgres did not finish checking its files within {TIMEOUT_S} s"
            ) from None

        if not 0 <= result.returncode <= 2:  # a crash says nothing about the configuration
            raise OSError(
                f"postgres could not check its files, and exited with status {result.returncode}"
            )
        return (result.stderr or "postgres exited without a message") if result.returncode else ""

    @contextlib.contextmanager
    def _scratch(self) -> Iterator[str]:
        data = self._parameters.data
        scratch = f"{data}.preflight-{os.getpid()}"
        shutil.rmtree(scratch, ignore_errors=True)
        try:
            os.mkdir(scratch, 0o700)
            os.mkdir(f"{scratch}/global")
            for name in ("PG_VERSION", "global/pg_control"):
                # A copy, never a link: the postmaster of `check_hba` could write to it.
                shutil.copyfile(f"{data}/{name}", f"{scratch}/{name}")
            _write(f"{scratch}/postgresql.auto.conf", "")
            yield scratch
        finally:
            shutil.rmtree(scratch, ignore_errors=True)


def _write(path: str, text: str) -> None:
    with open(path, "wb") as file:
        file.write(os.fsencode(text))
