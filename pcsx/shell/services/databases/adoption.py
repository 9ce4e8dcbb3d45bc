"""Adopt the PostgreSQL or Redis servers that a recipe finds on the nodes.

The primary comes first, alone, in an unconfirmed change. If it does not serve at its virtual IP, or
the command dies, that change is undone, and the agent's stop hands the server back. The replicas
are untouched until then.
"""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cached_property
from typing import Final

from pcsx.cib.changes import patch
from pcsx.cib.document import Cib
from pcsx.cib.edit import constraints, resources
from pcsx.cib.edit.delete import delete
from pcsx.cib.edit.properties import properties
from pcsx.cib.edit.tree import by_id
from pcsx.cib.resources.health_checks import Check, ConfiguredCheck
from pcsx.common.status_model import Status, StatusPrimitive, leaves
from pcsx.errors import Failed, Finding, PcsxError
from pcsx.protocol import Cleanup, Confirm, MoveDeadline
from pcsx.services.ocf.call import NOT_INSTALLED
from pcsx.services.ocf.handover import ExistingServer, constraint_of, no_server, records_of
from pcsx.services.postgresql.agent.settings import encode_settings
from pcsx.services.virtual_ip.build_databases import DatabaseSpec
from pcsx.shell.change.temporary import (
    POLL_INTERVAL_S,
    commit_step,
    interruptible,
    outliving_terminal,
    retry,
    revert,
)
from pcsx.shell.core.run import Run
from pcsx.shell.editing.session import Session
from pcsx.shell.nodes.checks import try_on_node
from pcsx.shell.procedures.blockers import Blocker
from pcsx.shell.procedures.clients import describe_silence, read_reachability
from pcsx.shell.procedures.session import ProcedureSession, require
from pcsx.shell.services.databases.handover import (
    STEP_S,
    AgentCaller,
    await_removal,
    failure_of,
    is_in_handover,
    with_handover,
    without_database,
)
from pcsx.shell.sources.live import LiveSource
from pcsx.system.polling import poll
from pcsx.text.json_input import json_value
from pcsx.text.listing import listed
from pcsx.text.typed_json import decode

UNDO_S: Final = 30
"""How long after the command's death the cluster undoes the adoption."""
_INSPECT_S: Final = 60
_ANSWER_S: Final = 10
"""How long a running primary gets to serve at its virtual IP."""


