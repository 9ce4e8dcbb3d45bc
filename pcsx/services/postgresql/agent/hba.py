"""Maintain the cluster's block of rules at the top of pg_hba.conf.

PostgreSQL 15 has no `include` in that file, and pointing `hba_file` elsewhere needs a restart. So
the agent maintains a marked block in the administrator's file, and leaves the rest as it is. The
functions are pure, and the `pcsx postgresql` commands use them too.
"""

import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from pcsx.text.released_texts import HBA_BLOCK_BEGIN, HBA_BLOCK_END

from .parameters import ROLE

ACCESS: Final = (
    f"host replication {ROLE} all scram-sha-256",
    f"host postgres {ROLE} all scram-sha-256",
)
"""The rules that the servers need to reach each other."""

_BEGIN: Final = HBA_BLOCK_BEGIN.wording()
_END: Final = HBA_BLOCK_END.wording()
_FIELD: Final = r'(?:"[^"]*"|,\s*|[^\s"#])+'
_HOST_TYPES: Final = ("host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc")
_SCRAM_METHODS: Final = ("scram-sha-256", "md5")
"""The server uses SCRAM for both, because the role's password is stored that way."""
_PASSWORD_METHODS: Final = (*_SCRAM_METHODS, "password", "trust")
_EVERY_NODE: Final = ("all", "samenet", "0.0.0.0/0", "0.0.0.0", "::/0", "::0/0")


class HbaRule(NamedTuple):
    """The fields of one line. Missing ones are empty."""

    kind: str
    databases: list[str]
    users: list[str]
    address: str
    method: str


def _parse(line: str) -> HbaRule:
    kind, databases, users, *rest = re.findall(_FIELD, line) + [""] * 6
    address = "" if kind == "local" else rest.pop(0)
    has_netmask = bool(address) and bool(re.fullmatch(r"[\d.]+|.*:.*", rest[0]))
    return HbaRule(kind, _names(databases), _names(users), address, rest[has_netmask])


def _names(field: str) -> list[str]:
    return [name.strip().strip('"') for name in field.split(",")]


def normalise_rule(line: str) -> str:
    """Return a rule without its comment, and with single blanks between its fields."""
    code = re.match(r'(?:"[^"]*"|[^#])*', line)
    return " ".join(re.findall(_FIELD, code[0])) if code else ""


def rules_in(text: str) -> list[str]:
    """Return the normalised rules of a file."""
    return list(filter(None, map(normalise_rule, text.replace("\\\n", "").split("\n"))))


def encode_rules(rules: Sequence[str]) -> str:
    """Return the value of the resource's parameter `hba`."""
    return "; ".join(rules)


def decode_rules(text: str) -> list[str]:
    """Return the rules in a value of `hba`."""
    return [rule.strip() for rule in re.findall(r'(?:"[^"]*"|[^;])+', text) if rule.strip()]


def rule_error(rule: str) -> str:
    """Return why *rule* cannot be a rule of the cluster, or "". PostgreSQL checks the details."""
    is_one_rule = decode_rules(rule) == [rule.strip()] and rule.count('"') % 2 == 0
    if not is_one_rule or not rule.replace("\t", " ").isprintable() or rule.endswith("\\"):
        return (
            "a pg_hba rule must be a single line, with balanced quotes and no unquoted semicolons"
        )
    fields = _parse(normalise_rule(rule))
    if fields.kind not in ("local", *_HOST_TYPES) or not fields.method:
        return "a pg_hba rule has the form TYPE DATABASE USER ADDRESS METHOD"
    return ""


def without_block(text: str) -> str:
    """Return the administrator's part of a pg_hba.conf."""
    return re.sub(rf"(?ms)^{re.escape(_BEGIN)}\n.*?^{re.escape(_END)}\n", "", text)


def has_replication_rules(rules: Sequence[str]) -> bool:
    """Return whether *rules* mention the replication role, or include a file that might."""
    return any(rule.startswith("include") or ROLE in _parse(rule).users for rule in rules)


def with_block(
    text: str, cluster_rules: Sequence[str], account: str, *, needs_scram: bool = False
) -> str:
    """Return a pg_hba.conf with *cluster_rules* first, and with what the agent needs to connect."""
    own_part = without_block(text)
    file_rules = rules_in(own_part)
    rules = [*map(normalise_rule, cluster_rules), *file_rules]
    methods = _SCRAM_METHODS if needs_scram else _PASSWORD_METHODS

    block = []
    if not _admits_agent(rules, account):
        # Otherwise every monitor fails, and the cluster stops a healthy server.
        block.append(f'local postgres "{account}" peer')
    if not has_replication_rules(rules):
        block += ACCESS
    elif _is_role_shadowed(rules, len(cluster_rules), methods):
        # Repeat the administrator's rules for the role, which may require TLS or limit addresses.
        block += [rule for rule in rules if ROLE in _parse(rule).users]
    block += cluster_rules
    return "\n".join([_BEGIN, *block, _END, own_part]) if block else own_part


def _admits_agent(rules: Sequence[str], account: str) -> bool:
    for rule in map(_parse, rules):
        if rule.kind.startswith("include"):
            return True  # its content is unknown, so trust the administrator
        databases = {"all", "postgres", "sameuser", "samerole"} & set(rule.databases)
        if rule.kind == "local" and databases and {"all", account} & set(rule.users):
            return rule.method in ("peer", "ident", "trust")
    return False


def _is_role_shadowed(rules: Sequence[str], cluster_count: int, methods: Sequence[str]) -> bool:
    """Return whether a rule for all users, with none of *methods*, hides the role's own rules."""
    parsed = [*map(_parse, rules)]
    last = max((index for index, rule in enumerate(parsed) if ROLE in rule.users), default=0)
    return any(
        rule.kind in ("host", "hostssl")
        and "all" in rule.users
        and {"all", "postgres", "replication"} & set(rule.databases)
        and rule.method not in methods
        # Rejecting one network is a deliberate ban, which must hold for the role too.
        and (
            rule.address in _EVERY_NODE
            or rule.method in _PASSWORD_METHODS  # such as `trust`, which channel binding rejects
            or (index < cluster_count and rule.method != "reject")
        )
        for index, rule in enumerate(parsed[:last])
    )
