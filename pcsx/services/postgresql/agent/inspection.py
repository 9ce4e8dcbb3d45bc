"""Periodically inspect the server's configuration and replication slots during the monitor.

The resulting warnings are appended to the health message in the status. They never fail the
monitor.
"""

import contextlib
import json
import os
import re
import time
from typing import Final

from pcsx.common.health import AgentHealth, critical, warning
from pcsx.services.ocf.call import ActionFailed, get_parameter
from pcsx.services.ocf.files import read, read_exactly, remove, write
from pcsx.services.ocf.tools import read_virtual_ip

from . import hba
from .access import ACCESS_QUERY, READ_ONLY, judge_access
from .cluster import Cluster
from .configuration import CLUSTER
from .parameters import ROLE
from .policy import read_policy
from .restart import InPlaceRestart
from .role import repair_role
from .server import FALLBACK, LocalServer
from .server_report import (
    ServerReport,
    attribute_of,
    checksum,
    decode_reports,
    differences,
    file_checksums,
)
from .settings import (
    LOOPBACK,
    RESERVED,
    STANDBY_LIMITS,
    has_wildcard,
    limit_in,
    parse_file,
    split_addresses,
)
from .slots import UserSlots
from .startup import recorded_limits
from .wal_commands import check_timeline

INTERVAL_S: Final = 10
"""The time between two inspections, unless the server or its files change."""
_NAMES_MAX: Final = 4

# Reading pg_file_settings updates pending_restart, also for files that were not reloaded. The flag
# outlives a setting that was added and removed again, which the second condition corrects.
_STARTUP_PARAMETERS: Final = """
SELECT count(*) FROM pg_file_settings;
SELECT name, setting, boot_val, pending_restart AND (source <> 'default'
    OR lower(name) IN (SELECT lower(name) FROM pg_file_settings))
FROM pg_settings WHERE context = 'postmaster' OR (context = 'sighup' AND name LIKE 'ssl%')"""
_ENABLED_SUBSCRIPTIONS: Final = """
SELECT subname, lower(subsynccommit) IN ('on', 'true', 'yes', '1', 'remote_apply')
FROM pg_subscription WHERE subenabled ORDER BY 1"""


def _format_names(names: list[str]) -> str:
    more = f" and {len(names) - _NAMES_MAX} more" if len(names) > _NAMES_MAX else ""
    return ", ".join(names[:_NAMES_MAX]) + more


