"""The PostgreSQL agent keeps its password secret, and runs no code of the database's users."""

import ast
import base64
import shutil
from pathlib import Path

import pytest

from pcsx.services.postgresql import agent as postgresql
from pcsx.services.postgresql.agent.role import scram_verifier
from tests.services.postgresql.agent.real_node import HOST, node

__all__ = ["node"]


def test_verifier_matches_the_example_of_rfc_7677():
    verifier = scram_verifier("pencil", base64.b64decode("W22ZaJ0SNY7soEsUEjb6gQ=="))
    assert verifier == (
        "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:"
        "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="
    )


def test_late_imports_run_with_the_rights_of_the_caller():
    """The database's account may be unable to read pcsx or Python's library."""

    def unguarded(tree: ast.AST, is_late: bool):
        for child in ast.iter_child_nodes(tree):
            if isinstance(child, ast.Import | ast.ImportFrom) and is_late:
                yield ast.unparse(child)
            elif not (isinstance(child, ast.With) and "as_caller" in ast.unparse(child.items[0])):
                yield from unguarded(child, is_late or isinstance(child, ast.FunctionDef))

    files = Path(postgresql.__file__).parent.glob("*.py")
    assert not [line for file in files for line in unguarded(ast.parse(file.read_text()), False)]


@pytest.mark.slow
def test_agent_works_from_a_private_installation(node, tmp_path):
    tmp_path.chmod(0o700)
    copy = shutil.copytree(node.package.parents[2], tmp_path / "pcsx")
    node.package = copy / "services/postgresql/agent"
    node.create_database()
    node.must("validate-all")
    node.bring_up()


@pytest.mark.slow
def test_password_reaches_neither_statistics_nor_log(node):
    node.create_database(
        "shared_preload_libraries = pg_stat_statements",
        "log_statement = all",
        "log_min_duration_sample = 0",
        "log_transaction_sample_rate = 1",
        "password_encryption = md5",
    )
    node.bring_up()
    node.sql("CREATE EXTENSION pg_stat_statements")
    for password in ("it's:a\\b", "soft\u00adhyphen\u00a0\u2168", "bell\a\u2168", "\u0627\u21681"):
        node.must("reload-agent", password=password)
        server = f"host={HOST} port={node.port} user=pcsx_replication dbname=postgres"
        assert node.program("psql", "-XAtwc", "SELECT 1", server, PGPASSWORD=password) == "1"
    log = node.log()
    for text in (log, node.sql("SELECT query FROM pg_stat_statements")):
        assert "pg_stat_replication" in text
        assert "SCRAM-SHA" not in text and "horse" not in text


@pytest.mark.slow
def test_settings_of_the_database_do_not_reach_the_agent(node):
    node.create_database()
    node.bring_up()
    version = int((node.data / "PG_VERSION").read_text())
    node.sql(
        "CREATE FUNCTION public.unnest(text[]) RETURNS SETOF text LANGUAGE plpgsql "
        "AS $$BEGIN RAISE 'a function of a user ran'; END$$",
        "CREATE ROLE app",
        "ALTER DATABASE postgres SET search_path = public, pg_catalog",
        "ALTER DATABASE postgres SET role = app",
        "ALTER DATABASE postgres SET statement_timeout = 1",
        *(["ALTER DATABASE postgres SET transaction_timeout = 1"] if version >= 17 else []),
        "ALTER DATABASE postgres SET default_transaction_isolation = serializable",
        "ALTER DATABASE postgres SET default_transaction_read_only = on",
        "ALTER DATABASE postgres SET session_preload_libraries = missing",
    )
    node.restart()
    assert "primary, timeline 3" in node.health()
