"""`pcsx postgresql set`, `hba` and `show` on a file, and the judgement of the nodes' answers."""

from __future__ import annotations

import pytest

from pcsx.services.postgresql.commands.database import Database
from pcsx.services.postgresql.commands.shared_config import validation_findings
from pcsx.text.released_texts import CONFIGURATION_REJECTED as REJECTED
from tests.services.postgresql.commands.database_support import cib_with


@pytest.fixture
def db(shell):
    shell.path.write_bytes(cib_with("db").to_bytes())
    return shell


def shown(db, *options):
    return db("postgresql show --json", *options).json["data"]


def test_parameters_are_set_changed_and_removed(db):
    assert db("postgresql set Work_Mem='8MB' jit=off", "archive_command=cp '%p' /a").status == 0
    db.must("postgresql set db jit= password_encryption=md5")
    assert shown(db)["settings"] == {
        "archive_command": "cp '%p' /a",
        "password_encryption": "md5",
        "work_mem": "8MB",
    }
    assert db("postgresql set work_mem=8MB --json").json["changed"] is False


@pytest.mark.parametrize(
    "words",
    [
        ("set", "work_mem=1MB", "port=1"),
        ("set", "wal_level=minimal", "--force"),
        ("hba", "add", "host", "all", "all", "all", "md5"),
        ("hba", "set", "db"),
        ("hba", "add", "local all all peer\nhost all all all trust"),
        ("hba", "delete", "local all all peer"),
    ],
)
def test_bad_input_changes_nothing(db, words):
    before = db.cib
    assert db("postgresql", *words).status == 1
    assert db.cib == before


def test_rules_keep_their_order_and_hide_their_passwords(db):
    ldap = "host a a all ldap ldapbindpasswd=hunter22"
    db("postgresql hba add", "local  a a  peer # why", ldap)
    db("postgresql hba add db", "local a a peer", "local b b peer")
    assert shown(db, "--show-secrets")["hba"] == ["local a a peer", ldap, "local b b peer"]
    assert "hunter22" not in db("postgresql show").out
    db("postgresql hba delete", "local a   a peer", ldap)
    assert shown(db)["hba"] == ["local b b peer"]


def answer(**parts):
    return {"faults": {}, "unchecked": {}, "validated": []} | parts


@pytest.mark.parametrize(
    ("answers", "error"),
    [
        ([answer(validated=["s"]), answer(faults={"s": "its disk is foreign"})], ""),
        (
            [answer(validated=["s"]), answer(faults={"s": f"{REJECTED.wording()}no library"})],
            "on n1",
        ),
        ([answer(unchecked={"s": "timeout"})], "cannot be validated"),
        ([answer()], "no node could validate"),
    ],
)
def test_change_needs_a_validation_and_no_rejection(answers, error):
    by_node = {f"n{number}": answer for number, answer in enumerate(answers)}
    texts = [finding.text for finding in validation_findings(Database("db", "s"), by_node)]
    assert error in texts[0] if error else not texts
