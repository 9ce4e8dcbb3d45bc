"""PAF's agent with PostgreSQL, and the agent galera with MariaDB."""

import pytest

from tests.figures import Figure
from tests.machines.cluster import Cluster
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

ADDRESS = f"{NET}.81"
DATA = "/var/lib/postgresql/17/main"
SETTINGS = "/etc/postgresql/17/main"
POSTGRESQL = f"""set -e
pg_dropcluster 17 main; pg_createcluster --locale=C.UTF-8 17 main -- --no-sync; cd {SETTINGS}
cat >>postgresql.conf <<END
listen_addresses = '*'
fsync = off
wal_keep_size = 256MB
primary_conninfo = 'host={ADDRESS} application_name=$(hostname)'
END
cat >>pg_hba.conf <<END
host replication postgres {ADDRESS}/32 reject
host replication postgres $(hostname) reject
host replication postgres {NET}.0/24 trust
END
"""
COPY = f"""set -e
cd /; rm -r {DATA}; su postgres -c 'pg_basebackup -c fast -N -h n1 -D {DATA}'
su postgres -c 'touch {DATA}/standby.signal'
pg_ctlcluster 17 main start; pg_ctlcluster 17 main stop
"""
PAF = f"""set -e
cd /tmp; pcs cluster cib new.xml
pcs -f new.xml resource create db ocf:heartbeat:pgsqlms bindir=/usr/lib/postgresql/17/bin \\
    pgdata={SETTINGS} datadir={DATA} op start timeout=180s op stop timeout=180s \\
    op promote timeout=180s op demote timeout=180s op notify timeout=180s \\
    op monitor interval=15s timeout=180s role=Promoted \\
    op monitor interval=16s timeout=180s role=Unpromoted promotable notify=true
pcs -f new.xml resource create address ocf:heartbeat:IPaddr2 ip={ADDRESS} cidr_netmask=24
pcs -f new.xml constraint colocation add address with promoted db-clone INFINITY
pcs -f new.xml constraint order promote db-clone then start address symmetrical=false
pcs -f new.xml constraint order demote db-clone then stop address symmetrical=false
pcs cluster cib-push scope=configuration new.xml
"""
GALERA = """set -e
install -d -o mysql -g adm /var/log/mysql; rm -f /var/lib/mysql/grastate.dat
cat >/etc/mysql/mariadb.conf.d/61-galera.cnf <<END
[galera]
wsrep_on=ON
wsrep_provider=/usr/lib/galera/libgalera_smm.so
wsrep_cluster_address=gcomm://n1,n2,n3
wsrep_node_address=$(hostname -i)
binlog_format=row
bind-address=0.0.0.0
innodb_buffer_pool_size=32M
innodb_log_file_size=8M
END
"""


def failures(cluster: Cluster) -> str:
    """Return the fail counts of all nodes."""
    status = cluster.run("cibadmin -Q -o status", cluster.dc())
    return "\n".join(line for line in status.splitlines() if "fail-count" in line)


def test_paf_switches_over_and_elects_a_primary_after_a_power_cut(cluster: Cluster, figure: Figure):
    machines = cluster.machines

    def sql(node: str, query: str) -> str:
        return machines.run(node, f"cd /; su postgres -c \"psql -qAtc '{query}'\"", check=False).out

    def write(primary: str, row: int) -> None:
        assert sql(primary, f"insert into t values ({row})") == ""
        for node in cluster.online():
            last = "select max(n) from t"
            until(lambda: sql(node, last) == f"{row}\n", PATIENCE_S, f"{node} has it")  # noqa: B023

    def has_scores() -> bool:
        ask = "for n in n1 n2 n3; do crm_attribute -N $n -n master-db -l forever -Gq -d 0; done"
        return min(map(int, cluster.run(ask).split())) > 1

    machines.everywhere(POSTGRESQL)
    cluster.run("pg_ctlcluster 17 main start")
    assert sql("n1", "create table t(n int)") == ""
    machines.everywhere(COPY, ["n2", "n3"])
    cluster.run("pg_ctlcluster 17 main stop")
    cluster.run(PAF)
    until(lambda: cluster.place("address") == "n1", PATIENCE_S, "the first primary serves")
    write("n1", 1)
    until(has_scores, PATIENCE_S, "the standbys have scores")

    cluster.run(f"pcsx resource move db-clone n2 --promoted --wait={PATIENCE_S}")
    assert cluster.place("db", "Promoted") == cluster.place("address") == "n2"
    write("n2", 2)
    until(has_scores, PATIENCE_S, "the standbys have scores again")
    assert failures(cluster) == ""

    with machines.unplugged("n2"):
        seconds = until(lambda: cluster.place("address") in ("n1", "n3"), PATIENCE_S, "a primary")
        figure("PAF", "the primary lost power", seconds)
        primary = cluster.place("db", "Promoted")
        write(primary, 3)
        assert sql(primary, "select n from t order by n").split() == ["1", "2", "3"]
        assert cluster.fenced() == ["n2"]


def test_galera_founds_its_cluster_at_the_first_try(cluster: Cluster, figure: Figure):
    machines = cluster.machines

    def is_whole() -> bool:
        assert failures(cluster) == ""
        return cluster.run("crm_resource -r galera-server -W").count("Promoted") == 3

    machines.everywhere(GALERA)
    cluster.run("pcsx recipe run galera id=galera nodes=n1,n2,n3")
    figure("galera", "three new servers", until(is_whole, PATIENCE_S, "all are promoted", 2))
    cluster.run("mariadb -e 'create or replace database shop'", "n2")

    cluster.run(f"pcsx resource disable galera --wait={PATIENCE_S}")
    cluster.run("pcsx resource enable galera")
    figure("galera", "after a stop of all", until(is_whole, PATIENCE_S, "all are promoted", 2))
    for ran in machines.everywhere(
        "mariadb -Ne \"use shop; show status like 'wsrep_cluster_size'\""
    ):
        assert ran.out.split() == ["wsrep_cluster_size", "3"]
