"""Take a PostgreSQL or Redis database out of the cluster, and leave it running.

Each step can be repeated, so running the command again finishes an interrupted release.
"""

from collections.abc import Mapping, Set
from typing import Final

from pcsx.catalog.model import parse_key
from pcsx.catalog.tables import ADDRESS_AGENTS, ADDRESS_MOVERS, DATABASE_AGENTS
from pcsx.cib.document import Cib
from pcsx.cib.edit import read, resources
from pcsx.cib.objects.base import attributes_of
from pcsx.cib.properties.attributes import outermost
from pcsx.cib.resources.agents import virtual_ip_in
from pcsx.errors import Failed, unknown
from pcsx.pe.read.parameters import params_of
from pcsx.replies import AgentReply
from pcsx.services.ocf.handover import ReleasedServer
from pcsx.services.ocf.tools import is_with_primary
from pcsx.shell.change.temporary import commit_step, outliving_terminal
from pcsx.shell.core.run import Run
from pcsx.shell.output.running import nodes_of, primitives_of, promoted_on, read_now
from pcsx.shell.procedures.session import ProcedureSession
from pcsx.shell.services.databases.handover import (
    STEP_S,
    AgentCaller,
    await_removal,
    failure_of,
    is_in_handover,
    with_handover,
    without_database,
)
from pcsx.text.json_input import json_value
from pcsx.text.listing import listed
from pcsx.text.typed_json import decode

_AGENTS: Final = frozenset(map(":".join, DATABASE_AGENTS))


def find_databases(cib: Cib) -> dict[str, str]:
    """Return the primitive of each database that can be released, by the id of its clone."""
    servers = (id for id, agent in read.agents_everywhere(cib) if agent in _AGENTS)
    return {outermost(cib, server): server for server in servers}


def find_virtual_ips(cib: Cib, clone: str) -> list[str]:
    """Return the virtual IPs that follow the primary of *clone*, whatever their names are now."""
    colocations = cib.tree.iterfind("configuration/constraints/rsc_colocation")
    ties = map(attributes_of, colocations)
    followers = {tie.get("rsc") for tie in ties if is_with_primary(tie, clone)}
    return [
        id
        for id, agent in read.agents_everywhere(cib)
        if id == f"{clone}-ip" or (id in followers and _is_address(agent))
    ]


def _is_address(agent: str) -> bool:
    # Without its primary, a route would point the clients at whichever node it happens to run on.
    return agent.rpartition(":")[2] in ADDRESS_AGENTS or parse_key(agent) in ADDRESS_MOVERS


def find_tied_resources(cib: Cib, ids: Set[str]) -> list[str]:
    """Return the other resources that share a constraint with one of *ids*."""
    tied: set[str] = set()
    for constraint in cib.tree.iterfind("configuration/constraints/*"):
        names = {constraint.get(key, "") for key in ("rsc", "with-rsc", "first", "then")}
        names |= {reference.get("id", "") for reference in constraint.iter("resource_ref")}
        if not names.isdisjoint(ids):
            tied |= names
    return sorted(tied.difference(ids, [""]))


def _caller_for(cib: Cib, id: str, node: str, **more: str) -> AgentCaller:
    work = read_now(cib)
    primitive = primitives_of(work, id)[0]
    params = params_of(work, primitive, work.nodes_by_name[node.lower()])
    return AgentCaller(":".join(primitive.agent), id, {**params, **more})


def _read_result(reply: AgentReply) -> ReleasedServer:
    try:
        return decode(ReleasedServer, json_value(reply["stdout"]))
    except ValueError:
        return ReleasedServer(unit="", fault="the agent's reply is invalid")


