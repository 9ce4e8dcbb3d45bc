"""One command encrypts the replication of a database that is serving clients."""

import itertools
import shutil
import subprocess

import pytest

from tests.live.databases import PATIENCE_S, LabDatabase, LabGalera, LabPostgresql, LabRedis
from tests.live.lab import Lab, until

pytestmark = [
    pytest.mark.live,
    pytest.mark.slow,
    pytest.mark.skipif(not shutil.which("tcpdump"), reason="needs tcpdump"),
]

UPDATE = f"resource update db-server encryption=tls --wait={PATIENCE_S}"
_NUMBERS = itertools.count()


def is_readable_on_the_wire(database: LabDatabase, statement: str) -> bool:
    """Return whether a replica's packets show the name that *statement* writes."""
    name = f"private_text_{next(_NUMBERS)}"
    running = [machine for machine in database.lab.machines if machine.is_on]
    replica = next(machine for machine in running if machine is not database.holder())
    others = (machine.address for machine in running if machine is not replica)
    capture = f"tcpdump -Z root -i eth0 --immediate-mode -U -w - tcp and host {' or '.join(others)}"

    command = ["nsenter", f"--net=/proc/{replica.init}/ns/net", *capture.split()]
    file = replica.place / "packets"
    with (
        file.open("wb") as packets,
        subprocess.Popen(command, stdout=packets, stderr=subprocess.PIPE) as tcpdump,
    ):
        try:
            assert b"listening" in tcpdump.stderr.readline()
            assert database.ask(statement.format(name)) is not None
            database.await_write()
            database.await_copies()
            until(lambda: file.stat().st_size > 500, PATIENCE_S, "packets were captured", 0.2)
        finally:
            tcpdump.terminate()
    return name.encode() in file.read_bytes()


@pytest.mark.parametrize(
    ("kind", "statement", "command"),
    [
        (LabPostgresql, "CREATE TABLE {} (n int)", UPDATE),
        (LabRedis, "SET {} 1", UPDATE),
        (LabGalera, "CREATE TABLE {} (n int)", "galera encrypt db"),
    ],
    ids=["postgresql", "redis", "galera"],
)
def test_running_database_is_encrypted(kind: type[LabDatabase], statement: str, command: str):
    with Lab(3) as lab:
        database = kind(lab)
        recipe = database.recipe_words(database.install())
        database.pcsx(f"{recipe} encryption=none --wait={2 * PATIENCE_S}")
        database.create_table()
        database.await_status("OK")
        assert is_readable_on_the_wire(database, statement)

        with database.writing("encryption"):
            print(database.pcsx(command).out)
            database.await_status("OK")
        until(
            lambda: not is_readable_on_the_wire(database, statement),
            PATIENCE_S,
            "it is encrypted",
            1,
        )
        assert not database.cluster.status()["failures"]
        database.pcsx(f"{recipe} --idempotent --dry-run --exit-code")

        database.fail_over()
        assert not is_readable_on_the_wire(database, statement)
