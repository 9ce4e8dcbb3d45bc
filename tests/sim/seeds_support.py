"""Helpers that `test_seeds.py` shares with other tests."""

from pathlib import Path

CORPUS = sorted(Path(__file__).with_name("corpus").glob("*.json"))
