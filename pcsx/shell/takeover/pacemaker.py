"""Query and change the Pacemaker cluster on this machine, through its own tools."""

import tempfile
import time
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Final, NamedTuple
from xml.etree import ElementTree

from pcsx.cib.document import Cib
from pcsx.cib.nodes.members import members_of
from pcsx.cib.pacemaker.upgrade import NEWEST
from pcsx.errors import Failed
from pcsx.protocol import SetupNode
from pcsx.shell.foreign.corosync_nodes import nodes_of, read_corosync_conf
from pcsx.shell.pacemaker.tools import call
from pcsx.shell.takeover.compare import MAINTENANCE, online_nodes, with_maintenance
from pcsx.system.files import write_atomically
from pcsx.system.polling import wait_until
from pcsx.system.processes import PACEMAKER, running_services

_SYSTEMD_DIR: Final = "/run/systemd/system"
STORED_CIB: Final = Path("/var/lib/pacemaker/cib/cib.xml")
_SCHEMAS: Final = Path("/usr/share/pacemaker")
_STOPPING_TASKS: Final = {"stop": "stop", "demote": "demote", "migrate_to": "migrate"}
"""The operations that interrupt a service, each with its verb."""


class PlannedStop(NamedTuple):
    """Pacemaker would *verb* (stop, demote, migrate) *resource* on *node*, or fence that node."""

    verb: str
    resource: str
    node: str

    @property
    def sentence(self) -> str:
        """Return the action in words."""
        place = f"{self.resource} on {self.node}" if self.resource else self.node
        return f"{self.verb} {place}"


def configuration() -> Cib:
    """Return the CIB of the running Pacemaker, including the status section."""
    try:
        return Cib.from_bytes(call("cibadmin", "--query").encode())
    except Failed as error:
        hint = (
            "Run this command on a machine where Pacemaker is running. To check, run: systemctl "
            "status pacemaker"
        )
        raise Failed(f"cannot read Pacemaker's configuration: {error}", hint) from error


def configuration_if_whole() -> Cib | None:
    """Return the CIB if Pacemaker is running on all of its nodes, and otherwise None."""
    if not running_services(PACEMAKER):
        return None
    try:
        cib = configuration()
    except Failed:
        return None
    online = online_nodes(cib)
    return cib if online and all(name in online for _, name in members_of(cib)) else None


def stored_configuration() -> Cib:
    """Return the CIB with which Pacemaker would start on this node."""
    try:
        return Cib.from_bytes(STORED_CIB.read_bytes())
    except OSError as error:
        raise Failed(f"cannot read {STORED_CIB}: {error.strerror}") from error


def newest_schema() -> str:
    """Return the newest schema that both pcsx and the installed Pacemaker know."""
    major, _, minor = NEWEST.rpartition(".")
    names = (f"{major}.{number}" for number in range(int(minor), -1, -1))
    return next((name for name in names if (_SCHEMAS / f"{name}.rng").exists()), NEWEST)


def load(cib: Cib) -> None:
    """Give Pacemaker on this node the configuration *cib*, whether it is running or not."""
    if not running_services(PACEMAKER):
        _store(cib)
        return
    version = {name: cib.tree.get(name, "") for name in ("validate-with", "admin_epoch")}
    text = ElementTree.tostring(ElementTree.Element("cib", version), encoding="unicode")
    call("cibadmin", "--modify", "--xml-text", text)
    with tempfile.NamedTemporaryFile(suffix=".xml") as file:
        Path(file.name).write_bytes(cib.to_bytes())
        call("cibadmin", "--replace", "--scope=configuration", f"--xml-file={file.name}")


def _store(cib: Cib) -> None:
    try:
        old = STORED_CIB.stat()
        # Pacemaker accepts a file without a checksum, but replaces one with a wrong checksum by
        # an older backup.
        STORED_CIB.with_name("cib.xml.sig").unlink(missing_ok=True)
        write_atomically(STORED_CIB, cib.to_bytes(), owner=(old.st_uid, old.st_gid))
    except OSError as error:
        raise Failed(f"cannot write {STORED_CIB}: {error.strerror}") from error


