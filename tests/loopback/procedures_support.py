"""Helpers that `test_procedures.py` shares with other tests."""

import shlex

from tests.loopback.conftest import Daemons

NODES = ("n1", "n2", "n3")


def done(daemons: Daemons, line: str, at: str = "n1") -> str:
    ran = daemons.run(at, *shlex.split(line))
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout


def refused(daemons: Daemons, line: str, at: str = "n1") -> str:
    ran = daemons.run(at, *shlex.split(line))
    assert ran.returncode, ran.stdout + ran.stderr
    return ran.stderr
