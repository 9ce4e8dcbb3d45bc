from functools import cache

import pytest

from pcsx.shell.agents import machine_facts
from tests.patching import patch_with_importers
from tests.shell.support import shell

__all__ = ["shell"]

_local_facts = cache(machine_facts.local_facts)


@pytest.fixture(autouse=True)
def _ask_this_machine_once(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each question starts a process, and no test here changes an answer."""
    patch_with_importers(monkeypatch, "pcsx.shell.agents.machine_facts.local_facts", _local_facts)
