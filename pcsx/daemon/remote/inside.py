"""Builds the commands that call agents inside a container, with `podman exec` or `docker exec`.

The image needs neither pcsx nor Python, only a shell and the agent. Parameter values are passed in
the environment, so that no secret appears in a command line.
"""

import re
from dataclasses import replace
from pathlib import Path
from typing import Final

from pcsx.agents import bundled
from pcsx.agents.invoke import Host, base_environment
from pcsx.agents.types import Inside, Invocation
from pcsx.daemon.state.records import ActionOrder
from pcsx.values import count_of

TOOLS: Final = "/run/pcsx"
"""The directory in a container where its host mounts the agents' tools and pipes."""
ENGINES: Final = ("podman", "docker")
PROCESS: Final = ".process"
"""The suffix of the file, next to a container's pipes, with the pid of its init process."""

_NOT_PASSED: Final = frozenset(("PATH", "HOME", "PCSX_SOCKET"))
_VARIABLE: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
"""The names of variables that a shell can export."""
_REMOTED: Final = "/usr/sbin/pacemaker-remoted"
"""The command that the scheduler sets for a container, as Pacemaker does."""
_NOT_NEEDED: Final = re.compile(
    r" -v /etc/pacemaker/authkey:/etc/pacemaker/authkey(?= |$)| --hosts-entry=\S*"
)


def host_inside(host: Host, node: str) -> Host:
    """Return the environment for agents inside the container of the bundle node *node*."""
    return replace(
        host,
        node=node,
        ocf_root="/usr/lib/ocf",
        run_dir="/run/pcsx-agents",
        var_run="",
        rsc_tmp="/run/resource-agents",
        compat_dir=TOOLS,
        compat_fault="",
        shell="/bin/sh",
        started=(),
        log_file="",
        extra=(),
    )


def with_tools_mounted(invocation: Invocation, container: str, host: Host) -> Invocation:
    """Adapt the start of *container*: mount the tools, and use an init that works in any image.

    The parameters that the scheduler compares are not changed.
    """
    env = dict(invocation.env)
    options = _NOT_NEEDED.sub("", env.get("OCF_RESKEY_run_opts", ""))
    # With SELinux, z labels a directory for all containers, and Z for this one alone.
    mounts = f"-v {host.containers}:{TOOLS}:ro,z -v {host.container_pipes}/{container}:{TOOLS}/io:Z"
    env["OCF_RESKEY_run_opts"] = f"{mounts}{options}"
    if env.get("OCF_RESKEY_run_cmd") == _REMOTED:
        env["OCF_RESKEY_run_cmd"] = f"/bin/sh {TOOLS}/idle"
    return replace(invocation, env=tuple(sorted(env.items())))


def wrap_in_engine_script(
    invocation: Invocation, engine: str, container: str, host: Host
) -> Invocation:
    """Wrap the start or stop of *container* in a script that needs fewer calls of *engine*.

    The script falls back to the resource agent, which calls the engine about five times.
    """
    script = host.bundled(bundled.CONTAINER_ENGINE)
    env = dict(invocation.env) | _process_file(container, host)
    argv = (*script, engine, *invocation.argv)
    return replace(invocation, argv=argv, env=tuple(sorted(env.items())))


def _process_file(container: str, host: Host) -> dict[str, str]:
    """Return the variable that names the file in which a start of *container* stores its pid."""
    return {"PCSX_PROCESS": f"{host.container_pipes}/{container}{PROCESS}"}