class ExistingServers:
    """What the nodes have."""

    def __init__(
        self, caller: AgentCaller, reports: Mapping[str, ExistingServer], first: str
    ) -> None:
        """*first* is the node that the user has named as the primary, if any."""
        self.caller = caller
        self.reports = dict(reports)
        self.vip_holders: Sequence[str] = ()
        """The nodes that have the virtual IP before the recipe runs."""
        self._accept_empty_server()
        primaries = [node for node, report in self.reports.items() if report["role"] == "primary"]
        running = [node for node in primaries if self.reports[node]["is_running"]]
        chosen = first or next(iter(running + primaries), "")
        self.primary = chosen if chosen in primaries else ""

    def _accept_empty_server(self) -> None:
        """Take a server without data as the primary, if no node has anything else."""
        # Otherwise it would overwrite the other node's data.
        used = [
            node
            for node, report in self.reports.items()
            if report["role"] or report["is_running"] or report["has_unloaded_data"]
        ]
        if len(used) == 1:
            report = self.reports[used[0]]
            if report["identity"] and not report["role"]:
                self.reports[used[0]] = report | {"role": "primary"}

    @property
    def adopted(self) -> tuple[str, ...]:
        """The nodes with the primary and its replicas."""
        return tuple(node for node, report in self.reports.items() if report["role"])

    @property
    def settings(self) -> str:
        """The settings that the cluster takes over from the primary."""
        settings: dict[str, str] = {}
        for report in self.reports.values():  # any replica may have to serve at the virtual IP
            settings |= {n: v for n, v in report["settings"].items() if n == "listen_addresses"}
        return encode_settings(settings | self.reports[self.primary]["settings"])

    def _group(self, texts_of: Callable[[ExistingServer], Iterable[str]]) -> dict[str, str]:
        """Return the nodes that have reported each text."""
        nodes: dict[str, list[str]] = {}
        for node, report in self.reports.items():
            for text in dict.fromkeys(texts_of(report)):
                nodes.setdefault(text, []).append(node)
        return {text: listed(names) for text, names in nodes.items()}

    def findings(self, cib: Cib) -> Iterator[Finding]:
        """Yield what would change, what stays behind, and why the recipe must not run."""
        id = self.caller.id
        if self.primary:
            replicas = [node for node in self.reports if self.reports[node]["role"] == "replica"]
            kept = f", and keeps the data of {listed(replicas)}" if replicas else ""
            lines = [f"The recipe adopts the primary on {self.primary}{kept}. Changes:"]
            adopted = self.reports[self.primary]  # any other primary is refused
            changes = self._group(
                lambda report: (
                    report["changes"] if report is adopted or report["role"] != "primary" else ()
                )
            )
            lines += (f"  {text} (on {nodes})" for text, nodes in sorted(changes.items()))
            yield Finding.info("note", id, "\n".join(lines))

        for node, report in self.reports.items():
            if report["is_running"] and not report["role"]:
                text = f"the empty server on {node} is not adopted. Stop it, or it gets restarted"
                yield Finding.warning("start-risk", id, text)

        for text, nodes in self._group(lambda report: report["leftovers"]).items():
            yield Finding.warning("start-risk", id, f"on {nodes}, {text}")
        for text, nodes in self._group(lambda report: report["errors"]).items():
            yield Finding.error("cannot-start", id, f"on {nodes}, {text}", force="cannot-start")
        for text in self._find_conflicts(cib):
            yield Finding.error("cannot-start", id, text)

        stored = [node for node, report in self.reports.items() if report["has_unloaded_data"]]
        if len(stored) > 1 and not self.primary:
            text = (
                f"the stopped servers on {listed(stored)} have data, and one would overwrite the "
                "rest. Move the data files aside on all but the node with the data to keep"
            )
            yield Finding.error("cannot-start", id, text, force="cannot-start")

    def _find_conflicts(self, cib: Cib) -> Iterator[str]:
        identity = self.reports[self.primary]["identity"] if self.primary else None
        for node, report in self.reports.items():
            # The cluster would overwrite the data of either with the primary's.
            if report["role"] == "replica" and report["identity"] != identity:
                yield (
                    f"{node} has a replica, but its primary is not the server to be adopted. "
                    "Include the primary's node, or stop the replica and move its data aside"
                )
            elif node != self.primary:
                yield from _find_data_at_risk(node, report, counts_files=bool(self.primary))

        # The cluster would take it away, and an undo would not bring it back.
        if others := [node for node in self.vip_holders if node != self.primary]:
            yield (
                f"the virtual IP is in use on {listed(others)}. Move it to {self.primary}, or "
                "choose an unused address"
            )

        # The agent would take the server for one that was started behind the cluster's back.
        if self.primary and (records := _find_records(self.caller.id, cib)):
            yield (
                "the cluster has a record of an earlier database with this id. To forget it, run: "
                f"pcsx property unset {' '.join(records)}"
            )


def _find_data_at_risk(node: str, report: ExistingServer, *, counts_files: bool) -> Iterator[str]:
    """Yield what *node* would lose by becoming a replica."""
    if report["role"] == "primary" and report["is_running"]:
        yield f"another primary is running on {node}. Stop it, and move its data aside"
    elif report["has_unloaded_data"] and counts_files:
        yield (
            f"the stopped server on {node} has data that the primary would overwrite. Move its "
            f"data files aside, or leave {node} out of nodes="
        )


def check_added_nodes(caller: AgentCaller, nodes: Sequence[str]) -> Iterator[Finding]:
    """Yield why the database that the cluster already has must not get replicas on *nodes*."""
    for node, report in _inspect_nodes(caller, nodes).items():
        if report is None:  # its agent would not spare an independent server either
            text = f"pcsx on {node} is too old to look for a server whose data would be overwritten"
            yield Finding.error("not-checked", node, text, force="not-checked")
        elif risks := [*_find_data_at_risk(node, report, counts_files=not report["was_managed"])]:
            yield Finding.error("cannot-start", caller.id, risks[0])
        else:
            for error in report["errors"]:
                text = f"on {node}, {error}"
                yield Finding.error("cannot-start", caller.id, text, force="cannot-start")


def _inspect_nodes(caller: AgentCaller, nodes: Sequence[str]) -> dict[str, ExistingServer]:
    with ThreadPoolExecutor(16) as threads:
        results = threads.map(lambda node: inspect_node(caller, node), nodes)
    return dict(zip(nodes, results, strict=True))


