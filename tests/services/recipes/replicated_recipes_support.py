"""Helpers that `test_replicated_recipes.py` shares with other tests."""

from __future__ import annotations

PROVIDER = "/usr/lib/galera/libgalera_smm.so"
GALERA = {
    PROVIDER: "",
    "/var/log/mysql/error.log": "",
    "/var/lib/mysql/mysql/db.opt": "",
    "mysql-options": f"--bind-address=127.0.0.1\n--wsrep-on\n--wsrep_provider={PROVIDER}\n"
    "--wsrep_cluster_address=gcomm://n1\n--binlog_format=ROW\n--bind_address=0.0.0.0",
}
CONFIG = "/etc/redis/redis.conf"
SETTINGS = "bind 127.0.0.1\nbind * -::*\nappendonly yes\nrequirepass s3cret\nmasterauth s3cret\n"
REDIS = {CONFIG: SETTINGS}