def call_inside(
    invocation: Invocation, engine: str, container: str, resource: str, call: int, host: Host
) -> Invocation:
    """Return the command on *host* that carries out *invocation* in *container*."""
    names = [name for name, _ in invocation.env if name not in _NOT_PASSED]
    names += [secret.name for secret in invocation.secrets]
    program = list(invocation.argv)
    if program[0] == "/bin/sh":  # one of our own agents, which is a shell script
        program[:2] = [f"{TOOLS}/{Path(program[1]).name}"]
    argv = ("/bin/sh", f"{TOOLS}/run", resource, str(call), *program)

    direct = Inside(container, argv, tuple(dict.fromkeys(names)))
    env = {**dict(invocation.env), "PATH": base_environment(host)["PATH"]}

    # A container may change its own parameters, so the host's systemd must not run their command.
    if invocation.unit is not None and invocation.unit.definition:
        invocation = replace(invocation, unit=None)

    can_export = all(_VARIABLE.fullmatch(name) for name in names)
    return replace(
        invocation,
        argv=_engine_argv(engine, "exec", *_env_options(names), container, *argv),
        env=tuple(sorted(env.items())),
        recorded=None,
        inside=direct if can_export else None,
    )


def monitor_inside(invocation: Invocation, container: str) -> Invocation:
    """Return the monitor of *container* itself, which its init process can run directly.

    It succeeds only while the container is running and can start programs, like the agent's check.
    """
    direct = Inside(container, ("/bin/sh", "-c", "/bin/true || exit 1"))
    return replace(invocation, inside=direct)


def _env_options(names: list[str]) -> list[str]:
    return [word for name in dict.fromkeys(names) for word in ("-e", name)]


def kill_inside(engine: str, container: str, resource: str, call: int, host: Host) -> Invocation:
    """Return the command that kills what is left of a call whose `exec` was killed."""
    arguments = ("exec", container, "/bin/sh", f"{TOOLS}/end", resource, str(call))
    return _host_command(_engine_argv(engine, *arguments), host, 10_000)


def build_pid_query(engine: str, container: str, host: Host) -> Invocation:
    """Return the command that prints the pid of a running container's init process, or 0."""
    # Use the pid that the start has left in a file, once; otherwise ask the engine.
    script = """{ process=$(cat "$PCSX_PROCESS") && rm "$PCSX_PROCESS" && kill -0 "$process"
} 2>/dev/null && echo "$process" || exec "$0" "$@"
"""
    arguments = ("inspect", "--type", "container", "-f", "{{.State.Pid}}", container)
    command = _host_command(("/bin/sh", "-c", script, engine, *arguments), host, 20_000)
    env = dict(command.env) | _process_file(container, host)
    return replace(command, env=tuple(sorted(env.items())))


def control_port_of(container: ActionOrder, connection: ActionOrder) -> int:
    """Return the control port if *container* runs a user-defined command, else 0.

    In Pacemaker, such a command prepares the service and then runs `pacemaker-remoted`, which
    listens on this port.
    """
    command = dict(container.params).get("run_cmd", "")
    port = dict(connection.params).get("port", "")
    return count_of(port) if command not in ("", _REMOTED) else 0


def wait_for(process: int, port: int, host: Host) -> Invocation:
    """Return the command that waits until *process* has opened *port*, for up to 10 s."""
    # In /proc/net/tcp, ports are hexadecimal, and the state 0A is LISTEN.
    script = """turns=100
while [ $turns -gt 0 ] && kill -0 "$0"; do
    ! grep -q ":$1 [0-9A-F:]* 0A " "/proc/$0/net/tcp" "/proc/$0/net/tcp6" || exit 0
    turns=$((turns - 1))
    sleep 0.1
done 2>/dev/null"""
    return _host_command(("/bin/sh", "-c", script, str(process), f"{port:04X}"), host, 12_000)


def watch(process: int, host: Host) -> Invocation:
    """Return the command that exits when *process* does, or times out after an hour."""
    script = 'while kill -0 "$0" 2>/dev/null; do sleep 1; done'
    waiting = _host_command(("/bin/sh", "-c", script, str(process)), host, 3_600_000)
    return replace(waiting, process=process)


def _engine_argv(engine: str, *words: str) -> tuple[str, ...]:
    return ("/bin/sh", "-c", 'exec "$0" "$@"', engine, *words)


def _host_command(argv: tuple[str, ...], host: Host, timeout_ms: int) -> Invocation:
    return Invocation(argv, tuple(sorted(base_environment(host).items())), b"", timeout_ms)
