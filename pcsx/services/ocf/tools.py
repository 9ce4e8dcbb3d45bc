"""Call Pacemaker's tools, such as `crm_attribute`, without starting a process if possible.

Each tool starts Python to run a small launcher, which sends the arguments to the daemon. A
promotion makes eight such calls while clients wait, so the agent runs the launcher in its own
process.
"""

import contextlib
import functools
import io
import os
import re
from collections.abc import Callable, Iterator, Mapping
from importlib.machinery import SourcelessFileLoader
from types import ModuleType
from typing import Final

from pcsx.common.health import WAKE_PREFIX, AgentHealth
from pcsx.services.ocf.call import ActionFailed, as_caller
from pcsx.system.programs import run_program

_EXIT_OUTDATED: Final = 103
_EXIT_NOT_SET: Final = 105

type _Launcher = Callable[[str, list[str]], int | None]


class OutdatedValue(ActionFailed):
    """A change was refused, because it was based on a value that has since been replaced."""


def call_tool(name: str, *arguments: str) -> str:
    """Return the output of a tool, empty for a value that is not set; or raise `ActionFailed`."""
    directory = os.environ.get("HA_SBIN_DIR", "")
    with as_caller():
        status, output, errors = _call(directory, name, arguments)
    if status not in (0, _EXIT_NOT_SET):
        failure = OutdatedValue if status == _EXIT_OUTDATED else ActionFailed
        raise failure(errors.strip() or f"{name} exited with status {status}")
    return output.strip()


def publish_attribute(name: str, value: str) -> bool:
    """Set a private attribute of this node, and return whether it changed. "" deletes it.

    Only the cluster knows what it has. A local note of the last value could outlive the attribute.
    """
    tool = ("attrd_updater", f"--name={name}")
    current = call_tool(*tool, "--query")
    if current.endswith(f'value="{value}"') or not (current or value):
        return False

    call_tool(*tool, "--private", f"--update={value}" if value else "--delete")
    return True


def wake_peers() -> None:
    """Have the other instances of this clone run their monitors now."""
    resource = os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]
    tool = ("attrd_updater", f"--name={WAKE_PREFIX}{resource}")
    is_odd = call_tool(*tool, "--query").endswith('value="1"')
    call_tool(*tool, "--private", f"--update={2 if is_odd else 1}")


def publish_score(resource: str, score: str) -> None:
    """Set this node's promotion score; an empty one deletes it."""
    tool = ("crm_attribute", f"--promotion={resource}", "--lifetime=reboot")
    if call_tool(*tool, "--query", "--quiet") != score:  # any write restarts the transition
        call_tool(*tool, f"--update={score}" if score else "--delete")


def publish_health(resource: str, health: AgentHealth) -> None:
    """Show *health* beside this node's instance in the status; an empty one removes it."""
    line, fields = health.attribute_values()
    publish_attribute(f"pcsx-report-{resource}", fields)
    publish_attribute(f"pcsx-health-{resource}", line)


def read_node_addresses() -> dict[str, str]:
    """Return the address of each cluster node on the first link, by the node's name."""
    keys = call_tool("corosync-cmapctl", "nodelist")
    names = dict(re.findall(r"^nodelist\.node\.(\d+)\.name \(str\) = (.+)$", keys, re.M))
    hosts = re.findall(r"^nodelist\.node\.(\d+)\.ring0_addr \(str\) = (.+)$", keys, re.M)
    return {names[id]: host for id, host in hosts}


def read_lineage() -> str:
    """Return the id of the cluster's log, which `force-new` changes."""
    return _read_own_key("lineage")


def read_failure_timeout_ms() -> int:
    """Return how long a node may be silent before it counts as failed."""
    return int(_read_own_key("failure_timeout") or 0)


def _read_own_key(name: str) -> str:
    keys = call_tool("corosync-cmapctl", f"nodelist.pcsx.{name}")
    return "".join(re.findall(rf"^nodelist\.pcsx\.{name} \(\w+\) = (\w+)$", keys, re.M))


def read_virtual_ip() -> str:
    """Return the virtual IP that follows this database's primary, if it is known."""
    resource = os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]
    try:
        text = call_tool("cibadmin", "--query", "--scope=configuration")
    except ActionFailed, OSError:
        return ""
    for id in (f"{resource.removesuffix('-server')}-ip", *_find_followers(text, resource)):
        element = rf'(?s)<primitive\b[^>]* id="{re.escape(id)}"[^>]*(?<!/)>.*?</primitive>'
        primitive = re.search(element, text)
        ip = primitive and re.search(r'<nvpair(?=[^>]* name="ip")[^>]* value="(.*?)"', primitive[0])
        if ip:
            return ip[1]
    return ""


def _find_followers(configuration: str, resource: str) -> Iterator[str]:
    """Yield the resources that must run with the primary of *resource*, whatever their names."""
    clones = re.findall(r'(?s)<clone\b[^>]* id="(.*?)"(.*?)</clone>', configuration)
    clone = next((id for id, content in clones if f' id="{resource}"' in content), resource)
    for element in re.findall(r"<rsc_colocation\b[^>]*>", configuration):
        colocation = dict(re.findall(r'([\w-]+)="(.*?)"', element))
        if is_with_primary(colocation, clone):
            yield colocation["rsc"]


def is_with_primary(colocation: Mapping[str, str], clone: str) -> bool:
    """Return whether a *colocation*'s attributes tie its resource to the primary of *clone*."""
    return (
        colocation.get("with-rsc") == clone
        and colocation.get("with-rsc-role") in ("Promoted", "Master")
        and colocation.get("score") in ("INFINITY", "+INFINITY")
    )


def _call(directory: str, name: str, arguments: tuple[str, ...]) -> tuple[int, str, str]:
    if launcher := _load_launcher(directory):
        output = io.StringIO()
        errors = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(errors):
            status = launcher(name, list(arguments))
        if status is not None:  # otherwise the launcher did nothing, and the full tool is needed
            return status, output.getvalue(), errors.getvalue()
    argv = [os.path.join(directory, name), *arguments]
    result = run_program(argv)
    return result.returncode, result.stdout, result.stderr


@functools.cache
def _load_launcher(directory: str) -> _Launcher | None:
    """Return the launcher's `main`, if it is in *directory* and was built for this Python."""
    if not os.path.isabs(directory):  # root must not run a file from the working directory
        return None
    module = ModuleType("launcher")
    try:
        SourcelessFileLoader("launcher", f"{directory}/.launcher.pyc").exec_module(module)
    except OSError, ImportError:
        return None
    launcher: _Launcher = module.main
    return launcher
