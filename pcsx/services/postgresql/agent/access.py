"""Find the databases in which no remote client could log in and write.

The agent has no application's password, so it reads the server's catalogs and pg_hba rules. What
cannot be decided, such as a rule for a group, counts as admitting the client.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from pcsx.services.ocf.call import ActionFailed, get_parameter

from .parameters import ROLE
from .settings import is_on

READ_ONLY: Final = "default_transaction_read_only"
ACCESS_QUERY: Final = f"""
WITH sessions AS (SELECT datid, usesysid FROM pg_stat_get_activity(NULL)
    WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()),
roles AS (SELECT * FROM pg_authid WHERE (rolcanlogin OR rolpassword IS NOT NULL)
    AND rolname <> '{ROLE}')
SELECT jsonb_build_array(
    ARRAY(SELECT jsonb_build_array(oid, datname, datdba, datallowconn,
            datconnlimit >= 0 AND datconnlimit <= (SELECT count(*) FROM sessions WHERE datid = oid),
            CASE WHEN NOT has_database_privilege('public', oid, 'CONNECT') THEN ARRAY(SELECT rolname
                FROM roles WHERE has_database_privilege(roles.oid, db.oid, 'CONNECT')) END)
        FROM pg_database AS db WHERE NOT datistemplate AND datconnlimit <> -2
        ORDER BY oid LIMIT 100),
    ARRAY(SELECT jsonb_build_array(oid, rolname, rolsuper, rolcanlogin, rolpassword IS NOT NULL,
            (rolvaliduntil < now()) IS TRUE, rolconnlimit >= 0
                AND rolconnlimit <= (SELECT count(*) FROM sessions WHERE usesysid = oid))
        FROM roles ORDER BY rolsuper, rolreplication, oid),
    ARRAY(SELECT jsonb_build_array(type, database, user_name, concat_ws('/', address, netmask),
            auth_method)
        FROM pg_hba_file_rules
        WHERE type IS DISTINCT FROM 'hostssl' OR current_setting('ssl')::bool),
    ARRAY(SELECT jsonb_build_array(setdatabase, setrole, split_part(setting, '=', 2))
        FROM pg_db_role_setting, unnest(setconfig) AS setting WHERE setting ~* '^{READ_ONLY}='))"""
"""One row for `judge_access`. The limit on databases bounds the checks of privileges."""

_PASSWORD_METHODS: Final = ("scram-sha-256", "md5", "password")
_ANY: Final = "0"
"""The OID of a setting for all databases or all roles."""


class _Database(NamedTuple):
    oid: str
    name: str
    owner: str
    allows_connections: bool
    is_full: bool
    grantees: Sequence[str] | None
    """The roles with the privilege CONNECT; None if all have it."""


class _Role(NamedTuple):
    oid: str
    name: str
    is_superuser: bool
    can_log_in: bool
    has_password: bool
    is_expired: bool
    is_full: bool


class _Rule(NamedTuple):
    kind: str | None
    """None if the line is invalid."""
    databases: Sequence[str]
    users: Sequence[str]
    address: str
    method: str


class ClientLockout(NamedTuple):
    """Which databases refuse writes, and why. If *is_total*, no role can write to any of them."""

    text: str = ""
    is_total: bool = False


def judge_access(row: Sequence[str], settings: Mapping[str, str]) -> ClientLockout:
    """Judge the *row* of `ACCESS_QUERY` from a server with these *settings*."""
    try:
        database_rows, role_rows, rule_rows, overrides = json.loads(row[0])
    except ValueError:
        raise ActionFailed("the server's databases and roles cannot be read") from None

    rules = [*map(_Rule._make, rule_rows)]
    roles = [*map(_Role._make, role_rows)]
    if not all(rule.kind for rule in rules):  # the server keeps its former rules, which are unknown
        rules = [_Rule("host", ["all"], ["all"], "all", "md5")]
    rules = [rule for rule in rules if _is_remote(rule)]

    # ALTER DATABASE and ALTER ROLE override the server's default.
    read_only = {(_ANY, _ANY): settings.get(READ_ONLY, "off")}
    read_only |= {(database, role): value for database, role, value in overrides}

    # The database postgres counts only if there is no other.
    databases = [*map(_Database._make, database_rows)]
    databases = [database for database in databases if database.name != "postgres"] or databases
    ignored = re.split(r"\s*,\s*", get_parameter("ignore_databases").strip())

    reasons = {}
    is_total = True
    for database in (database for database in databases if database.name not in ignored):
        if not (reason := _explain_database(database, roles, rules, read_only)):
            is_total = False
            # An administrator who can still write must not hide the fault of the application.
            owners = [
                role
                for role in roles
                if role.oid == database.owner
                and not role.is_superuser
                and any(_list_methods(rules, database.name, role.name))
            ]
            reason = _explain_database(database, owners, rules, read_only)
        reasons[database.name] = reason

    if not (closed := [name for name in reasons if reasons[name]]):
        return ClientLockout()
    more = f" and {len(closed) - 1} more" if closed[1:] else ""
    text = f"clients cannot write to the database {closed[0]} ({reasons[closed[0]]}){more}"
    return ClientLockout(text, is_total)


def _explain_database(
    database: _Database,
    roles: Sequence[_Role],
    rules: Sequence[_Rule],
    read_only: Mapping[tuple[str, str], str],
) -> str:
    """Return why no role can write; empty if one can, or if no role is meant for clients yet."""
    of_admitted: list[str] = []
    of_others: list[str] = []
    for role in roles:
        methods = {*_list_methods(rules, database.name, role.name)}
        needs_password = methods.issubset(_PASSWORD_METHODS)
        if needs_password and not role.has_password:
            continue

        scopes = ((database.oid, role.oid), (_ANY, role.oid), (database.oid, _ANY), (_ANY, _ANY))
        default = next(read_only[scope] for scope in scopes if scope in read_only)
        has_grant = database.grantees is None or role.name in database.grantees
        is_at_limit = (database.is_full or role.is_full) and not role.is_superuser
        refusals = {
            "it does not allow connections": not database.allows_connections,
            "pg_hba.conf admits no remote client": not methods,
            f"the role {role.name} cannot log in": not role.can_log_in,
            f"the password of {role.name} has expired": needs_password and role.is_expired,
            f"the role {role.name} lacks CONNECT": not has_grant,
            "a connection limit is reached": is_at_limit,
            f"{READ_ONLY} is on": is_on(default),
        }

        if not any(refusals.values()):
            return ""
        reasons = of_admitted if methods else of_others
        reasons.append(next(text for text in refusals if refusals[text]))

    # A role that pg_hba.conf admits is more likely to be the application's.
    reasons = of_admitted or of_others
    return reasons[0] if reasons else ""


def _is_remote(rule: _Rule) -> bool:
    return rule.kind != "local" and not re.match(r"127\.|::1/|(localhost|samehost)$", rule.address)


def _may_match(names: Sequence[str], name: str) -> bool:
    keywords = (name, "all", "sameuser", "samerole", "samegroup")
    return any(entry in keywords or entry.startswith(("+", "/")) for entry in names)


def _list_methods(rules: Sequence[_Rule], database: str, role: str) -> Iterator[str]:
    """Yield the method of each rule for *role* that no earlier `reject` hides."""
    rejected: set[tuple[str | None, str]] = set()
    for rule in rules:
        if rule.method == "reject":
            if {"all", database} & {*rule.databases} and {"all", role} & {*rule.users}:
                rejected.add((rule.kind, rule.address))
        elif _may_match(rule.databases, database) and _may_match(rule.users, role):
            # An earlier `reject` hides this rule if it covers the same or all addresses, for the
            # same or all kinds of TCP connections.
            wider = ("all", rule.address, "::/::" if ":" in rule.address else "0.0.0.0/0.0.0.0")
            if rejected.isdisjoint((kind, net) for kind in ("host", rule.kind) for net in wider):
                yield rule.method
