"""Run pcsx in this process under the name of a peer's command, on a CIB file."""

import io
import sys
from pathlib import Path

import pytest
from lxml import etree

from pcsx import cli
from pcsx.tool_main import main
from tests.shell.support import Ran


def primitive(id, inner="", agent="class='ocf' provider='pcsx' type='dummy'"):
    return f"<primitive id='{id}' {agent}>{inner}</primitive>"


def values(owner, name, value, tag="meta_attributes"):
    pair = f"<nvpair id='{owner}-{tag}-{name}' name='{name}' value='{value}'/>"
    return f"<{tag} id='{owner}-{tag}'>{pair}</{tag}>"


class Peer:
    """The commands of Pacemaker, pcs and crmsh on the file that `CIB_file` names."""

    def __init__(self, path: Path, monkeypatch, capsys) -> None:
        self.path = path
        self._monkeypatch = monkeypatch
        self._capsys = capsys

    def write(self, resources="", *, constraints="", sections="", properties="", status=""):
        self.path.write_text(
            "<cib validate-with='pacemaker-3.9' epoch='1' num_updates='0' admin_epoch='0' "
            "have-quorum='1'><configuration><crm_config>"
            "<cluster_property_set id='cib-bootstrap-options'>"
            f"<nvpair id='fencing' name='stonith-enabled' value='false'/>{properties}"
            "</cluster_property_set></crm_config><nodes><node id='1' uname='n1'/>"
            f"<node id='2' uname='n2'/></nodes><resources>{resources}</resources>"
            f"<constraints>{constraints}</constraints>{sections}</configuration>"
            f"<status>{status}</status></cib>"
        )

    def __call__(self, line: str, *more: str, stdin: str = "") -> Ran:
        name, *words = [*line.split(), *more]
        self._monkeypatch.setattr(sys, "argv", [name, *words])
        self._monkeypatch.setattr(sys, "stdin", io.StringIO(stdin))
        self._capsys.readouterr()
        status = cli.run(words) if name == "pcs" else main(name, words)
        return Ran(status, *self._capsys.readouterr())

    def must(self, line: str, *more: str, stdin: str = "") -> str:
        ran = self(line, *more, stdin=stdin)
        assert ran.status == 0, ran.err
        return ran.out

    def select(self, xpath: str) -> list:
        return etree.parse(self.path).xpath(xpath)

    def owners(self, name: str) -> dict[str, str]:
        """Return the value of *name* of each element that has it, by the element's id."""
        pairs = self.select(f"//nvpair[@name='{name}']")
        return {pair.getparent().getparent().get("id"): pair.get("value") for pair in pairs}


@pytest.fixture
def peer(tmp_path: Path, monkeypatch, capsys) -> Peer:
    monkeypatch.setenv("PCSX_SOCKET", str(tmp_path / "no-daemon.sock"))
    monkeypatch.setenv("CIB_file", str(tmp_path / "cib.xml"))
    monkeypatch.setenv("CIB_shadow_dir", str(tmp_path))
    commands = Peer(tmp_path / "cib.xml", monkeypatch, capsys)
    commands.write()
    return commands