def _find_records(server: str, cib: Cib) -> list[str]:
    names = records_of(server, properties(cib))
    return [name for name in names if name in (f"{server}-record", f"{server}-data-status")]


def inspect_node(caller: AgentCaller, node: str) -> ExistingServer:
    """Return what *node* has."""
    try:
        reply = caller.call("inspect", node, _INSPECT_S)
        if reply["rc"] == NOT_INSTALLED:
            return no_server()  # the recipe's other checks say what to install
        if not (reason := failure_of(reply)):
            return decode(ExistingServer, json_value(reply["stdout"]))
    except (PcsxError, ValueError) as error:
        reason = str(error)
    return no_server() | {"errors": [f"it is unknown whether there is a server ({reason})"]}


def find_servers(
    caller: AgentCaller, nodes: Sequence[str], first: str, cib: Cib
) -> ExistingServers | None:
    """Inspect *nodes* in parallel; return None if the cluster has the database already."""
    if is_in_handover(cib, caller.id):
        raise Failed(
            f"an adoption or a release of {caller.id} has not finished",
            f"Repeat an interrupted release. An interrupted adoption is undone within {UNDO_S} s; "
            f"if it remains, finish it with: pcsx constraint delete {constraint_of(caller.id)}",
        )
    if by_id(cib.tree, caller.id) is not None:
        return None
    reports = _inspect_nodes(caller, nodes)
    if _find_records(caller.id, cib):  # the agents' election knows which stopped server is newest
        for node, report in reports.items():
            if report and not (report["is_running"] and report["role"] == "primary"):
                reports[node] = no_server() | {"errors": report["errors"]}
    return ExistingServers(caller, reports, first)


def describe_undone(servers: ExistingServers) -> str:
    """Check the *servers* after their adoption was undone, and return what has become of them."""
    caller = servers.caller
    primary = servers.primary
    undone = "The adoption has been undone"
    if not servers.reports[primary]["is_running"]:
        report = inspect_node(caller, primary)
        if (report["role"], report["is_running"]) != ("primary", False):
            return f"The server on {primary} did not return to its former state. See its log."
        return f"{undone}, and the server on {primary} is stopped again."
    nodes = [node for node, was in servers.reports.items() if was["role"] and was["is_running"]]
    if faults := [*filter(None, (caller.verify(node, primary) for node in nodes))]:
        return f"{undone}, but {'; '.join(faults)}."
    return f"{undone}, and the server on {primary} is running as before."


