"""Check that a node's MariaDB server can be a member of a Galera cluster.

Each check yields an `Unmet` for every requirement that the node does not meet.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import DEBIAN, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    ServiceChecks,
    check_settings,
)
from pcsx.services.galera.config import parse_options

_PROVIDERS: Final = ("/usr/lib*/galera*/libgalera_smm.so", "/usr/lib*/libgalera_smm.so")
_CUSTOM_SETUP_PARAMETERS: Final = ("binary", "config", "additional_parameters")
"""Agent parameters that make the server's settings differ from those of `read_options`."""


def read_options(node: MachineFacts) -> dict[str, str]:
    """Return the server's effective settings."""
    return parse_options(node.output("mysql-options"))


def unmet_by_resource(params: Mapping[str, str], node: MachineFacts) -> Iterator[Unmet]:
    """Yield what *node* lacks for a resource of the agent `galera`."""
    yield from needs.not_enabled(node, "mariadb")
    if parameter := next(filter(params.get, _CUSTOM_SETUP_PARAMETERS), ""):
        yield Unmet(f"its settings were not checked, because {parameter} is set", is_unknown=True)
    elif missing := list(installation(node)):
        yield from missing
    else:
        hosts = params.get("wsrep_cluster_address", "").removeprefix("gcomm://").partition("?")[0]
        names = re.findall(r"(?:^|,)\s*([A-Za-z][\w.-]*)", hosts)
        # a name may be an alias of this node
        names = [] if params.get("cluster_host_map") else names
        unmet_needs = (
            *needs.names_resolve(node, names),
            *replication_settings(node),
            *transfer_program(node),
        )
        yield from (unmet._replace(is_policy=True) for unmet in unmet_needs)


def installation(node: MachineFacts) -> Iterator[Unmet]:
    """Require MariaDB and Galera's library."""
    if not (_find_provider(node) and node.program("mysqld_safe")):
        packages = {"red_hat": "mariadb-server-galera", "suse": "mariadb-galera"}
        fix = needs.install(node, "mariadb-server galera-4", **packages)
        yield Unmet("MariaDB with Galera is not installed", fix)


def _find_provider(node: MachineFacts) -> str:
    configured = read_options(node).get("wsrep_provider", "")
    if node.kind(configured) == "file":
        return configured
    return next((path for pattern in _PROVIDERS for path in node.paths(pattern)), "")


def replication_settings(node: MachineFacts, ip: str = "", hosts: str = "") -> Iterator[Unmet]:
    """Require the settings needed for replication, and for clients to connect at the address *ip*.

    A new cluster also needs its *hosts* in the settings.
    """
    options = read_options(node)
    provider = _find_provider(node)
    bound = options.get("bind_address", "*").split(",")
    wildcard = "::" if ":" in ip else "0.0.0.0"
    is_reachable = (
        {wildcard, "*", "::"} & {*bound} if ip else not all(map(needs.is_loopback, bound))
    )
    is_missing_by_line = {
        "wsrep_on=ON": options.get("wsrep_on", "").lower() not in ("on", "1", "true"),
        f"wsrep_provider={provider}": options.get("wsrep_provider") != provider,
        f"wsrep_cluster_address=gcomm://{hosts}": hosts and "wsrep_cluster_address" not in options,
        "binlog_format=row": options.get("binlog_format", "").lower() != "row",
        f"bind_address={wildcard}": not is_reachable,
    }
    if lines := [line for line, is_missing in is_missing_by_line.items() if is_missing]:
        folder = "/etc/mysql/mariadb.conf.d" if node.distribution == DEBIAN else "/etc/my.cnf.d"
        fix = f"printf '%s\\n' '[galera]' {' '.join(lines)} >>{folder}/zz-galera.cnf"
        yield Unmet(f"the server's configuration is missing {', '.join(lines)}", fix)


def transfer_program(node: MachineFacts) -> Iterator[Unmet]:
    """Require the program for the state snapshot transfer (SST), which a joining server needs."""
    method = read_options(node).get("wsrep_sst_method", "rsync")
    if method in ("mariabackup", "rsync"):
        package = method.replace("mariabackup", "mariadb-backup")
        yield from needs.program(node, method, needs.install(node, package))


CHECKS: Final = ServiceChecks(needs={"ocf:heartbeat:galera": check_settings(unmet_by_resource)})
