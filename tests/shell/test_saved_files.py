"""Every command reads a file alike, however it was saved, or names what is wrong with it."""

import codecs
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]

CRM = """# a service
primitive a ocf:test:Service \\
  params path=/ü \\
  op monitor interval=15s
location a-on-n1 a 100: n1
"""
COROSYNC = """totem {
  version: 2
  cluster_name: web
}
nodelist {
  node {
    name: n1
    nodeid: 1
    ring0_addr: 192.0.2.1
  }
}
"""
SAVED: dict[str, Callable[[str], bytes]] = {
    "as it is": str.encode,
    "mark": lambda text: codecs.BOM_UTF8 + text.encode(),
    "UTF-16": lambda text: text.encode("utf-16"),
    "UTF-16, big": lambda text: codecs.BOM_UTF16_BE + text.encode("utf-16-be"),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "UTF-16 and CRLF": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
}
ways = pytest.mark.parametrize("way", SAVED)


def xml(shell: Shell) -> str:
    shell.must("resource create a ocf:test:Service path=/ü")
    return shell.path.read_text()


@ways
@pytest.mark.parametrize("command", ["apply", "configure load replace", "config load", "shell"])
def test_text_in_the_configuration_language(shell: Shell, tmp_path: Path, way: str, command: str):
    text = f"configure\n{CRM}commit\n" if command == "shell" else CRM
    (tmp_path / "a.crm").write_bytes(SAVED[way](text))
    ran = shell(command, str(tmp_path / "a.crm"))
    assert ran.status == 0, ran.err
    assert shell.at("a-instance_attributes-path")["value"] == "/ü"
    assert shell.at("a-on-n1")["score"] == "100"


@ways
@pytest.mark.parametrize(
    "command", ["apply", "config load", "cluster cib-push --config", "cluster import", "diff"]
)
def test_xml(shell: Shell, tmp_path: Path, way: str, command: str):
    text = xml(shell)
    shell.must("resource delete a")
    (tmp_path / "a.xml").write_bytes(SAVED[way](text))
    ran = shell(command, str(tmp_path / "a.xml"), "--force")
    assert ran.status == 0, ran.err
    assert "a" in shell.ids("primitive") or "primitive a" in ran.out


@ways
@pytest.mark.parametrize("head", ["", '<?xml version="1.0" encoding="UTF-8"?>\n'])
def test_the_file_that_is_worked_on(shell: Shell, way: str, head: str):
    shell.path.write_bytes(SAVED[way](head + xml(shell)))
    shell.must("resource create b ocf:test:Service path=/b")
    assert shell.ids("primitive") == ["a", "b"]
    assert shell.bare("simulate", "-x", str(shell.path), "-R").status == 0


def test_xml_is_read_in_its_declared_encoding(shell: Shell):
    text = '<?xml version="1.0" encoding="ISO-8859-1"?>\n' + xml(shell)
    shell.path.write_bytes(text.encode("latin-1"))
    assert "/ü" in shell("resource config a").out


@ways
def test_corosync_conf(shell: Shell, tmp_path: Path, way: str):
    (tmp_path / "c.conf").write_bytes(SAVED[way](COROSYNC))
    ran = shell.bare("cluster", "config", "--corosync_conf", str(tmp_path / "c.conf"))
    assert ran.status == 0 and "Cluster Name: web" in ran.out, ran.err


