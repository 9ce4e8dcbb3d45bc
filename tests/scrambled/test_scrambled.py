"""pcsx decides and prints the same when its own sentences are reworded.

To see where two transcripts part, run `python -m tests.scrambled [--scramble] SCENARIO`.
"""

import json
import os
import subprocess
import sys

import pytest

from tests.scrambled.scrambler import ROOT, scramble


def transcripts(*options: str) -> dict[str, list[str]]:
    command = [sys.executable, "-m", "tests.scrambled", *options]
    environment = os.environ | {"PYTHONHASHSEED": "0"}
    return json.loads(subprocess.check_output(command, cwd=ROOT, env=environment, timeout=380))


def test_scrambled_sentence_matches_no_other_copy_and_no_fragment():
    text = "{node} has failed to stop"
    here = scramble(text, "here")
    there = scramble(text, "there")
    assert here.lower() == there.lower() == text and here != there
    assert "{node}" in here and "fail" not in here


@pytest.mark.gate
def test_decisions_exit_statuses_and_json_do_not_depend_on_sentences():
    plain = transcripts()
    scrambled = transcripts("--scramble")
    for name, lines in plain.items():
        assert not any("internal-error" in line for line in lines), name
        assert lines != scrambled[name], f"nothing was scrambled in {name}"
        for line, scrambled_line in zip(lines, scrambled[name], strict=True):
            assert scrambled_line.lower() == line.lower(), name
