"""The start of the brain process: loads its code and its stored state, and runs the node.

The supervisor and the heart do not import this module, and so they stay small.
"""

import asyncio
import gc
import os
import random
import socket
import sys

from pcsx import __version__
from pcsx.agents.invoke import Host
from pcsx.daemon.io import containers, environment, process_groups, started, stored_node
from pcsx.daemon.io.fips_mode import usable_suites
from pcsx.daemon.io.lease.deadline import SharedDeadline
from pcsx.daemon.io.state import StateDirectory
from pcsx.daemon.io.state_lock import REPAIR_HINT
from pcsx.daemon.io.supervisor import EXIT_CANNOT_RUN, ProcessGroupNames
from pcsx.daemon.io.worker import WorkerProcess
from pcsx.daemon.io.world import World, log
from pcsx.daemon.node import Brain
from pcsx.daemon.ports.dialogue import LocalEndpoint
from pcsx.daemon.remote.credentials import RemoteCredentials
from pcsx.daemon.remote.node_side.remote_node import RemoteNode
from pcsx.daemon.settings import Settings
from pcsx.errors import PcsxError
from pcsx.ring.port import Priority
from pcsx.status.build import state_of
from pcsx.system import handover_file
from pcsx.system.imports import complete_imports
from pcsx.system.priority import raise_priority, raise_session_priority
from pcsx.system.watchdog import allow_reset
from pcsx.tools.local.directory import place


def run_brain(
    settings: Settings,
    heart: socket.socket,
    supervisor: socket.socket,
    notify: str,
    *,
    deadline: SharedDeadline | None,
    is_system_daemon: bool,
) -> int:
    """Run the brain, in the cluster whose state is on this disk, if any. Return its exit status."""
    complete_imports()  # a failing disk must not stall the event loop

    # Later garbage collections skip what is loaded by now, which keeps their pauses short.
    gc.collect()
    gc.freeze()

    sys.setswitchinterval(0.0005)  # a busy thread yields to the event loop within 0.5 ms
    state = StateDirectory(settings.state_dir, settings.run_dir)
    worker = WorkerProcess(state_of)
    if settings.realtime:
        raise_priority()
        if os.getsid(0) == os.getppid():  # otherwise the session may be a user's terminal
            raise_session_priority()

    if notify:
        os.environ["NOTIFY_SOCKET"] = notify
    groups = ProcessGroupNames(supervisor, f"{settings.run_dir}/{process_groups.PLACE}")
    allow_reset(settings.run_dir)
    host = _build_host(settings, is_system_daemon=is_system_daemon)

    def local_endpoint() -> LocalEndpoint:
        """Return this node's identity. It is reread each time, because the key may have changed."""
        return LocalEndpoint(
            settings.name,
            settings.address,
            settings.port,
            state.identity(),
            __version__,
            suites=usable_suites(),
        )

    def remote_node(credentials: RemoteCredentials) -> RemoteNode:
        """Return the daemon of the remote node that has these *credentials*."""
        nonce = int.from_bytes(os.urandom(7), "big")
        return RemoteNode(local_endpoint(), credentials, nonce, host=host, entropy=os.urandom)

    world = World(
        settings,
        state,
        heart,
        worker,
        group_begins=groups.begin,
        group_ends=groups.end,
        remote_node=remote_node,
        deadline=deadline,
    )

    try:
        stored = stored_node.read(state, log)
    except PcsxError as error:
        log("main", f"{error}. {error.hint}", Priority.ERROR)
        return EXIT_CANNOT_RUN
    except OSError as error:
        path = error.filename or settings.state_dir
        log("main", f"{path} cannot be used: {error.strerror}. {REPAIR_HINT}", Priority.ERROR)
        return EXIT_CANNOT_RUN

    if stored.credentials is not None:  # this machine is a remote node
        return _run(world, remote_node(stored.credentials), cluster="")

    # A member has a `boot_record`. A stopped node has `away`, its cluster's last configuration.
    node = Brain(
        local_endpoint(),
        host=host,
        random=random.Random(os.urandom(16)),
        entropy=os.urandom,
        boot_record=stored.boot_record,
        away=stored.away,
        copy_reason=stored.copy_reason,
        away_cib=state.last_cib(state.cluster()) if stored.away is not None else None,
        discovery=settings.discovery,
    )
    return _run(world, node, state.cluster() if stored.boot_record is not None else "")


def _run(world: World, node: Brain | RemoteNode, cluster: str) -> int:
    """Run *node* until it exits. *cluster* is the UUID of the cluster that it enters, or empty."""
    try:
        return asyncio.run(world.run(node, cluster))
    except OSError as error:
        # Only errors from opening the local socket or the TCP port arrive here.
        log("main", f"{error}")
        return EXIT_CANNOT_RUN


def _build_host(settings: Settings, *, is_system_daemon: bool) -> Host:
    """Prepare the agents' directories and tools; return what agents need to know of this node."""
    agents_dir = os.path.join(settings.run_dir, "agents")
    os.makedirs(agents_dir, exist_ok=True)

    # The tools go into the first of these directories that works; /run may be mounted noexec.
    tool_dirs = [os.path.join(path, "compat") for path in (settings.run_dir, settings.state_dir)]
    if settings.state_dir == Settings().state_dir:
        # Only root may enter the state directory, and booth calls the tools as hacluster.
        tool_dirs.insert(1, f"{settings.state_dir}-tools/compat")
    tools, fault = place(tuple(map(os.path.abspath, tool_dirs)), node=settings.name)
    if fault:
        log("main", f"agents cannot call crm_attribute and other tools: {fault}")

    return Host(
        node=settings.name,
        ocf_root=settings.agents_root,
        run_dir=settings.run_dir,
        rsc_tmp="/run/resource-agents" if is_system_daemon else agents_dir,
        var_run="" if is_system_daemon else agents_dir,
        compat_dir=tools,
        compat_fault=fault,
        containers=os.path.abspath(os.path.join(settings.state_dir, containers.PLACE)),
        container_pipes=os.path.abspath(os.path.join(settings.run_dir, containers.PLACE)),
        started=started.read(settings.run_dir),
        saved_attributes=handover_file.read(settings.run_dir),
        environment=environment.read(os.environ),
        extra=(("PCSX_SOCKET", os.path.abspath(settings.socket_path)),),
    )
