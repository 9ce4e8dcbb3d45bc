"""Create and repair the database role with which the servers connect to each other."""

import binascii
import os
import re
from typing import Final

from pcsx.services.ocf.call import as_caller

from .parameters import ROLE
from .server import LocalServer, literal

SCRAM_ITERATIONS: Final = 4096
"""PostgreSQL's default."""

UNLOGGED_SESSION: Final = (
    "SET log_statement = none",
    "SET log_min_error_statement = panic",
    "SET log_min_duration_statement = -1",
    "SET log_min_duration_sample = -1",
    "SET track_activities = off",
    "SET pg_stat_statements.track_utility = off",
    "SET pg_stat_monitor.pgsm_track_utility = off",
    "SET pgaudit.log = 'none'",
)
"""A password verifier allows offline guessing, so these keep it out of logs and statistics."""
_REWIND_FUNCTIONS: Final = (
    "pg_ls_dir(text, boolean, boolean)",
    "pg_stat_file(text, boolean)",
    "pg_read_binary_file(text)",
    "pg_read_binary_file(text, bigint, bigint, boolean)",
)
_GRANTS: Final = (
    f"ALTER ROLE {ROLE} LOGIN REPLICATION INHERIT CONNECTION LIMIT -1 VALID UNTIL 'infinity'",
    f"GRANT pg_monitor, pg_checkpoint TO {ROLE}",
    f"GRANT CONNECT ON DATABASE postgres TO {ROLE}",
    f"GRANT EXECUTE ON FUNCTION {', '.join(_REWIND_FUNCTIONS)} TO {ROLE}",
)
_INSPECTION: Final = f"""
SELECT rolpassword, rolcanlogin AND rolreplication AND rolinherit AND rolconnlimit = -1
    AND coalesce(rolvaliduntil, 'infinity') = 'infinity'
    AND pg_has_role(oid, 'pg_monitor', 'USAGE') AND pg_has_role(oid, 'pg_checkpoint', 'USAGE')
    AND has_database_privilege(oid, 'postgres', 'CONNECT')
    AND (SELECT bool_and(has_function_privilege(pg_authid.oid, name, 'EXECUTE'))
        FROM unnest(ARRAY[{", ".join(map(literal, _REWIND_FUNCTIONS))}]) AS name)
FROM pg_authid WHERE rolname = {literal(ROLE)}"""


def create_role(server: LocalServer) -> None:
    """Create the role on a stopped server, or update it if an earlier cluster has created it."""
    statements = (
        # With exit_on_error, an exception stops the server even if the block catches it.
        f"DO $$BEGIN IF to_regrole('{ROLE}') IS NULL THEN CREATE ROLE {ROLE}; END IF; END$$",
        *_GRANTS,
        *_password_statements(server.parameters.password),
    )
    server.run_single_user(statements)


def set_password(server: LocalServer) -> None:
    """Set the role's password to the configured one, on a running primary."""
    statements = _password_statements(server.parameters.password)
    # Replicas that wait for the new password could never acknowledge this commit.
    server.sql(";\n".join(("SET synchronous_commit = local", *statements)))


def repair_role(server: LocalServer) -> None:
    """Restore the role on a running primary, if somebody has changed or dropped it.

    Otherwise replication would continue over open connections, but no replica could be promoted.
    """
    password = server.parameters.password
    rows = server.sql(_INSPECTION)
    if rows and rows[0][1] == "t" and _is_verifier_of(password, rows[0][0]):
        return
    creation = () if rows else (f"CREATE ROLE {ROLE}",)
    statements = (*creation, *_GRANTS, *_password_statements(password))
    # Replicas that are locked out could never acknowledge these commits. And a monitor must not
    # time out behind an administrator's open transaction.
    server.sql(
        ";\n".join(("SET synchronous_commit = local", "SET lock_timeout = 1000", *statements))
    )


def _is_verifier_of(password: str, verifier: str) -> bool:
    salt = re.fullmatch(r"SCRAM-SHA-256\$\d+:([A-Za-z0-9+/]{22}==)\$.+", verifier)
    return salt is not None and verifier == scram_verifier(password, binascii.a2b_base64(salt[1]))


def _password_statements(password: str) -> tuple[str, ...]:
    # The server stores a verifier as it is, so `password_encryption = md5` does not matter.
    verifier = scram_verifier(password, os.urandom(16))
    return (*UNLOGGED_SESSION, f"ALTER ROLE {ROLE} PASSWORD {literal(verifier)}")


def scram_verifier(password: str, salt: bytes) -> str:
    """Return the SCRAM-SHA-256 verifier of *password* (RFC 5802), as `pg_authid` stores it."""
    with as_caller():  # imported late, because it would slow every monitor
        import hashlib
        import hmac

    # A FIPS provider refuses short keys. HMAC pads its key with zeros, so the result is the same.
    key = os.fsencode(_saslprep(password)).ljust(32, b"\0")
    salted = hashlib.pbkdf2_hmac("sha256", key, salt, SCRAM_ITERATIONS)
    stored_key = hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest()
    server_key = hmac.digest(salted, b"Server Key", "sha256")
    salt_text, stored_text, server_text = (
        binascii.b2a_base64(part, newline=False).decode() for part in (salt, stored_key, server_key)
    )
    return f"SCRAM-SHA-256${SCRAM_ITERATIONS}:{salt_text}${stored_text}:{server_text}"


def _saslprep(password: str) -> str:
    """Normalise *password* as libpq does: by RFC 4013, or not at all if that rejects it."""
    if password.isascii():
        return password
    with as_caller():  # imported late, because they would slow every monitor
        import stringprep as tables
        import unicodedata

    mapped = "".join(
        " " if tables.in_table_c12(char) else "" if tables.in_table_b1(char) else char
        for char in password
    )
    prohibited = (
        tables.in_table_a1,
        tables.in_table_c21_c22,
        tables.in_table_c3,
        tables.in_table_c4,
        tables.in_table_c5,
        tables.in_table_c6,
        tables.in_table_c7,
        tables.in_table_c8,
        tables.in_table_c9,
    )
    if not mapped or any(is_in(char) for char in mapped for is_in in prohibited):
        return password
    if any(map(tables.in_table_d1, mapped)):
        is_enclosed = tables.in_table_d1(mapped[0]) and tables.in_table_d1(mapped[-1])
        if not is_enclosed or any(map(tables.in_table_d2, mapped)):
            return password
    return unicodedata.normalize("NFKC", mapped)
