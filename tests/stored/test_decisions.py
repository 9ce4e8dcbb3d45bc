"""The decisions that each release stored as pickles are converted once, and lose nothing."""

import json
import os
import pickle
import subprocess
import sys
import zlib
from pathlib import Path

import pytest

from pcsx.daemon.controller.past_decisions import Decisions
from pcsx.daemon.io.old_decisions import convert_decision
from pcsx.daemon.io.state import StateDirectory
from pcsx.pe.transition_json import decode_transition
from tests.released.tree import unpack_released
from tests.stored.archives import STORED, unpack

PRINT_TRANSITIONS = """
import json, pathlib, sys, zlib
from pcsx.pe.transition import Transition

for head in sorted(pathlib.Path(sys.argv[1]).glob("*.json"), key=lambda file: int(file.stem)):
    stored = head.with_suffix(".body").read_bytes()[json.loads(head.read_text())["read"]:]
    print(Transition.from_bytes(zlib.decompress(stored)))
"""
"""Reads the pickles with the code of 0.7.0, which can read those of every release."""


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Path:
    unpack_released(tree := tmp_path_factory.mktemp("released"), "0.7.0")
    return tree


def stored_decisions(tmp_path: Path, number: int) -> Path:
    """Return the directory of the node that has the most decisions."""
    unpack(STORED / f"format-{number}.tar.xz", tmp_path)
    return max(tmp_path.rglob("decisions"), key=lambda directory: len(os.listdir(directory)))


def read(directory: Path) -> Decisions:
    state = StateDirectory(directory.parents[1])
    stored = state._read_decisions(directory.parent.name)
    return Decisions(stored)


@pytest.mark.parametrize("number", range(1, 8))
def test_conversion_gives_the_transitions_that_the_release_read(released, tmp_path, number: int):
    directory = stored_decisions(tmp_path, number)
    command = [sys.executable, "-c", PRINT_TRANSITIONS, directory]
    expected = subprocess.check_output(command, cwd=released, text=True).splitlines()

    decisions = read(directory).kept
    transitions = [str(decode_transition(decision.transition_json())) for decision in decisions]
    assert len(expected) > 3
    assert [text.replace("GraphAction(", "Action(") for text in transitions] == expected

    # What is on disk now needs no conversion.
    for head in directory.glob("*.json"):
        assert "transition" not in json.loads(head.read_text())
    assert read(directory).kept == decisions


def test_conversion_that_a_crash_has_interrupted_is_finished(tmp_path: Path):
    directory = stored_decisions(tmp_path, 7)
    old_heads = {head: head.read_bytes() for head in directory.glob("*.json")}
    converted = read(directory).kept

    for head, content in old_heads.items():
        head.write_bytes(content)
    assert converted and read(directory).kept == converted


def test_pickle_cannot_call_a_function(tmp_path: Path):
    class Intruder:
        def __reduce__(self):
            return os.mkdir, (str(tmp_path / "called"),)

    body = zlib.compress(pickle.dumps(Intruder()))
    assert convert_decision(b'{"read": 0, "transition": 1}', body) is None
    assert not (tmp_path / "called").exists()
