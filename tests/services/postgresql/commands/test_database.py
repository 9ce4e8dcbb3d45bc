"""Finding the database that a `pcsx postgresql` command is about."""

import pytest

from pcsx.errors import Failed
from pcsx.shell.services.postgresql.commands.database import Database, find_database
from tests.services.postgresql.commands.database_support import cib_with


@pytest.mark.parametrize("id", ["", "db", "db-server"])
def test_only_database_is_found_by_either_id_or_none(id):
    assert find_database(cib_with("db"), id) == Database("db", "db-server")


@pytest.mark.parametrize(
    ("ids", "id", "message"),
    [((), "", "no PostgreSQL"), (("a", "b"), "", "several"), (("a",), "b", "does not exist")],
)
def test_missing_or_ambiguous_database_is_rejected(ids, id, message):
    with pytest.raises(Failed, match=message):
        find_database(cib_with(*ids), id)
