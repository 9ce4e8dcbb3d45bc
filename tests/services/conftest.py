"""Fixtures of the tests of services."""

from tests.shell.support import shell

__all__ = ["shell"]
