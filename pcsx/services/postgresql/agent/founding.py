"""Check a node before the server starts, and create or adopt the cluster's first database.

The node in the parameter `first` does that if the cluster has no *record* of a database yet. The
other nodes then clone it.
"""

import os
import re
import shutil
import signal

from pcsx.services.ocf.call import NOT_INSTALLED, ActionFailed, as_caller, get_parameter
from pcsx.services.ocf.files import read
from pcsx.system.files import sync
from pcsx.system.polling import wait_until

from .adoption import RECOVERY_LEFTOVERS, adoption_error
from .cluster import Cluster
from .configuration import FILES
from .hba import ACCESS, decode_rules, has_replication_rules, rules_in
from .networks import find_routed_networks
from .parameters import VERSION_MIN
from .role import create_role
from .rules import NO_NODES, DatabaseRecord
from .server import CREATED, LocalServer
from .settings import parse_file, unmet_requirement


def check_node(server: LocalServer, cluster: Cluster, record: DatabaseRecord | None) -> None:
    """Raise `ActionFailed` with the fix if the server cannot start on this node."""
    parameters = server.parameters
    data = server.data
    version = re.search(r"\d+", server.run("postgres", "--version"))
    if version is None or int(version[0]) < VERSION_MIN:
        raise ActionFailed(f"PostgreSQL {VERSION_MIN} or later is required", NOT_INSTALLED)

    parent = os.path.dirname(data)
    if not os.access(parent, os.W_OK) or os.path.ismount(data):
        raise ActionFailed(
            f"{data} must not be a mount point, and its parent directory must be writable by "
            f"{parameters.account.pw_name}, because base backups are created in that directory",
            NOT_INSTALLED,
        )

    # A running server is asked too, before a change of its port restarts it. Its port is in line 4.
    own_port = read(f"{data}/postmaster.pid").split("\n")[3:4] if server.postmaster() else []
    port = int(parameters.port)
    if own_port != [str(port)] and _is_port_in_use(port):
        raise ActionFailed(
            f"another server is using port {parameters.port}. If it is the package's default "
            "server, run: systemctl disable --now postgresql",
            NOT_INSTALLED,
        )

    # A rewind moves the file aside for a while.
    has_fallback = bool(parameters.version) and server.configuration.has_accepted(FILES)
    if get_parameter("config") and not os.path.exists(parameters.config) and not has_fallback:
        raise ActionFailed(f"{parameters.config} does not exist", NOT_INSTALLED)

    if not server.is_blank() and not server.is_marked("rewinding"):
        _check_data(server, cluster, record)
    if record is None:
        _check_first_start(server)


def _check_first_start(server: LocalServer) -> None:
    """Report problems during setup that the agent would later work around silently."""
    parameters = server.parameters
    configuration = server.configuration
    if get_parameter("config") or server.has_data():
        lines = configuration.planned_lines()
        values = parse_file("\n".join(line.text for line in lines))
        # Any node can become the primary, and the adoption restarts each existing standby.
        is_standby = server.is_replica() and not server.was_managed()
        error = configuration.startup_error(lines) if is_standby else unmet_requirement(values)
        if error:
            raise ActionFailed(error, NOT_INSTALLED)

        path = configuration.hba_path(values)
        if not has_replication_rules([*decode_rules(get_parameter("hba")), *rules_in(read(path))]):
            raise ActionFailed(f"add these lines to {path}: {'; '.join(ACCESS)}", NOT_INSTALLED)

    is_former_replica = server.is_replica() and server.was_managed()
    is_adopted = parameters.node == parameters.first and server.has_data() and not is_former_replica
    if is_adopted and (error := adoption_error(server)):
        raise ActionFailed(error, NOT_INSTALLED)


