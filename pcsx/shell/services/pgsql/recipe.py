"""The recipe `pgsql`: PostgreSQL with the pgsql resource agent; replicas are created manually."""

import re
from collections.abc import Iterator
from typing import Final

from pcsx.apps.keys import Texts
from pcsx.catalog.postgresql import debian_cluster, find_units_of
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import DEBIAN, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.pgsql import readiness
from pcsx.services.pgsql.build import DEFAULT_DATA, PgsqlSpec
from pcsx.shell.services.recipes.recipe import Site
from pcsx.shell.services.virtual_ip.recipe import AddressRecipe

_LOCK: Final = "/var/lib/pgsql/tmp/PGSQL.lock"


def _find_debian_paths(data: str, node: MachineFacts) -> dict[str, str]:
    """Return the values that follow from Debian's layout for the data directory *data*."""
    paths = {}
    if data == DEFAULT_DATA and not node.kind(data):
        names = [path.split("/")[3] for path in node.paths("/etc/postgresql/*/main")]
        if versions := [int(name) for name in names if name.isdecimal()]:
            data = f"/var/lib/postgresql/{max(versions)}/main"
            paths["pgdata"] = data

    cluster = debian_cluster(data)
    version = cluster[0] if cluster else "".join(node.lines(f"{data}/PG_VERSION"))
    if version.isdecimal():
        paths["bindir"] = f"/usr/lib/postgresql/{version}/bin"
    if cluster and not node.kind(f"{data}/postgresql.conf"):
        paths["config"] = "/etc/postgresql/{}/{}/postgresql.conf".format(*cluster)
        paths["logfile"] = "/var/log/postgresql/postgresql-{}-{}.log".format(*cluster)
    return paths


def _check_server(spec: PgsqlSpec, node: MachineFacts) -> Iterator[Unmet]:
    data = spec.pgdata
    config = spec.config or f"{data}/postgresql.conf"
    yield from readiness.installation(node, f"{spec.bindir}/pg_ctl", data, config)
    if not node.kind(f"{data}/PG_VERSION"):
        return

    units = dict.fromkeys(("postgresql", *find_units_of(data, config)))
    yield from needs.left_to_cluster(node, *units)
    yield from readiness.replication_settings(node, data, config, spec.repuser, has_vip=True)

    if node.kind(_LOCK):
        yield Unmet(
            f"{_LOCK} marks the data as belonging to a former primary; rebuild the data "
            "directory with pg_basebackup"
        )


class _PgsqlRecipe(AddressRecipe[PgsqlSpec]):
    def detect(self, spec: PgsqlSpec, node: MachineFacts) -> Texts:
        defaults = _find_debian_paths(spec.pgdata, node) if node.distribution == DEBIAN else {}
        data = defaults.get("pgdata", spec.pgdata)
        config = spec.config or defaults.get("config", f"{data}/postgresql.conf")

        socket_directories = readiness.read_setting(node, config, "unix_socket_directories")
        if first := re.match(r"/[\w./-]+", socket_directories):
            defaults["socketdir"] = first[0]
        if (port := readiness.read_setting(node, config, "port")).isdecimal():
            defaults["port"] = port
        return defaults

    def needs(self, spec: PgsqlSpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        yield from _check_server(spec, node)
        yield from super().needs(spec, node, site)

    def must_match(self, spec: PgsqlSpec, node: MachineFacts) -> Texts:
        """Return the system identifier, which is the same in all replicas of one database."""
        identifier = node.head(f"{spec.pgdata}/global/pg_control")
        description = "their system identifiers, so they are not replicas of the same database"
        return {description: identifier} if identifier else {}

    def advise(self, spec: PgsqlSpec) -> Iterator[str]:
        yield (
            f"The primary is listening on {spec.host}:{spec.port}. To see which node it is on, run "
            "pcsx status.\nA former primary does not rejoin automatically; you must rebuild it "
            "with pg_basebackup. The postgresql recipe automates this step."
        )


RECIPE: Final = _PgsqlRecipe(
    PgsqlSpec, "PostgreSQL with the pgsql agent, and a virtual IP for the primary"
)