class Inspection:
    """Inspects this node's running server, and publishes its `ServerReport`."""

    def __init__(self, server: LocalServer, cluster: Cluster) -> None:
        self._server = server
        self._cluster = cluster
        self._configuration = server.configuration
        self._slots = UserSlots(server, cluster)
        self._restart = InPlaceRestart(server)
        self._attribute = attribute_of(server.parameters.resource)
        self._result_file = f"{server.state_dir}/inspection.json"

    def health(self, *, now: bool = False) -> AgentHealth:
        """Return the last inspection's result. Inspect again if that is due, or with *now*."""
        last_checksum, health = self._read_result()

        # A server that is busy or has a full disk is still healthy, so no error fails the monitor.
        with contextlib.suppress(ActionFailed, OSError):
            if not self._server.is_open():
                return AgentHealth()

            if now or last_checksum != self._input_checksum() or self._is_due():
                health = self._inspect()
                result = [self._input_checksum(), health.text, health.severity, health.replica]
                write(self._result_file, json.dumps(result))
            else:
                self._slots.refresh_standby_slots()
        return health

    def last_health(self) -> AgentHealth:
        """Return the last inspection's result without inspecting, which may take long."""
        return self._read_result()[1]

    def _read_result(self) -> tuple[str, AgentHealth]:
        with contextlib.suppress(ValueError):  # also for the other lists of earlier releases
            input_checksum, text, severity, replica = json.loads(read(self._result_file))
            return input_checksum, AgentHealth(text, severity, replica=replica)
        return "", AgentHealth()

    def _inspect(self) -> AgentHealth:
        self._restart.repair_paused_replica()

        values = self._configuration.values()
        running, pending = self._startup_parameters(values)
        report = self._build_report(values, running, pending)
        self._cluster.publish(self._attribute, report.encode())
        return self._health_of(report, values | running)

    def discard_result(self) -> None:
        with contextlib.suppress(OSError):
            remove(self._result_file)

    def forget(self) -> None:
        """Withdraw the report, because the server has stopped or may have changed unobserved."""
        self.discard_result()
        with contextlib.suppress(ActionFailed):
            self._cluster.publish(self._attribute, "")

    def _input_checksum(self) -> str:
        """Return a checksum of everything that makes the last inspection stale when it changes."""
        server = self._server
        configuration = self._configuration
        return checksum(
            f"{server.postmaster()} {server.is_replica()}",
            configuration.given_checksum,
            *configuration.errors,
            *(line.text for line in configuration.accepted_lines()),
            configuration.accepted("pg_hba.conf"),
            get_parameter("restart"),
            self._slots.stamp(),
            # The result is on disk, and outlives a crash of this node. The attribute does not.
            self._cluster.published(self._attribute),
        )

    def _is_due(self) -> bool:
        age_s = time.time() - os.stat(self._result_file).st_mtime
        return age_s < 0 or age_s >= INTERVAL_S  # negative if the clock was set back

    def _build_report(
        self, values: dict[str, str], running: dict[str, str], pending: list[str]
    ) -> ServerReport:
        server = self._server
        configuration = self._configuration
        errors = [
            f"is ignoring an invalid configuration ({error})" for error in configuration.errors
        ]

        fallback_error = ""
        if server.is_marked(FALLBACK):
            error = read(f"{server.state_dir}/{FALLBACK}")
            fallback_error = f"was started with its previous parameters ({error})"
            errors.append(fallback_error)
        elif pending or not server.previous_values.is_current():
            with contextlib.suppress(OSError):  # a full disk must not end the inspection
                if error := configuration.startup_error(configuration.accepted_lines()):
                    errors.append(f"would fail to restart ({error})")
                elif not pending:
                    server.previous_values.remember(running)

        # What the cluster sets is the same everywhere, so only the node's own files are compared.
        overridden = {*RESERVED, *parse_file(configuration.accepted(CLUSTER))}
        own_rules = hba.without_block(read_exactly(configuration.hba_path(values)))
        files = file_checksums(
            {name: value for name, value in values.items() if name not in overridden},
            hba.rules_in(own_rules),
        )

        applied = configuration.given_checksum
        restarted = self._restart.last_request()
        version = self._server.parameters.version
        return ServerReport(applied, restarted, pending, errors, files, fallback_error, version)

    def _startup_parameters(self, values: dict[str, str]) -> tuple[dict[str, str], list[str]]:
        """Return the running values, and the names of those that a restart would change."""
        server = self._server
        primary_limits = recorded_limits(server.control()) if server.is_replica() else {}
        running = {}
        pending = []
        rows = (row for row in server.sql(_STARTUP_PARAMETERS) if len(row) == 4)
        for name, setting, default, flag in rows:
            running[name] = setting
            is_pending = flag == "t"
            if name in STANDBY_LIMITS:  # the command line may have raised them
                wanted = limit_in({name: default} | values, name)
                is_pending = int(setting) != max(wanted, primary_limits.get(name, 0))
            if is_pending:
                pending.append(name)
        return running, sorted(pending)

    def _check_subscriptions(self, rows: list[list[str]]) -> AgentHealth:
        """Report the subscriptions that confirm rows to their publisher before a replica has them.

        The publisher does not send these rows again after a failover.
        """
        is_async = self._server.parameters.mode == "async"
        if not (names := [row[0] for row in rows if is_async or row[-1] != "t"]):
            return AgentHealth()
        noun = "subscriptions" if names[1:] else "subscription"
        risk = f"the {noun} {_format_names(names)} can lose rows in a failover"
        if is_async:  # the administrator has chosen that risk
            return AgentHealth(risk)
        return warning(f"{risk} (run ALTER SUBSCRIPTION ... SET (synchronous_commit = on))")

    def _check_clients(self, values: dict[str, str]) -> AgentHealth:
        """Report what the primary's clients and subscriptions cannot rely on, from one session."""
        access, *subscriptions = self._server.sql(f"{ACCESS_QUERY};{_ENABLED_SUBSCRIPTIONS}")
        health = self._check_subscriptions(subscriptions)
        lockout = judge_access(access, values)
        if not lockout.text:
            return health
        text = f"{lockout.text}; if that is intended, set the parameter ignore_databases"
        return health.plus(critical(text) if lockout.is_total else warning(text))

    def _predict_lockout(self, report: ServerReport, values: dict[str, str]) -> str:
        """Return why this replica's own files would lock the clients out after its promotion."""
        listening = values.get("listen_addresses", "*")
        if not (addresses := split_addresses(listening) - LOOPBACK):
            return "listen_addresses has only the loopback address"

        # Check for the virtual IP only if the other entries are IP addresses. A host name other
        # than this node's may stand for it.
        names = addresses - {self._server.parameters.node}
        if all(re.fullmatch(r"[\d.]+|.*:.*", name) for name in names):
            ip = read_virtual_ip()
            if ip and ip not in addresses and not has_wildcard(listening, ip):
                return f"listen_addresses does not cover {ip}"
        # What all servers share is the primary's to report, and no reason against a switchover.
        others = decode_reports(self._cluster.published(self._attribute)).values()
        if any({"pg_hba.conf", READ_ONLY} & {*differences(report, other)} for other in others):
            return judge_access(self._server.sql(ACCESS_QUERY)[0], values).text
        return ""

    def _health_of(self, report: ServerReport, values: dict[str, str]) -> AgentHealth:
        server = self._server
        health = warning(*report.errors)
        warnings = []
        if report.pending and not report.errors:  # this alone is not a problem
            names = _format_names(report.pending)
            health = AgentHealth(f"pending restart for {names} (run `pcsx postgresql restart`)")

        if not server.is_replica():
            try:
                repair_role(server)
            except ActionFailed as error:
                warnings.append(f"cannot check the role {ROLE} ({error})")
            health = health.plus(self._check_clients(values))
            warnings += check_timeline(server)
            others = decode_reports(self._cluster.published(self._attribute))
            for node, other in sorted(others.items()):
                names = _format_names(differences(report, other))
                if names and node not in read_policy().nofailover:  # its settings never take over
                    warnings.append(f"these settings are different on {node}: {names}")
        elif server.parameters.node not in read_policy().nofailover:
            reason = self._predict_lockout(report, values)
            if reason:
                warnings.append(f"would not serve as the primary, because {reason}")
                health = health.with_replica({"serves": False})

        slots = self._slots.maintain()
        return health.plus(warning(*warnings), slots, warning(*self._slots.find_idle()))
