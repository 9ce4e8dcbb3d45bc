"""Load pcsx, pcs or crmsh once, then fork it for each call that arrives on standard input.

This is a script for the Python of that program, so it imports nothing of the tests.
"""

import contextlib
import gc
import hashlib
import importlib
import json
import os
import pkgutil
import signal
import sys
import tempfile
import traceback
from pathlib import Path

PACKAGES = {
    "pcsx": ["pcsx.cli", "pcsx.shell", "pcsx.tools", "pcsx.cib", "pcsx.pe"],
    "pcs": ["pcs.app"],
    "crm": ["crmsh.main", "crmsh.ui_root", "crmsh.cibconfig"],
}
CONSTANT_QUERIES = {
    "--show-metadata",
    "metadata",
    "--features",
    "--help-all",
    "--version",
    "--list-standards",
    "--list-ocf-providers",
    "--list-agents",
}


def import_packages(names):
    for name in names:
        package = importlib.import_module(name)
        for module in pkgutil.walk_packages(getattr(package, "__path__", []), f"{name}."):
            if not module.name.endswith("__main__"):
                importlib.import_module(module.name)


def cache_constant_queries():
    """Have pcs ask for metadata and versions only once, and not at each call."""
    runner = importlib.import_module("pcs.lib.external").CommandRunner
    run_uncached = runner.run

    def run(self, words, *args, **kwargs):
        if CONSTANT_QUERIES.isdisjoint(words):
            return run_uncached(self, words, *args, **kwargs)
        path = Path("/run/tmp", hashlib.sha256(repr(list(words)).encode()).hexdigest())
        if not path.exists():
            path.write_text(json.dumps(run_uncached(self, words, *args, **kwargs)))
        return tuple(json.loads(path.read_text()))

    runner.run = run


def run_program(kind):
    """Run the program on `sys.argv` and return its exit status."""
    try:
        if kind == "pcs":
            sys.modules["pcs.app"].main(sys.argv[1:])
        elif kind == "crm":
            sys.exit(sys.modules["crmsh.main"].run())
        else:
            importlib.import_module("pcsx.__main__").program()
    except SystemExit as end:
        return end.code if isinstance(end.code, int) else int(end.code is not None)
    except BaseException:  # the child must never return to the loop of the server
        traceback.print_exc()
        return 1
    return 0


def become_program(kind, streams, argv, env, cwd):
    for number, stream in enumerate(streams):
        os.dup2(stream.fileno(), number)
    os.environ.clear()
    os.environ.update(env)
    os.chdir(cwd)
    sys.stdin = os.fdopen(0, closefd=False)
    sys.argv = argv
    if os.environ.get("ONE_STREAM"):  # errors stay between the lines that caused them
        os.dup2(1, 2)
        sys.stdout.reconfigure(line_buffering=True)
    status = run_program(kind)
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(status)


def serve(kind, call):
    """Return the exit status, output and errors of *call*."""
    argv, env, cwd, stdin, timeout_s = call
    with contextlib.ExitStack() as stack:
        streams = [stack.enter_context(tempfile.TemporaryFile(dir="/run/tmp")) for _ in range(3)]
        streams[0].write(stdin.encode())
        streams[0].seek(0)
        if not (pid := os.fork()):
            signal.alarm(timeout_s)
            become_program(kind, streams, argv, env, cwd)
        status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        for stream in streams:
            stream.seek(0)
        return [status, *(stream.read().decode(errors="replace") for stream in streams[1:])]


def main(kind):
    if kind == "crm":
        importlib.import_module("crmsh.log").setup_logging()
    import_packages(PACKAGES[kind])
    if kind == "pcs":
        cache_constant_queries()
    gc.collect()
    gc.freeze()
    for line in sys.stdin:
        print(json.dumps(serve(kind, json.loads(line))), flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
