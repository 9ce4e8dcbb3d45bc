"""Helpers that `test_replicated_recipes.py` shares with other tests."""

from fnmatch import fnmatch

from pcsx.readiness.machine.facts import MachineFacts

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


def machine(name: str, files: dict[str, str | None]) -> MachineFacts:
    """Return a Debian with *files*, which also has the output of queries by their names."""
    files = {"/etc/os-release": "ID=debian", "host": "192.0.2.1 STREAM"} | files
    texts = {path: text for path, text in files.items() if text is not None}

    def ask(question: str, about: str):
        is_directory = any(path.startswith(f"{about}/") for path in texts)
        kind = "file" if about in texts else "directory" if is_directory else ""
        return {
            "path": {"kind": kind, "size": len(texts.get(about, ""))},
            "paths": [path for path in texts if fnmatch(path, about)],
            "lines": texts.get(about, "").splitlines(),
            "program": about,
            "query": {"status": 0, "out": texts.get(about.partition(" ")[0], ""), "err": ""},
        }[question]

    return MachineFacts(name, ask)
