"""Answers the readiness checks' queries (`MachineFacts`) about local programs, files and ports.

Most answers come from the code of the agent `ocf:pcsx:facts`, which is called here in process.
"""

import errno
import shutil
import socket
from collections.abc import Collection
from functools import partial
from typing import Final

from pcsx.agents.bundled.facts import QUERIES, QUESTIONS, drop_probed_blocks, virsh
from pcsx.agents.invoke import Host, base_environment
from pcsx.agents.types import Invocation
from pcsx.catalog.tables import SERVICE_QUERIES
from pcsx.errors import Failed, TimedOut
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.start_checks import TIMEOUT_MS
from pcsx.tools.local.run_here import run_here

_UNIT_PROPERTIES: Final = (
    "LoadState,UnitFileState,ExecStart,ExecStartPre,Environment,EnvironmentFiles,User,DynamicUser,"
    "WorkingDirectory,RootDirectory,RootImage,FragmentPath,DropInPaths,Requires,BindsTo,"
    "RuntimeDirectory,StateDirectory,LogsDirectory,CacheDirectory,"
    "ExecStop,ExecStopPost,KillMode,TimeoutStopUSec,Type,RemainAfterExit"
)
_DATA_PROPERTIES: Final = (
    "ControlGroup,InactiveExitTimestampMonotonic,InactiveEnterTimestampMonotonic,StateDirectory,"
    "ReadWritePaths,User"
)
_QUERIES: Final = {
    **QUERIES,
    **SERVICE_QUERIES,
    "unit-start": ("systemctl", "show", f"--property={_UNIT_PROPERTIES}", "--", "{}"),
    "unit-data": ("systemctl", "show", f"--property={_DATA_PROPERTIES}", "--", "{}"),
    "mount-unit": ("systemctl", "show", "--property=LoadState,ActiveState,Where", "--", "{}"),
    "deb-owner": ("dpkg-query", "--search", "--", "{}"),
    "deb-files": ("dpkg-query", "--listfiles", "--", "{}"),
    "rpm-files": ("rpm", "--query", "--list", "--file", "--", "{}"),
    "tagged-device": ("findfs", "{}"),
    "read-only": ("blockdev", "--getro", "{}"),
}


def facts_of_host(host: Host, queries: Collection[str] = _QUERIES) -> MachineFacts:
    """Return the facts of this machine. Programs are those that an agent on *host* finds.

    Only the commands *queries* are run. Others count as not installed, which skips their check.
    """
    return MachineFacts(host.node, partial(_answer, base_environment(host)["PATH"], queries))


def _answer(path: str, queries: Collection[str], kind: str, argument: str) -> object:
    """Answer one query of `MachineFacts`. *path* is the `PATH` in which programs are found."""
    if kind == "program":
        return shutil.which(argument, path=path) or ""
    if kind == "query":
        is_allowed = argument.partition(" ")[0] in queries
        return _query(path, argument) if is_allowed else {"status": 127, "out": "", "err": ""}
    if kind == "port":
        return _try_port(argument)
    try:
        return virsh(argument, path) if kind == "virsh" else QUESTIONS[kind](argument)
    except SystemExit as exit:  # the agent's way to report an error
        raise Failed(str(exit).removeprefix("ocf-exit-reason:")) from None


def _query(path: str, text: str) -> dict[str, object]:
    """Run the command `NAME ARGUMENT` of `_QUERIES`; return the fields of a `QueryOutput`."""
    name, _, argument = text.partition(" ")
    if argument.startswith("-"):
        raise Failed(f"{argument} is not a valid name")
    argv = tuple(word.replace("{}", argument) for word in _QUERIES[name])
    exit = run_here(Invocation(argv, (("PATH", path), ("LC_ALL", "C")), b"", TIMEOUT_MS))
    if exit.timed_out:
        raise TimedOut(argv[0], TIMEOUT_MS / 1000)
    if exit.code is None and exit.errno != errno.ENOENT:
        raise Failed(f"{argv[0]} cannot be run")
    out, err = (output.decode(errors="replace") for output in (exit.stdout, exit.stderr))
    try:
        drop_probed_blocks(name, argument, out)
    except OSError as error:
        raise Failed(f"cannot drop the cache of {argument}: {error.strerror}") from None
    return {"status": 127 if exit.code is None else exit.code, "out": out, "err": err}


def _try_port(text: str) -> str:
    """Return `free`, `taken` or `no-address` for the TCP port `ADDRESS PORT`; empty if unknown."""
    address, port = text.split()
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    try:
        with socket.socket(family) as probe:
            # With this option and without listen(), the probe cannot block a server that starts.
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if family == socket.AF_INET6:
                probe.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            probe.bind((address, int(port)))
    except OSError as error:
        return {errno.EADDRINUSE: "taken", errno.EADDRNOTAVAIL: "no-address"}.get(
            error.errno or 0, ""
        )
    return "free"
