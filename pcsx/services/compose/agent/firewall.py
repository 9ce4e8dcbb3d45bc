"""Notice that a reload of the firewall has removed Docker's rules, and have them restored.

Docker creates its chains only when its daemon starts. Without them, it can neither create a network
nor publish a port, although its running containers may seem fine. Podman adds its rules each time.
"""

import fcntl
import os
import re
import shutil
from contextlib import suppress
from typing import Final

from pcsx.services.compose.agent import processes
from pcsx.services.compose.agent.engine import Engine
from pcsx.services.compose.agent.record import locate_file
from pcsx.services.compose.config import DOCKER
from pcsx.services.compose.config_stack import FirewallState, Stack

_RULES: Final = {"nat": r"-A PREROUTING .*-j DOCKER", "filter": r"-N DOCKER"}
"""A line that each table has as long as Docker's rules are intact."""
_OTHER_FIREWALL: Final = re.compile(r"--iptables=(false|0)|--firewall-backend[=\0]nftables")


def check_firewall(engine: Engine, stack: Stack) -> FirewallState:
    """Return whether Docker has the rules that *stack* needs, or would get them from a start."""
    if not _has_lost_rules(engine, stack):
        return "intact"
    return "repairable" if _find_daemon_unit() and _is_idle(engine) else "lost"


def repair_firewall(engine: Engine, stack: Stack) -> None:
    """Restart Docker if it has lost its rules, unless that would affect any container."""
    if not _has_lost_rules(engine, stack):
        return

    # Otherwise another stack's start could restart the daemon once more, below these containers.
    with open(locate_file("docker", "lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if check_firewall(engine, stack) == "repairable":
            engine.run(["systemctl", "restart", "--", _find_daemon_unit()])


def _has_lost_rules(engine: Engine, stack: Stack) -> bool:
    is_bridged = not all(service.uses_host_network for service in stack.services)
    if not (engine.name == DOCKER and is_bridged and _uses_iptables()):
        return False

    # A Docker from a snap may use the other backend. Asking for an unused one would load modules.
    backends = ["iptables", "iptables-nft"]
    if os.path.exists(processes.PROC / "net/ip_tables_names"):
        backends.append("iptables-legacy")

    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin:/sbin"
    programs = [program for name in backends if (program := shutil.which(name, path=path))]
    return bool(programs) and not any(_has_rules(engine, program) for program in programs)


def _has_rules(engine: Engine, program: str) -> bool:
    return all(
        re.search(rf"(?m)^{rule}$", engine.run([program, "-w", "-t", table, "-S"]).out)
        for table, rule in _RULES.items()
    )


def _uses_iptables() -> bool:
    settings = processes.read_daemon_settings()
    if not settings.get("iptables", True) or settings.get("firewall-backend") == "nftables":
        return False

    command = _read_daemon_file("cmdline")
    return bool(command) and not _OTHER_FIREWALL.search(command)


def _find_daemon_unit() -> str:
    unit = re.search(
        r"(?m)/system\.slice/([\w.-]*docker[\w.-]*\.service)$", _read_daemon_file("cgroup")
    )
    return unit[1] if unit else ""


def _read_daemon_file(name: str) -> str:
    with suppress(OSError):
        if (pid := processes.find_daemon()) is not None:
            return (processes.PROC / str(pid) / name).read_text(errors="replace")
    return ""


def _is_idle(engine: Engine) -> bool:
    """Return whether a restart of the daemon would neither stop a container nor start one."""
    ids = engine.call("ps", "--all", "--quiet").split()
    if not ids:
        return True

    # `always` also starts a container that an administrator has stopped.
    template = "--format={{.State.Running}} {{.HostConfig.RestartPolicy.Name}}"
    words = engine.call("container", "inspect", template, *ids).split()
    return "true" not in words and "always" not in words
