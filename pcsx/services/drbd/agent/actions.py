"""The actions of the agent that encrypts a DRBD resource."""

import contextlib
import os
import re
import shutil
import time
from collections.abc import Callable
from typing import Final

from pcsx.common.health import AgentHealth, warning
from pcsx.services.ocf.call import (
    NOT_CONFIGURED,
    NOT_INSTALLED,
    NOT_RUNNING,
    OK,
    ActionFailed,
    get_parameter,
    is_probe,
    run_action,
)
from pcsx.services.ocf.files import read
from pcsx.services.ocf.instance_state import InstanceState
from pcsx.services.ocf.tools import call_tool, publish_attribute, read_node_addresses
from pcsx.services.volume.agent import encryption
from pcsx.services.volume.agent.encryption import MirrorLink
from pcsx.system.programs import run_program

from .link import LinkStage, choose_stage, parse_link

_AGREE_S: Final = 12
"""How long a start waits for the keys. The peer's monitor must run twice."""
_POLL_S: Final = 0.2


def _link_name() -> str:
    return f"drbd.{get_parameter('drbd_resource')}"


def _attribute() -> str:
    return f"pcsx-stage-{_link_name()}"


def _read_link() -> MirrorLink:
    resource = get_parameter("drbd_resource")
    if not re.fullmatch(r"\w[\w.+-]*", resource):
        raise ActionFailed("drbd_resource must be the name of a DRBD resource", NOT_CONFIGURED)
    if not shutil.which("drbdadm"):
        raise ActionFailed("drbd-utils is not installed", NOT_INSTALLED)

    command = ("drbdadm", "dump-xml", resource)
    result = run_program(command)
    if result.returncode:
        raise ActionFailed(f"DRBD cannot read the configuration of {resource}", NOT_INSTALLED)

    node = os.environ.get("PCSX_NODE", "")
    return parse_link(result.stdout, _link_name(), node, read_node_addresses())


def _read_stages() -> dict[str, LinkStage]:
    listing = call_tool("attrd_updater", "--query", "--all", f"--name={_attribute()}")
    values = re.findall(r'host="([^"]+)" value="([0-3])"$', listing, re.MULTILINE)
    return {node: LinkStage(int(value)) for node, value in values}


def _is_connected(port: int) -> bool:
    """Return whether a TCP connection from or to *port* is established, which is state 01."""
    connection = rf"(?m)^ *\d+: (\w+:{port:04X} \w+:\w+|\w+:\w+ \w+:{port:04X}) 01 "
    return bool(re.search(connection, read("/proc/net/tcp") + read("/proc/net/tcp6")))


def _advance(link: MirrorLink) -> AgentHealth:
    """Take the next step, and return the health. It is fine without a peer, or once all is done."""
    stages = _read_stages()
    own = stages.get(link.node, LinkStage.CLEAR)
    peer = stages.get(link.peer, LinkStage.CLEAR)

    has_received = encryption.has_received(link)
    if own is not LinkStage.CLOSED:  # this spares a busy server the list of its connections
        is_connected = _is_connected(link.port)
        own = choose_stage(own, peer, has_received=has_received, is_connected=is_connected)

    state = encryption.protect(
        link, encrypts=own >= LinkStage.SENDS, drops_clear_text=own is LinkStage.CLOSED
    )
    publish_attribute(_attribute(), str(own.value))

    if state.fault or (own is LinkStage.CLOSED and link.peer not in stages):
        return warning(state.fault)

    # The peer learns from this packet that the way is open, even while DRBD sends nothing.
    if state.has_keys and peer is not LinkStage.CLOSED:
        encryption.send_probe(link)

    if own is not LinkStage.CLOSED:
        return warning(f"DRBD is still in clear text; check UDP port {link.port} to {link.peer}")
    if not state.has_keys:
        return warning(f"waiting for the keys of {link.peer}")
    return AgentHealth()


def _validate() -> int:
    link = _read_link()
    try:
        encryption.check_kernel(f"trial {os.getpid()}", link.address)
    except ActionFailed as failure:
        raise ActionFailed(str(failure), NOT_INSTALLED) from None
    return OK


def _start() -> int:
    link = _read_link()
    InstanceState().mark_started()

    deadline_s = time.monotonic() + _AGREE_S
    while (health := _advance(link)).severity and time.monotonic() < deadline_s:
        time.sleep(_POLL_S)

    InstanceState().report(health)
    return OK


def _stop() -> int:
    encryption.unprotect(_link_name())
    with contextlib.suppress(ActionFailed):
        publish_attribute(_attribute(), "")
    InstanceState().mark_stopped()
    return OK


def _monitor() -> int:
    instance = InstanceState()
    if not instance.is_started():
        return NOT_RUNNING

    # A restart would not help, and would open the port for a moment.
    if not is_probe():
        try:
            instance.report(_advance(_read_link()))
        except (ActionFailed, OSError) as failure:
            instance.report(warning(str(failure)))
    return OK


_ACTIONS: Final[dict[str, Callable[[], int]]] = {
    "start": _start,
    "stop": _stop,
    "monitor": _monitor,
    "validate-all": _validate,
}


def main(action: str) -> int:
    """Run *action*, and return its exit status."""
    return run_action(action, _ACTIONS, os.path.dirname(__file__))
