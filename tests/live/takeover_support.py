"""Helpers that `test_takeover.py` shares with other tests."""

import sys
from pathlib import Path

COMMAND = f"""#!{sys.executable}
import sys
sys.path.insert(0, {str(Path(__file__).parents[2])!r})
from pcsx.__main__ import program
program()
"""