def simulate_stops(cib: Cib, online: Collection[str]) -> list[PlannedStop]:
    """Return how Pacemaker's own scheduler would interrupt services once maintenance ends.

    Fencing a node that is not *online* is not included, because that recovers its services.
    """
    with tempfile.TemporaryDirectory() as directory:
        source = Path(directory, "cib.xml")
        graph = Path(directory, "graph.xml")
        source.write_bytes(with_maintenance(cib, "false").to_bytes())
        try:
            call("crm_simulate", "--run", f"--xml-file={source}", f"--save-graph={graph}")
        except Failed as error:
            raise Failed(f"Pacemaker does not accept the configuration: {error}") from error
        return stops_in(ElementTree.fromstring(graph.read_bytes()), online)


def stops_in(graph: ElementTree.Element, online: Collection[str]) -> list[PlannedStop]:
    """Return the actions of a transition *graph* that interrupt a service on a node *online*."""
    stops = set()
    for action in graph.iterfind("synapse/action_set/*"):
        task = action.get("operation", "")
        node = action.get("on_node", "")
        resource = action.find("primitive")
        if node not in online:
            continue
        if task == "stonith" and action.find("attributes[@CRM_meta_stonith_action='on']") is None:
            stops.add(PlannedStop("fence", "", node))
        elif task in _STOPPING_TASKS and resource is not None and not _is_fence_device(resource):
            stops.add(PlannedStop(_STOPPING_TASKS[task], resource.get("id", ""), node))
    return sorted(stops)


def _is_fence_device(resource: ElementTree.Element) -> bool:
    return resource.get("class") == "stonith"


def has_systemd() -> bool:
    """Return whether systemd is running on this machine."""
    return Path(_SYSTEMD_DIR).is_dir()


def runs_sbd() -> bool:
    """Return whether sbd is running on this machine; raise `Failed` if systemd does not respond.

    A takeover that overlooked sbd would stop it, and leave the cluster without fencing.
    """
    if not has_systemd():
        return False
    state = call("systemctl", "show", "--property=ActiveState", "--value", "sbd.service")
    return state.strip() in ("active", "activating", "reloading")


def set_maintenance(value: str) -> None:
    """Set maintenance-mode in the running Pacemaker; an empty value removes it."""
    change = ["--update", value] if value else ["--delete"]
    call("crm_attribute", "--type", "crm_config", "--name", MAINTENANCE, *change)


def wait_until_idle(limit_s: float) -> None:
    """Wait until no operation is in progress; retry, as a busy Pacemaker may drop a request."""
    deadline = time.monotonic() + limit_s
    while True:
        left_s = max(1, int(deadline - time.monotonic()))
        try:
            call("crm_resource", "--wait", f"--timeout={left_s}", limit_s=left_s + 10)
            return
        except Failed:
            if time.monotonic() >= deadline:
                raise
            time.sleep(1)


def wait_until_responding(limit_s: float) -> None:
    """Wait until Pacemaker on this node has read its CIB."""
    wait_until_online((), limit_s)


def wait_until_online(names: Collection[str], limit_s: float) -> None:
    """Wait until the nodes *names* have joined Pacemaker."""
    reason = ""

    def is_online() -> bool:
        nonlocal reason
        try:
            missing = sorted({*names} - {*online_nodes(configuration())})
        except Failed as error:
            reason = str(error)
            return False
        reason = f"it is waiting for {', '.join(missing)}"
        return not missing

    if not wait_until(is_online, limit_s, step_s=0.5):
        raise Failed(
            f"Pacemaker has not recovered after {limit_s:.0f} s: {reason}",
            "For details, run: crm_mon -1",
        )


def read_cluster_nodes(path: str, names: Mapping[str, str]) -> tuple[str, tuple[SetupNode, ...]]:
    """Return the name and the nodes of the cluster in the corosync.conf at *path*.

    *names* maps Pacemaker's node ids to node names.
    """
    root = read_corosync_conf(path)
    name = "cluster"
    for section in root.inside:
        if section.name == "totem":
            name = dict(section.keys).get("cluster_name") or name
    nodes = tuple(SetupNode(*node) for node in nodes_of(root, names))
    if not nodes:
        raise Failed(
            f"{path} does not list any nodes",
            "Create the cluster manually: pcsx cluster setup NAME NODE=ADDRESS...",
        )
    return name, nodes
