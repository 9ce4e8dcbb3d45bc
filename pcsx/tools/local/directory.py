"""Installs wrappers for Pacemaker's tools (`crm_attribute`, …) in a directory on agents' PATH.

The daemon writes the directory at every start. It must be on a file system that allows execution,
and Debian mounts `/run` with `noexec`.
"""

import contextlib
import importlib.util
import marshal
import os
import shlex
import shutil
import sys
from pathlib import Path
from typing import Final

from pcsx.system.interpreter import python_command
from pcsx.system.programs import run_program
from pcsx.tools.table import IN_THE_DAEMON, TOOLS, VERSION

_LAUNCHER: Final = Path(__file__).with_name("launcher.py")
_COMPILED: Final = ".launcher.pyc"
"""The compiled launcher. Compiling it at each call would be slow."""

_PYC_HEADER_SIZE: Final = 16

TRIAL_S: Final = 10
"""Timeout of the test call of a tool, in seconds."""

_NOT_FOR_AGENTS: Final = ("crm", "pcsd", "corosync-cfgtool", "corosync-quorumtool")
"""Tools for administrators only, which are not installed for agents."""

_DLM_PROGRAMS: Final = ("dlm_controld", "dlm_stonith")
"""Programs of the lock manager, which need Corosync's libraries and fencing from this cluster."""

SYSTEM_PROGRAMS: Final = ("clvmd", "cmirrord", "lvmconf", "sm-notify")
"""Programs in /usr/sbin that the agents clvm and nfsnotify expect in `HA_SBIN_DIR`, this directory.

Each is a symbolic link, so that it appears absent as long as the program is not installed.
"""

_SHELL_SHORTCUTS: Final = {
    # Some agents call this often, and the answer is known without the daemon.
    "crm_node": """case "$*" in
    -n | --name) if [ -n "$PCSX_NODE" ]; then echo "$PCSX_NODE"; exit 0; fi ;;
esac
""",
    "pacemakerd": f"""case "$*" in
    '-$' | --version) echo "Pacemaker {VERSION}"; exit 0 ;;
esac
""",
}


def place(directories: tuple[str, ...], *, node: str) -> tuple[str, str]:
    """Install the tools in the first of *directories* that allows execution.

    Return that directory and "", or the first one and the reason why none can be used. All other
    directories become links to the chosen one, because a service may have an old path in its
    environment.
    """
    faults: list[str] = []
    for directory in directories:
        fault = _install_and_test(directory, node)
        if not fault:
            for other in directories:
                if other != directory:
                    _link(other, directory)
            return directory, ""
        faults.append(f"{directory}: {fault}")
    return directories[0], "; ".join(faults)


def _install_and_test(directory: str, node: str) -> str:
    """Install the tools in *directory* and call one of them. Return the error, or ""."""
    try:
        os.makedirs(os.path.dirname(directory), exist_ok=True)
        if os.statvfs(os.path.dirname(directory)).f_flag & os.ST_NOEXEC:
            return "the file system is mounted noexec"
        if os.path.islink(directory):
            os.unlink(directory)

        install(directory)
        result = run_program(
            (os.path.join(directory, "crm_node"), "-n"),
            env={"PCSX_NODE": node, "PATH": os.defpath},
            timeout_s=TRIAL_S,
        )
    except TimeoutError:
        return f"crm_node timed out after {TRIAL_S} s"
    except OSError as error:
        return error.strerror or str(error)

    if result.returncode == 0 and result.stdout.strip() == node:
        return ""
    stderr = result.stderr.strip()
    return f"crm_node exited with status {result.returncode}{': ' if stderr else ''}{stderr}"


def _link(name: str, directory: str) -> None:
    """Make *name* a link to *directory*, replacing any tools from an earlier start."""
    with contextlib.suppress(OSError):
        os.makedirs(os.path.dirname(name), exist_ok=True)
        if os.path.isdir(name) and not os.path.islink(name):
            shutil.rmtree(name)
        shutil.rmtree(f"{name}.new", ignore_errors=True)
        if os.path.lexists(name):
            os.unlink(name)
        os.symlink(os.path.abspath(directory), name)


def install(directory: str, *, python: str = "") -> None:
    """Write the tools and the launcher into *directory*, and remove everything else.

    *python* is the interpreter that runs them. Empty means this one, by the path of its release,
    because the launcher is compiled for that release.
    """
    python = python or os.path.realpath(sys.executable)
    compiled = os.path.join(os.path.abspath(directory), _COMPILED)

    names = TOOLS.keys() - set(_NOT_FOR_AGENTS)
    files = {name: _script(name, python, compiled).encode() for name in sorted(names)}
    for name in _DLM_PROGRAMS:
        call = shlex.join([*python_command(), "-m", f"pcsx.corosync.{name}"])
        files[name] = f'#!/bin/sh\nexec {call} "$0" "$@"\n'.encode()
    checker = shlex.join([*python_command(), "-m", "pcsx.checker"])
    files["pcsx-checker"] = f'#!/bin/sh\nexec {checker} "$@"\n'.encode()
    files[_COMPILED] = _compile_launcher(_LAUNCHER)

    if _is_up_to_date(Path(directory), files):
        return

    # Build it beside the old directory, so that agents never find a partly written tool.
    staging = Path(f"{directory}.new")
    shutil.rmtree(staging, ignore_errors=True)
    staging.mkdir(parents=True, mode=0o755)
    for name, content in files.items():
        path = staging / name
        path.write_bytes(content)
        path.chmod(0o644 if name == _COMPILED else 0o755)
    for name in SYSTEM_PROGRAMS:
        (staging / name).symlink_to(f"/usr/sbin/{name}")

    shutil.rmtree(directory, ignore_errors=True)
    os.rename(staging, directory)


def _script(name: str, python: str, compiled: str) -> str:
    full_command = shlex.join([*python_command(), "-m", "pcsx.tool_main", name])
    if name not in IN_THE_DAEMON:
        return f'#!/bin/sh\nexec {full_command} "$@"\n'
    launcher_command = shlex.join([python, "-I", "-S", compiled, *python_command(), name])
    return (
        f'#!/bin/sh\n[ -z "$CIB_file$CIB_shadow" ] || exec {full_command} "$@"\n'
        f'{_SHELL_SHORTCUTS.get(name, "")}exec {launcher_command} "$@"\n'
    )


def _compile_launcher(source: Path) -> bytes:
    """Return *source* compiled to a file that Python runs without checking the source (PEP 552)."""
    text = source.read_bytes()
    code = compile(text, str(source), "exec", optimize=2, dont_inherit=True)
    unchecked = (1).to_bytes(4, "little")
    header = importlib.util.MAGIC_NUMBER + unchecked + importlib.util.source_hash(text)
    return header + marshal.dumps(code)


def _is_up_to_date(directory: Path, files: dict[str, bytes]) -> bool:
    """Return whether *directory* already has exactly these files, so agents can keep using them."""
    try:
        links = {path.name for path in directory.iterdir() if path.is_symlink()}
        existing = {p.name: p.read_bytes() for p in directory.iterdir() if p.name not in links}
    except OSError:
        return False
    if links != set(SYSTEM_PROGRAMS):
        return False
    # The compiled code differs between processes, but its header has the source's digest.
    return {name: _comparable_content(name, content) for name, content in existing.items()} == {
        name: _comparable_content(name, content) for name, content in files.items()
    }


def _comparable_content(name: str, content: bytes) -> bytes:
    return content[:_PYC_HEADER_SIZE] if name == _COMPILED else content
