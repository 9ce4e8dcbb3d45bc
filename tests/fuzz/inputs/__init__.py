"""Fuzz tests of all that pcsx reads from outside. `python -m tests.fuzz.inputs --help` runs them.

A fuzz test is a generator. It draws inputs of the right shape from a seed, spoils some parts, and
yields each input just before pcsx gets it. One call is a round. An exception is a fault.
"""

from collections.abc import Callable, Iterator
from random import Random

from tests.fuzz.inputs import binary, dialogues, requests, texts, tools

FUZZ_TESTS: dict[str, Callable[[Random], Iterator[object]]] = {
    "dialogues": dialogues.of_cluster,
    "strangers": dialogues.of_strangers,
    "setup": dialogues.of_founder,
    "witness": dialogues.of_witness,
    "requests": requests.of_clients,
    "changes": requests.changes,
    "tools": tools.calls,
    "crm": texts.crm,
    "rules": texts.rules,
    "dates": texts.dates,
    "patterns": texts.patterns,
    "codecs": binary.codecs,
    "files": binary.files,
}
