"""Run calls of bundled agents in forks of one process that has already imported their modules.

Starting Python and importing an agent takes longer than most actions, and a failover waits for a
dozen calls. This process has no other state, and never reads a call's parameters.

Its stdin is a socket from the daemon (`daemon/io/agent_forks.py`). Each message names an agent's
script and module, and carries four descriptors: a control socket, the call, stdout and stderr. The
fork's wait status is sent to the control socket.
"""

import functools
import gc
import json
import os
import select
import signal
import socket
import sys
from contextlib import suppress
from importlib import import_module
from types import CodeType
from typing import NoReturn


@functools.cache
def _load_agent(script: str, module: str) -> CodeType:
    import_module(module)
    gc.freeze()  # a collection in a fork would copy all of these pages
    with open(script, "rb") as file:
        return compile(file.read(), script, "exec", dont_inherit=True)


def _run_call(code: CodeType, control: socket.socket, call_fd: int) -> None:
    """Make this fork look like a process that the daemon has started, and run the agent."""
    with open(call_fd, "rb") as file:
        group, nice, sys.argv, variables = json.load(file)
    with suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, 0, nice)
    os.setpgid(0, group)
    # The daemon shuts the socket down before it signals the group. Without this test, a call that
    # was killed before it had joined the group would still run.
    with control, suppress(BlockingIOError):
        control.recv(1, socket.MSG_DONTWAIT)
        os.kill(os.getpid(), signal.SIGKILL)

    # The node's lease covers the agent there, with all that it starts. A failure ends the call.
    if cgroup := variables.pop("PCSX_CGROUP", ""):
        with open(f"{cgroup}/cgroup.procs", "wb", buffering=0) as processes:
            processes.write(b"0")

    os.environ.update(variables)
    with suppress(OSError), open("/proc/self/comm", "wb") as name:  # for `ps` and `top`
        name.write(os.fsencode(f"{sys.argv[1]} {variables.get('OCF_RESOURCE_INSTANCE', '')}"))
    exec(code, {"__name__": "__main__", "__file__": sys.argv[0]})


class AgentForkServer:
    """Serves the daemon until it closes its socket, and the last fork has exited."""

    def __init__(self) -> None:
        self._daemon = socket.socket(fileno=os.dup(0))
        os.dup2(1, 0)  # /dev/null
        self._controls: dict[int, socket.socket] = {}
        """The control socket of each running fork, by its PID."""
        self._wakeup, self._waker = socket.socketpair()
        self._waker.setblocking(False)
        signal.set_wakeup_fd(self._waker.fileno())
        signal.signal(signal.SIGCHLD, lambda *_: None)

    def serve(self) -> None:
        sources = [self._wakeup, self._daemon]
        while self._daemon in sources or self._controls:
            readable = select.select(sources, [], [])[0]
            if self._wakeup in readable:
                self._wakeup.recv(4096)
                self._report_exits()
            if self._daemon in readable:
                message, descriptors, _, _ = socket.recv_fds(self._daemon, 8192, 4)
                if message:
                    self._start_call(message, *descriptors)
                else:
                    sources.remove(self._daemon)

    def _report_exits(self) -> None:
        while self._controls:
            pid, status = os.waitpid(-1, os.WNOHANG)
            if not pid:
                return
            _send_status(self._controls.pop(pid), status)

    def _start_call(self, message: bytes, control_fd: int, *descriptors: int) -> None:
        control = socket.socket(fileno=control_fd)
        call_fd, stdout, stderr = descriptors
        try:
            code = _load_agent(*json.loads(message))
            pid = os.fork()
        except Exception as error:  # the other calls must go on
            with suppress(OSError):
                os.write(stderr, f"ocf-exit-reason:cannot run the agent ({error!r})\n".encode())
            _send_status(control, 1 << 8)
        else:
            if not pid:
                self._become_agent(code, control, call_fd, (stdout, stderr))
            self._controls[pid] = control
        for descriptor in descriptors:
            os.close(descriptor)

    def _become_agent(
        self, code: CodeType, control: socket.socket, call_fd: int, outputs: tuple[int, int]
    ) -> NoReturn:
        status = 1
        try:
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)

            # An agent switches to a database's account, which must not get at root's other calls.
            for link in (self._daemon, self._wakeup, self._waker, *self._controls.values()):
                link.close()
            for stream, descriptor in enumerate(outputs, 1):
                os.dup2(descriptor, stream)
                os.close(descriptor)

            _run_call(code, control, call_fd)
            status = 0
        except SystemExit as exit:
            if isinstance(exit.code, str):
                print(exit.code, file=sys.stderr)
            else:
                status = exit.code or 0
        except BaseException:
            sys.excepthook(*sys.exc_info())
        finally:
            try:
                sys.stdout.flush()
                sys.stderr.flush()
            finally:
                os._exit(status)


def _send_status(control: socket.socket, status: int) -> None:
    with control, suppress(OSError):  # the daemon may have given the call up
        control.send(b"%d" % status)


if __name__ == "__main__":
    sys.path.append(os.path.abspath(f"{__file__}/../../../.."))
    import_module("pcsx.system.imports").discard_annotations()
    AgentForkServer().serve()
