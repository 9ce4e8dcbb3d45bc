"""`postgresql hba`: change the pg_hba rules of all nodes."""

from pcsx.change.intent import Intent
from pcsx.errors import Failed, Finding
from pcsx.services.postgresql.agent.hba import encode_rules, normalise_rule, rule_error
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.postgresql.commands.database import Database, find_database
from pcsx.shell.services.postgresql.commands.shared_config import store, stored_rules


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    hba = CommandGroup(
        "hba",
        """Change the cluster-wide pg_hba rules, which are matched before each node's pg_hba.conf.

        A RULE is one line of pg_hba.conf, in quotes. PostgreSQL validates the rules on every node
        before they are stored. `pcsx postgresql show` lists them.

        \b
        Example:
            pcsx postgresql hba add 'host app app 198.51.100.0/24 scram-sha-256'
        """,
    )
    hba.verb("add", usage="[ID] RULE...")(add)
    hba.verb("delete", "remove", usage="[ID] RULE...", intent=Intent.DELETES)(delete)
    hba.verb("set", usage="[ID] RULE...")(replace)
    level.add_command(hba)


def add(run: Run, words: list[str]) -> None:
    """Append cluster-wide rules. Each connection uses the first rule that matches.

    \b
    Example:
        pcsx postgresql hba add 'host app app 198.51.100.0/24 scram-sha-256'
    """
    database, rules = _parse(run, words)
    _store(run, database, [*stored_rules(run.cib(), database), *rules])


def delete(run: Run, words: list[str]) -> None:
    """Delete cluster-wide rules. Open connections are not affected.

    \b
    Example:
        pcsx postgresql hba delete 'host app app 198.51.100.0/24 scram-sha-256'
    """
    database, rules = _parse(run, words)
    stored = [*map(normalise_rule, stored_rules(run.cib(), database))]
    text = f"{database.id} does not have this pg_hba rule"
    if not set(rules) <= set(stored) and not run.is_settled(text):
        raise Failed(text, f"To list its rules, run: pcsx postgresql show {database.id}")
    _store(run, database, [rule for rule in stored if rule not in rules])


def replace(run: Run, words: list[str]) -> None:
    """Replace all cluster-wide rules with the given ones, in that order.

    \b
    Example:
        pcsx postgresql hba set 'hostssl app app all scram-sha-256' 'host all all all reject'
    """
    _store(run, *_parse(run, words))


def _parse(run: Run, words: list[str]) -> tuple[Database, list[str]]:
    """Return the database and the normalised rules. Unlike a rule, an id contains no spaces."""
    has_id = len(words[0].split()) == 1
    rules = words[has_id:]
    if not rules or any(len(rule.split()) < 2 for rule in rules):
        raise args.wrong_words("put each rule in quotes", hint=f"Usage: {run.usage}")
    database = find_database(run.cib(), words[0] if has_id else "")
    errors = dict.fromkeys(filter(None, map(rule_error, rules)))
    run.judge(Finding.error("parameter-value", database.id, error) for error in errors)
    return database, [*map(normalise_rule, rules)]


def _store(run: Run, database: Database, rules: list[str]) -> None:
    # A repeated rule could never match, so adding one twice changes nothing.
    store(run, database, "hba", encode_rules([*dict.fromkeys(map(normalise_rule, rules))]))
