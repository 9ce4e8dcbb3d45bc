"""`pcsx postgresql set`, `hba` and `show` on a CIB file, and how nodes validate a change."""

import pytest

from pcsx.common.health import SETTINGS_REJECTED
from pcsx.shell.services.postgresql.commands.database import Database
from pcsx.shell.services.postgresql.commands.shared_config import validation_findings
from tests.services.postgresql.commands.database_support import cib_with

SERVER = "s"
"""The id of the primitive in a database's clone."""


@pytest.fixture
def db(shell):
    """Return a shell that runs commands on a CIB file with one database, named `db`."""
    shell.path.write_bytes(cib_with("db").to_bytes())
    return shell


def shown(db, *options):
    """Return the data of `pcsx postgresql show --json`."""
    return db("postgresql show --json", *options).json["data"]


def test_parameters_are_set_changed_and_removed(db):
    assert db("postgresql set Work_Mem='8MB' jit=off", "archive_command=cp '%p' /a").status == 0

    # The id of the database is optional, and an empty value removes a parameter.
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
        ("set", "work_mem=1MB", "port=1"),  # the port is a parameter of the resource
        ("set", "wal_level=minimal", "--force"),  # no standby could replicate
        ("hba", "add", "host", "all", "all", "all", "md5"),  # the rule is not quoted
        ("hba", "set", "db"),  # an id without a rule
        ("hba", "add", "local all all peer\nhost all all all trust"),  # two lines in one rule
        ("hba", "delete", "local all all peer"),  # there is no such rule
    ],
)
def test_bad_input_changes_nothing(db, words):
    before = db.cib
    assert db("postgresql", *words).status == 1
    assert db.cib == before


def test_rules_keep_their_order_and_hide_their_passwords(db):
    ldap = "host a a all ldap ldapbindpasswd=hunter22"

    # Extra spaces and comments are dropped, so the second "local a a peer" is a duplicate.
    db("postgresql hba add", "local  a a  peer # why", ldap)
    db("postgresql hba add db", "local a a peer", "local b b peer")
    assert shown(db, "--show-secrets")["hba"] == ["local a a peer", ldap, "local b b peer"]
    assert "hunter22" not in db("postgresql show").out

    db("postgresql hba delete", "local a   a peer", ldap)
    assert shown(db)["hba"] == ["local b b peer"]


def answer(**parts):
    """Return one node's answer to the request to validate a change.

    `validated` lists the resources that passed. `faults` has the reason why a resource could not
    start, and `unchecked` the reason why it could not be checked.
    """
    return {"faults": {}, "unchecked": {}, "validated": []} | parts


@pytest.mark.parametrize(
    ("answers", "error"),
    [
        # A fault that has nothing to do with the configuration does not block the change.
        ([answer(validated=[SERVER]), answer(faults={SERVER: "its disk is foreign"})], ""),
        # n0 accepts the configuration, but n1 rejects it.
        (
            [
                answer(validated=[SERVER]),
                answer(faults={SERVER: "no library"}, causes={SERVER: SETTINGS_REJECTED}),
            ],
            "on n1",
        ),
        ([answer(unchecked={SERVER: "timeout"})], "cannot be validated"),
        ([answer()], "no node could validate"),
    ],
)
def test_change_needs_a_validation_and_no_rejection(answers, error):
    by_node = {f"n{number}": answer for number, answer in enumerate(answers)}
    texts = [finding.text for finding in validation_findings(Database("db", SERVER), by_node)]

    if error:
        assert error in texts[0]
    else:
        assert not texts
