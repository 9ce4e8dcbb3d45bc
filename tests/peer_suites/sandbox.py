"""Namespaces without a network, in which the peers' programs cannot change this machine."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

_MARKER = "PCSX_SUITES_SANDBOX"
_UNSHARE = ("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")


def enter_sandbox(cache: Path, checkouts) -> Path:
    """Restart this program with throw-away /etc, /run, /var and *checkouts*.

    Return the path that *cache* has inside, where it stays writable.
    """
    if not os.environ.get(_MARKER):
        cache.mkdir(parents=True, exist_ok=True)
        command = [*_UNSHARE, sys.executable, *sys.orig_argv[1:]]
        os.execvpe(command[0], command, {**os.environ, _MARKER: "1"})
    descriptor = os.open(cache, os.O_RDONLY)

    def mount(*words):
        subprocess.run(["mount", *words], check=True, pass_fds=[descriptor])

    mount("-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run")  # hides the sockets of real daemons
    mount("-t", "tmpfs", "tmpfs", "/dev/shm")
    for number, folder in enumerate(["/etc", "/var/lib", "/var/log", "/var/cache", *checkouts]):
        upper = Path(f"/run/layers/{number}/upper")
        work = Path(f"/run/layers/{number}/work")
        upper.mkdir(parents=True)
        work.mkdir()
        layers = f"lowerdir={folder},upperdir={upper},workdir={work}"
        mount("-t", "overlay", "overlay", "-o", layers, folder)
    for folder in ("home", "tmp", "cache", "resource-agents"):
        Path("/run", folder).mkdir()
    mount("--no-canonicalize", "--bind", f"/proc/self/fd/{descriptor}", "/run/cache")
    tempfile.tempdir = "/run/tmp"
    return Path("/run/cache")