class DatabaseAdoption:
    """The adoption of *servers* as the database *spec*."""

    def __init__(self, run: Run, servers: ExistingServers, spec: DatabaseSpec) -> None:
        self._run = run
        self._caller = servers.caller
        self._servers = servers
        self.spec = spec
        self._node = servers.primary
        vips = [address.id for address in spec.addresses]
        # An undo stops these. So an address that clients already use joins only afterwards.
        self._later_ids = vips if servers.vip_holders else []
        self._ids = [id for id in (servers.caller.id, *vips) if id not in self._later_ids]
        self._change = ""
        self._renewed_s = 0.0

    @cached_property
    def _session(self) -> ProcedureSession:
        return ProcedureSession(self._run, is_procedure=False)

    def commit(self, edits: Session) -> None:
        """Commit the recipe's *edits*, or leave the servers as they were."""
        run = self._run
        if not isinstance(run.source, LiveSource) or run.confirm_s:
            raise Failed(
                "an adoption verifies and confirms itself, so it cannot be part of another change",
                "Run it outside of the configure level, and without --confirmed.",
            )

        server = self._caller.id
        review = edits.review()
        run.judge([*edits.findings, *review.findings])

        # Until the trial is confirmed, only the primary's node may run the database.
        base = review.change.base
        new = review.change.new
        alone = with_handover(new, self.spec.id, server, self._node, has_replicas=False)
        alone = self._with_mode(alone, "sync")
        before = self._session.status()
        trial = alone
        for id in self._later_ids:
            trial = delete(trial, id).cib

        self._caller.require("adopt-begin", self._node)
        self._session.report(f"Adopting the primary on {self._node} ...")
        with interruptible():
            # If the outcome of this is unknown, the cluster undoes it.
            self._change = commit_step(
                run, lambda present: patch.merge(base, trial, present), UNDO_S, review.forced_codes
            )
            self._renewed_s = time.monotonic()
            try:
                self._await_primary(before)
                require(self._find_unserved, _ANSWER_S)
                retry(lambda: run.source.call(Confirm(self._change)))
            except (PcsxError, KeyboardInterrupt) as error:
                outcome = self._undo()
                if isinstance(error, KeyboardInterrupt):
                    run.warn(outcome)
                    raise
                raise Failed(f"the adoption has failed, because {error}", outcome) from None

        with outliving_terminal():
            if self._later_ids:
                commit_step(run, lambda present: patch.merge(trial, alone, present), force=("*",))
            self._admit_replicas()

    def _with_mode(self, cib: Cib, mode: str) -> Cib:
        """Return *cib* with *mode* in place of `strict`, which blocks a primary that is alone."""
        if not self.spec.is_strict:
            return cib
        return resources.update(cib, self._caller.id, instance={"mode": mode}, meta={})

    def _poll(self) -> tuple[Status, list[StatusPrimitive]]:
        """Put off the undo, and return the status with the primary and the VIP if they run."""
        if time.monotonic() - self._renewed_s > UNDO_S / 3:
            retry(lambda: self._run.source.call(MoveDeadline(self._change, UNDO_S * 1000)))
            self._renewed_s = time.monotonic()
        status = self._session.status()
        return status, [
            rsc
            for rsc in leaves(status["resources"])
            if rsc["id"].partition(":")[0] in self._ids
            and rsc["role"] in ("Promoted", "Started")
            and not (rsc["pending"] or rsc["failed"])
        ]

    def _await_primary(self, before: Status) -> None:
        limit_s = self._run.wait_s or STEP_S
        for _ in poll(limit_s, POLL_INTERVAL_S):
            status, running = self._poll()
            for failure in status["failures"]:
                if failure["resource"] in self._ids and failure not in before["failures"]:
                    reason = f" ({failure['reason']})" if failure["reason"] else ""
                    raise Failed(f"the {failure['task']} of {failure['resource']} failed{reason}")
            if len(running) == len(self._ids):
                return
        raise Failed(f"the primary and its virtual IP were not up after {limit_s:g} s")

    def _find_unserved(self) -> Blocker | None:
        _, running = self._poll()
        if len(running) < len(self._ids):
            return Blocker("the primary or its virtual IP has stopped again")

        for rsc in running:
            is_serving = rsc["role"] != "Promoted" or rsc.get("replica", {}).get("serves")
            if not is_serving or rsc.get("health_severity") == "critical":
                return Blocker(f"the primary does not serve ({rsc.get('health', 'no report')})")

        # --force skips the other nodes, which may have no route to the clients' network.
        if not self._run.force:
            addresses, is_current = read_reachability(self._run, self._ids)
            if not is_current:
                return Blocker("the nodes have not checked the new resources yet")
            for reach in addresses.values():
                if reach["state"] not in ("reached", "unprobed"):
                    return describe_silence(reach)

        address = f"{self.spec.host}:{self.spec.port}"
        check = Check(f"tcp://{address}", options=(("timeout", "2s"),))
        result = try_on_node(self._run, ConfiguredCheck("", "", check), self._node)
        if result.holds:
            return None
        return Blocker(f"{address} is unreachable from {result.node} ({result.answer})")

    def _undo(self) -> str:
        """Remove the resources, and return what has become of the server."""
        try:
            revert(self._run, lambda cib: without_database(cib, *self._ids), self._change)
            for id in self._ids:
                await_removal(self._session, id)
                with suppress(PcsxError):  # it has no failures
                    self._run.source.call(Cleanup(id))
        except PcsxError as error:
            return f"The adoption has not been undone yet ({error}). Run: pcsx status"
        return describe_undone(self._servers)

    def _admit_replicas(self) -> None:
        constraint = constraint_of(self._caller.id)
        hint = f"The primary is adopted. To add the replicas: pcsx constraint delete {constraint}"
        # This comes first. Otherwise a primary that is cut off before it sees the next change
        # would hand its server back, while a replica is promoted.
        for node in self._servers.adopted:
            self._caller.require("adopt-end", node, hint)
        commit_step(
            self._run,
            lambda cib: self._with_mode(constraints.delete(cib, [constraint]), "strict"),
            force=("*",),
        )
        place = f" at {self.spec.first_ip}" if self.spec.first_ip else ""
        self._session.report(f"The primary on {self._node} is serving{place}.")
