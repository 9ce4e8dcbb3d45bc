""" "Did you mean" hints for unknown commands: typos, and habits from k3s, Nomad or Patroni."""

from collections.abc import Iterable, Sequence
from typing import Final
lazy from difflib import SequenceMatcher

lazy from pcsx.errors import did_you_mean

_GUESSES: Final = """
plan = apply FILE --dry-run | Every command that makes changes accepts --dry-run.
failover, switchover, migrate = resource move RESOURCE NODE | To test failover: pcsx drill
fence list, fence status, fence ls = stonith status | To list fence agents: pcsx stonith list
fence test, fence history, fence config = stonith $2
fence create, fence add, stonith add = stonith create ID AGENT
fence, fencing = stonith --help
nodes, list nodes, node ls, members = status nodes
get, list, ls, ps, resources, services, service, job, resource ls = resource status
describe, inspect, show, resource inspect, resource get = resource config *
log, journal, resource logs, resource log, service logs, alloc logs = logs RESOURCE
events = history
node add, node join, add node = cluster node add NODE
node remove, node rm, node delete = cluster node remove NODE
node cordon, cordon, node disable = node standby *
node enable, node resume, node eligibility = node unstandby *
node reboot, node upgrade, node update, upgrade = node rolling --reboot -- COMMAND
token create, token new, cluster token create = cluster token
init, bootstrap, cluster create = cluster setup NAME NODE...
health, healthcheck, health-check, resource health, resource healthcheck = resource check --help
run, deploy, job run, resource run, service add, service create = recipe app ID command=PROGRAM
resource add = resource create ID AGENT | For your own program: pcsx recipe app --help
resource set, resource edit, resource modify, resource change = resource update ID NAME=VALUE
resource op update, resource op set, timeout = resource update ID op start timeout=90s
failback, stickiness = resource meta ID resource-stickiness=200 | A resource does not fail back \
if its stickiness is higher than the score of its preferred node.
rename, resource rename = configure rename OLD NEW
shutdown, cluster shutdown = cluster stop --all
vip = resource create vip ocf:pcsx:virtual-ip ip=ADDRESS
ui, dashboard = web
rollback = undo
backup, restore = config $1 FILE
"""
"""Lines of `GUESS, ... = COMMAND | REMARK`: what users try, and what to type instead.

In the command, `*` stands for the words after the guess, and `$N` for its N-th word.
"""

_SYNONYMS: Final = {
    "get nodes": "status nodes",
    "get node": "status nodes",
    "get resources": "resource status",
    "get services": "resource status",
    "drain": "node drain",
    "undrain": "node unstandby",
    "uncordon": "node unstandby",
}
"""Guesses that have only one possible meaning, and therefore work."""

_DRASTIC: Final = frozenset(("panic", "fence", "destroy", "force-new", "confirm"))
_CLOSE: Final = 0.7
_VERY_CLOSE: Final = 0.8
"""How similar a word must be before a command that crashes or fences a node is suggested."""


def expand_synonym(words: list[str]) -> list[str]:
    """Return the command line *words*, with a synonym at its start replaced by the command."""
    for length in (2, 1):
        if command := _SYNONYMS.get(" ".join(words[:length])):
            return [*command.split(), *words[length:]]
    return words


def hint_for_guess(words: Sequence[str]) -> str:
    """Return the hint for the command line *words* if it is a common guess, or ""."""
    table = {
        tuple(guess.split()): answer
        for line in _GUESSES.strip().splitlines()
        for guesses, _, answer in [line.partition(" = ")]
        for guess in guesses.split(", ")
    }
    length = next((n for n in (3, 2, 1) if tuple(words[:n]) in table and n <= len(words)), 0)
    if not length:
        return ""
    command, _, remark = table[tuple(words[:length])].partition(" | ")
    placeholders = {"*": " ".join(words[length:]), "$1": words[0], "$2": words[length - 1]}
    line = " ".join(placeholders.get(word, word) for word in command.split()).strip()
    return f"Did you mean: pcsx {line}? {remark}".strip()


def hint_for_typo(word: str, commands: Iterable[str]) -> str:
    """Return a hint with those of *commands* that *word* may be a typo for, or ""."""

    def is_plausible(command: str) -> bool:
        is_opposite = word == f"un{command}" or command == f"un{word}"
        threshold = _VERY_CLOSE if command in _DRASTIC else _CLOSE
        return not is_opposite and SequenceMatcher(None, command, word).ratio() >= threshold

    return did_you_mean([word], filter(is_plausible, commands))