def test_blanks_of_web_pages_separate_words(shell: Shell, tmp_path: Path):
    text = CRM.replace("primitive a ", "primitive\u00a0a \u200b").replace("\\\n", "\\ \u00a0\n")
    (tmp_path / "a.crm").write_text(text)
    shell.must(f"apply {tmp_path / 'a.crm'}")
    assert shell.ids("primitive") == ["a"]


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (CRM.encode("latin-1"), "line 3 is not UTF-8 text"),
        (CRM.replace("path=/ü", "path=“/ü”").encode(), "“ is a typographic quote"),
        (CRM.replace("ü", "u").encode("utf-16-le"), "UTF-16 without a byte-order mark"),
        (CRM.encode("utf-32"), "If it is UTF-32"),
        (CRM.replace("primitive", "\x1b[32mprimitive\x1b[0m").encode(), "colour codes"),
    ],
)
def test_a_message_names_the_cause(shell: Shell, tmp_path: Path, data: bytes, cause: str):
    (tmp_path / "a.crm").write_bytes(data)
    ran = shell("apply", str(tmp_path / "a.crm"))
    assert ran.status == 1 and cause in ran.err, ran.err
    assert shell.ids("primitive") == []


def test_odd_letters_of_a_command_line_are_named(shell: Shell):
    assert "not valid UTF-8" in shell("resource create a ocf:test:Newer", "state=\udce4").err
    assert "Type: --all" in shell("resource delete", "–all").err
    assert "non-breaking space" in shell("resource delete", "a\u00a0b").err


def test_a_locale_without_utf_8_reads_and_prints(shell: Shell):
    shell.must("resource create a ocf:test:Service path=/ü")
    command = [sys.executable, "-m", "pcsx", "-f", str(shell.path), "configure", "load", "update"]
    env = {**os.environ, "LC_ALL": "C", "PYTHONCOERCECLOCALE": "0", "PYTHONUTF8": "0"}
    ran = subprocess.run([*command, "-"], env=env, input=CRM.encode(), capture_output=True)
    assert ran.returncode == 0, ran.stderr
    assert shell.at("a-instance_attributes-path")["value"] == "/ü"
    ran = subprocess.run([*command[:5], "configure", "show", "a"], env=env, capture_output=True)
    assert ran.returncode == 0 and b"path=" in ran.stdout, ran.stderr


def test_text_with_a_nul_character_is_refused(shell: Shell, tmp_path: Path):
    (tmp_path / "a.crm").write_bytes(b"primitive a ocf:test:Newer\nprimitive b\0\n")
    ran = shell("config load", str(tmp_path / "a.crm"))
    assert ran.status == 1 and "line 2 contains a NUL character" in ran.err


def test_printed_text_is_whole_where_the_locale_has_fewer_letters(shell: Shell):
    shell.must("resource create a ocf:test:Service path=/ü")
    bare = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    ran = subprocess.run(
        [sys.executable, "-m", "pcsx", "-f", str(shell.path), "configure", "show", "a"],
        env=os.environ | bare,
        capture_output=True,
    )
    assert ran.returncode == 0 and 'path="/ü"' in ran.stdout.decode()


@pytest.mark.parametrize("text", ["", "\n# nothing here\n"])
@pytest.mark.parametrize(
    "way", ["configure load replace", "config load --replace", "apply --prune"]
)
def test_a_text_without_definitions_deletes_nothing(
    shell: Shell, tmp_path: Path, text: str, way: str
):
    """A failed export or template leaves such a file."""
    file = tmp_path / "web.crm"
    file.write_text("primitive a ocf:test:Newer\n")
    shell.must(f"apply --yes {file}")
    file.write_text(text)
    ran = shell(f"{way} {file} --yes" if "apply" in way else f"{way} {file}")
    assert ran.status == 1 and "everything would be deleted" in ran.err
    assert shell.ids("primitive") == ["a"]
    shell.must(f"{way} {file} --force" + (" --yes" if "apply" in way else ""))
    assert not shell.ids("primitive")


@pytest.mark.parametrize("line", ["configure edit", "configure filter true"])
def test_an_editor_or_filter_that_leaves_nothing_deletes_nothing(
    shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line: str
):
    monkeypatch.setenv("EDITOR", "truncate --size=0")
    shell.must("resource create a ocf:test:Newer")
    ran = shell(line)
    assert ran.status == 1 and "everything would be deleted" in ran.err
    assert shell.ids("primitive") == ["a"]
    shell.must(f"{line} a")
    assert not shell.ids("primitive")
