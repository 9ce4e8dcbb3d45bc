"""Run one call of a program on copies of its files, and cache the answers of the peers.

An answer is a dictionary with `status`, `out`, `err`, and the text of the `files` after the call.
"""

import hashlib
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
TIMEOUT_S = 300
SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
ENVIRONMENT = {
    "LC_ALL": "C.UTF-8",
    "TZ": "UTC",
    "HOME": "/run/home",
    "USER": "root",
    "TERM": "dumb",
    "PATH": SYSTEM_PATH,
    "TMPDIR": "/run/tmp",
}


def interpreter_of(program):
    """Return the Python that the first line of the script *program* names."""
    with open(program, "rb") as file:
        return file.readline()[2:].split()[0].decode()


def run_process(argv, env, cwd, stdin):
    """Start a program; return its exit status, output and errors."""
    try:
        done = subprocess.run(
            argv,
            env=env,
            cwd=cwd,
            input=stdin,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return -1, "", "timed out"
    return done.returncode, done.stdout, done.stderr


class ForkServer:
    """Does what `run_process` does, by forking a Python program whose modules are loaded."""

    def __init__(self, program, kind):
        self._server = subprocess.Popen(
            [interpreter_of(program), "-P", HERE / "fork_server.py", kind],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=ENVIRONMENT,
            cwd="/run/tmp",
        )

    def __call__(self, argv, env, cwd, stdin):
        print(json.dumps([argv, env, cwd, stdin, TIMEOUT_S]), file=self._server.stdin, flush=True)
        return tuple(json.loads(self._server.stdout.readline()))


class Programs(NamedTuple):
    """The programs in *folder*: those of a peer, or the names that lead to pcsx."""

    folder: str
    run: Callable

    def call(self, argv, files, env=None, stdin=""):
        """Return the answer to *argv* in a folder with *files*; `@DIR@` stands for that folder."""
        with tempfile.TemporaryDirectory() as place:
            for name, text in files.items():
                Path(place, name).write_text(text)
            extra = {name: value.replace("@DIR@", place) for name, value in (env or {}).items()}
            env = {**ENVIRONMENT, "PATH": f"{self.folder}:{SYSTEM_PATH}", **extra}
            words = [word.replace("@DIR@", place) for word in argv]
            words[0] = shutil.which(words[0], path=env["PATH"]) or words[0]
            status, out, err = self.run(words, env, place, stdin)
            paths = (path for path in Path(place).iterdir() if path.is_file())
            return {
                "status": status,
                "out": out.replace(place, "@DIR@"),
                "err": err.replace(place, "@DIR@"),
                "files": {path.name: path.read_text(errors="replace") for path in paths},
            }


class SuiteRun(NamedTuple):
    """What a suite needs to run."""

    checkout: Path
    cache: Path
    pcsx: Programs
    half: str
    is_wanted: Callable[[str], bool]


def pcsx_programs(program, *, warm):
    """Install the peers' names for *program* in a new folder."""
    folder = tempfile.mkdtemp()
    words = [program, "compat", "install", "--force", folder]
    subprocess.run(words, check=True, capture_output=True)
    return Programs(folder, ForkServer(program, "pcsx") if warm else run_process)


def cache_key(*values):
    return hashlib.sha256(json.dumps(values, sort_keys=True).encode()).hexdigest()[:32]


def half_of(name):
    """Return the half, `a` or `b`, that the case *name* belongs to."""
    return "ab"[hashlib.sha256(name.encode()).digest()[0] % 2]


def cached(cache, key, compute):
    """Return the value of *key* in the folder *cache*; *compute* it if it is missing."""
    path = cache / f"{key}.json"
    if not path.exists():
        draft = path.with_suffix(f".{os.getpid()}")
        draft.write_text(json.dumps(compute()))
        draft.rename(path)
    return json.loads(path.read_text())
