"""The manual's commands suit the agents of Debian's packages, with the parameters they require."""

from pathlib import Path

import pytest

from pcsx.agents.find import UNIT_DIRS, InstalledAgents
from tests.shell.manual_support import PAGES, commands, run_on_a_file
from tests.shell.support import Shell, shell

__all__ = ["shell"]
pytestmark = pytest.mark.live


@pytest.mark.parametrize(
    "page", [page for page in PAGES if commands(page, "")], ids=lambda page: page.stem
)
def test_commands_work_with_debians_agents(page: Path, shell: Shell, monkeypatch, tmp_path: Path):
    monkeypatch.delenv("PCSX_AGENT_METADATA")
    for unit in ("shop", "wiki"):  # they stand for the reader's own
        (tmp_path / f"{unit}.service").write_text("[Service]\nExecStart=/bin/true\n")
    monkeypatch.setattr(InstalledAgents.__init__, "__defaults__", ((*UNIT_DIRS, str(tmp_path)),))
    monkeypatch.chdir(tmp_path)
    run_on_a_file(page, shell)