class DatabaseRelease:
    """The release of the database *id*. Creating it raises `Failed` if it could not succeed."""

    def __init__(self, run: Run, id: str) -> None:
        self._run = run
        self._session = ProcedureSession(run, is_procedure=False)
        self._cib = cib = self._session.cib()
        if id not in (databases := find_databases(cib)):
            hint = f"Databases: {', '.join(databases) or 'none'}"
            raise Failed(*unknown("PostgreSQL or Redis database", id, [*databases], hint))
        self._id = id
        self._server = databases[id]
        if len(primaries := promoted_on(cib, self._server)) != 1:
            raise Failed(f"{id} has no primary to leave behind", f"pcsx why {id}")
        self._primary = primaries[0]
        self._replicas = [node for node in nodes_of(cib, self._server) if node != self._primary]
        self._addresses = find_virtual_ips(cib, id)
        self._kept_addresses = [
            vip for vip in self._addresses if nodes_of(cib, vip) == [self._primary]
        ]
        self._results: dict[str, ReleasedServer] = {}
        """How each node's server runs afterwards; until its release, what the check expects."""
        self._check()

    def _caller(self, node: str) -> AgentCaller:
        roles = {"primary": self._primary, "replicas": " ".join(self._replicas)}
        return _caller_for(self._cib, self._server, node, **roles)

    def _check(self) -> None:
        if self._run.confirm_s:
            raise Failed("--confirmed does not apply, because a release cannot be undone")
        is_managed = all(rsc.managed for rsc in primitives_of(read_now(self._cib), self._server))
        if not (is_managed or is_in_handover(self._cib, self._server)):
            # Somebody may have switched over by hand since the cluster last looked.
            raise Failed(f"{self._id} is unmanaged or in maintenance, so its roles are not known")
        for node in (self._primary, *self._replicas):
            reply = self._caller(node).call("release-check", node)
            if reason := failure_of(reply):
                ban = f"To go on without this replica: pcsx resource ban {self._id} {node} --wait"
                raise Failed(f"on {node}, {reason}", "" if node == self._primary else ban)
            self._results[node] = _read_result(reply)

    def carry_out(self) -> None:
        """Release the servers, delete the resources, and report what is left."""
        run = self._run
        for id in find_tied_resources(self._cib, {self._id, self._server, *self._addresses}):
            hint = f"To pin it: pcsx constraint location {id} prefers {self._primary}"
            run.warn(
                f"{id} loses its constraints with {self._id}, so it can move", subject=id, hint=hint
            )

        faults: dict[str, str] = {}
        if run.acts(f"release {self._id}, with this result"):
            with outliving_terminal():
                self._release_servers()
                self._delete_resources()
            for node in (self._primary, *self._replicas):
                if fault := self._caller(node).verify(node, self._primary):
                    faults[node] = fault

        replicas = [node for node in self._replicas if node not in faults]
        ips = [virtual_ip_in(read.every_parameter(self._cib, vip)) for vip in self._kept_addresses]
        units = {node: result["unit"] for node, result in self._results.items() if result["unit"]}
        ip = ips[0] if ips else None
        run.give({"primary": self._primary, "replicas": replicas, "ip": ip, "units": units})

        if self._primary not in faults:
            run.print(f"The server on {self._primary} is an ordinary primary, without failover.")
        if replicas:
            run.print(f"Asynchronous replicas keep following it on {listed(replicas)}.")
        if others := sorted({*read.node_names(self._cib)} - {self._primary, *self._replicas}):
            run.print(f"No server was released on {listed(others)}. Any replica there is outdated.")
        for ip in ips:
            run.print(f"The address {ip} stays on {self._primary} until that machine reboots.")
        self._report_units(units)

        if faults:
            raise Failed(f"{self._id} has been released, but {'; '.join(faults.values())}")

    def _report_units(self, units: Mapping[str, str]) -> None:
        for unit in dict.fromkeys(units.values()):
            nodes = sorted(node for node in units if units[node] == unit)
            self._run.print(
                f"On {listed(nodes)}, {unit} runs the server. To start it at boot: "
                f"systemctl enable {unit}"
            )

        hint = "Before you start a unit, stop it with pg_ctl stop, or for Redis with SHUTDOWN SAVE."
        for node, result in self._results.items():
            if not result["unit"]:
                reason = result["fault"] or "no unit for it was found"
                text = f"the server on {node} runs outside of a systemd unit ({reason})"
                self._run.warn(text, subject=self._id, hint=hint)

    def _freeze(self, cib: Cib) -> Cib:
        # This outlasts the command. Otherwise the cluster would recover a released primary.
        for id in (self._id, *self._addresses):
            cib = resources.set_meta(cib, id, {"maintenance": "true"})
        return with_handover(cib, self._id, self._server, self._primary, has_replicas=True)

    def _release_servers(self) -> None:
        hint = f"{self._id} is in maintenance now. To go on: pcsx recipe release {self._id}"
        commit_step(self._run, self._freeze, force=("*",))
        self._session.settle(STEP_S)
        # After a failover meanwhile, the replicas would be pointed at a server without the data.
        if promoted_on(self._session.cib(), self._server) != [self._primary]:
            raise Failed(f"the primary of {self._id} has just changed", hint)
        for node in (self._primary, *self._replicas):
            self._session.report(f"Releasing the server on {node} ...")
            self._results[node] = _read_result(self._caller(node).require("release", node, hint))

    def _delete_resources(self) -> None:
        commit_step(
            self._run,
            lambda cib: without_database(cib, self._server, *self._addresses, f"{self._id}-read"),
            force=("*",),
        )
        for vip in self._kept_addresses:  # the cluster stops what is deleted, but clients need it
            await_removal(self._session, vip)
            hint = f"The database is running on {self._primary}, but without its virtual IP."
            _caller_for(self._cib, vip, self._primary).require("start", self._primary, hint)
        await_removal(self._session, self._server)