def awaits_adoption(server: LocalServer, cluster: Cluster) -> bool:
    """Return whether a server started outside the cluster is running, and is to be adopted."""
    parameters = server.parameters
    is_foreign = bool(server.postmaster()) and not server.has_own_options()
    if is_foreign and server.is_replica() and not server.was_managed():
        return True
    return is_foreign and parameters.node == parameters.first and cluster.record() is None


def stop_for_adoption(server: LocalServer, cluster: Cluster) -> None:
    """Shut down the server to be adopted cleanly, provided that it passes all checks."""
    if (record := cluster.newest_record()) is not None and not server.is_replica():
        return
    # This proves the agent's login. The checks read files, which must be up to date.
    server.sql("CHECKPOINT")
    check_node(server, cluster, record)

    if pid := server.postmaster():
        # The unit would restart it, or its stop command would hit the server that starts next.
        os.makedirs(server.state_dir, mode=0o700, exist_ok=True)
        server.unit.take_out(pid)
        # An immediate shutdown would empty the unlogged tables, so this never escalates to one.
        os.kill(pid, signal.SIGINT)
    if not wait_until(lambda: not server.postmaster(), server.parameters.timeout_s * 0.7):
        raise ActionFailed(f"the server in {server.data} is still shutting down")


def _check_data(server: LocalServer, cluster: Cluster, record: DatabaseRecord | None) -> None:
    parameters = server.parameters
    data = server.data
    if not parameters.version:
        fault = "is not empty, but contains no database"
    elif record is not None:
        fault = "contains a different database" if server.system() != record.system else ""
    else:
        # Keep a replica of an earlier cluster; an administrator then chooses the primary. Any other
        # standby is compared with the record, once there is one.
        is_kept = parameters.node == parameters.first or server.was_managed() or server.is_replica()
        fault = ""
        if not is_kept:
            fault = f"contains a database, but the cluster's database is on {parameters.first}"

    if fault:
        stop = "stop its server, and " if server.postmaster() else ""
        fix = f"To clone the cluster's database instead, {stop}run: mv {data} {data}.old"
        if record is not None and parameters.node == parameters.first:
            fix = f"To use it instead of the recorded database, run: {cluster.forget}. {fix}"
        raise ActionFailed(f"{data} {fault}. {fix}", NOT_INSTALLED)


def _is_port_in_use(port: int) -> bool:
    with as_caller():  # imported late, because it would slow every monitor
        import socket

    with socket.socket() as test:
        test.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            test.bind(("", port))
        except OSError:
            return True
    return False


def create_first_database(server: LocalServer, cluster: Cluster) -> None:
    """Create or adopt the first database, unless the cluster has one, and record it."""
    parameters = server.parameters
    if server.is_replica() or cluster.newest_record() is not None:
        return
    if server.is_blank():
        _run_initdb(server)
        server.mark(CREATED)
    server.configuration.disable_in_auto_file(RECOVERY_LEFTOVERS)
    server.configure()
    create_role(server)
    record = DatabaseRecord(server.system(), parameters.node, NO_NODES, parameters.mode == "async")
    cluster.store(record, replacing=None)


def _run_initdb(server: LocalServer) -> None:
    new = f"{server.data}.copy"
    shutil.rmtree(new, ignore_errors=True)
    server.run(
        "initdb",
        f"--pgdata={new}",
        "--data-checksums",
        "--encoding=UTF8",
        "--locale=C.UTF-8",
        "--auth-local=peer",
        "--auth-host=scram-sha-256",
        "--no-sync",
    )

    # `samenet` matches no other machine where each has a /32.
    networks = ["samenet", *find_routed_networks()]
    rules = [*ACCESS, *(f"host all all {network} scram-sha-256" for network in networks)]
    with open(f"{new}/pg_hba.conf", "a") as file:
        file.write("\n".join(["", "# Added by pcsx when it created the database.", *rules, ""]))

    # Only a complete database gets the data directory's name.
    server.flush_new_data(new)
    os.rename(new, server.data)
    sync(os.path.dirname(server.data))
