"""`pcsx install-unit`, below a directory that stands for the root of a machine."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from pcsx import __version__
from pcsx.common.start_guards import GUARD_FILE
from pcsx.shell.install import installing
lazy from pcsx.daemon.settings import Settings, read_settings

ROOT = Path(__file__).parents[2]
COMMAND = ["/opt/pcsx/bin/pcsx"]


def test_each_shipped_file_has_a_place():
    names = {path.name for folder in ("completions", "man") for path in (ROOT / folder).iterdir()}
    names |= {path.name for path in (ROOT / "contrib").iterdir() if path.is_file()}
    assert {file.source.name for file in installing.shipped()} == names
    places = [file.place for file in installing.shipped()]
    assert len(set(places)) == len(places)


def test_units_start_the_program_that_installed_them(tmp_path: Path):
    installing.install(installing.shipped(), tmp_path, COMMAND)
    for unit, word in (("pcsx", "daemon"), ("pcsx-witness", "witness")):
        text = (tmp_path / f"etc/systemd/system/{unit}.service").read_text()
        assert f"\nExecStart=/opt/pcsx/bin/pcsx {word}\n" in text
        assert "/usr/bin/pcsx" not in text
    for folder in ("usr/local/bin", "usr/bin"):  # Red Hat's sudo searches only the second
        assert (tmp_path / folder / "pcsx").readlink() == Path(COMMAND[0])


@pytest.mark.parametrize(
    ("command", "line"),
    [
        (["/my tools/pcsx"], 'ExecStart="/my tools/pcsx" daemon'),
        (["/opt/100%/pcsx"], "ExecStart=/opt/100%%/pcsx daemon"),
        (["/usr/bin/python3", "-m", "pcsx"], "ExecStart=/usr/bin/python3 -m pcsx daemon"),
    ],
)
def test_paths_are_quoted_for_systemd(command: list[str], line: str):
    assert installing.unit_text("ExecStart=/usr/bin/pcsx daemon", command) == line


def test_settings_of_the_administrator_stay(tmp_path: Path):
    settings = tmp_path / "etc/pcsx/pcsx.toml"
    settings.parent.mkdir(parents=True)
    settings.write_text('name = "n7"\n')
    files = installing.shipped()
    assert settings not in installing.install(files, tmp_path, COMMAND)
    installing.remove(files, tmp_path, COMMAND)
    left = [path for path in tmp_path.rglob("*") if path.is_symlink() or path.is_file()]
    assert left == [settings] and settings.read_text() == 'name = "n7"\n'


def test_another_program_of_that_name_stays(tmp_path: Path):
    other = tmp_path / "usr/local/bin/pcsx"
    other.parent.mkdir(parents=True)
    other.write_text("#!/bin/sh\n")
    files = installing.shipped()
    assert other not in installing.install(files, tmp_path, COMMAND)
    assert other not in installing.remove(files, tmp_path, COMMAND)
    assert other.read_text() == "#!/bin/sh\n"


def test_a_second_installation_changes_nothing(tmp_path: Path):
    words = [sys.executable, "-m", "pcsx", "--json", "install-unit", "--root", str(tmp_path)]
    for changed in (True, False):
        done = subprocess.run(words, capture_output=True, text=True, check=True)
        shown = json.loads(done.stdout)
        assert shown["changed"] is changed and bool(shown["data"]["installed"]) is changed


def test_nothing_installs_pcsx_by_its_name():
    by_name = re.compile(r"""(pip3?|pipx|uv tool) install (-\S+ )*['"]?pcsx""")
    files = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("pcsx/**/*.py")]
    files += ROOT.glob("contrib/**/*.md")
    assert [file for file in files if by_name.search(file.read_text())] == []


def test_a_missing_package_is_installed_where_this_pcsx_finds_it(monkeypatch):
    monkeypatch.setattr(sys, "executable", "/my tools/bin/python")
    monkeypatch.setattr(installing, "find_spec", lambda name: name)
    assert installing.package_advice("aiohttp") == "'/my tools/bin/python' -m pip install aiohttp"
    monkeypatch.setattr(installing, "find_spec", lambda name: None)
    assert installing.package_advice("aiohttp").startswith("uv pip install --python '/my tools")


def test_all_files_name_one_version():
    first = (ROOT / "debian/changelog").read_text().splitlines()[0]
    assert first.startswith(f"pcsx ({__version__}) ")
    assert f'\nversion = "{__version__}"\n' in (ROOT / "pyproject.toml").read_text()


def test_the_example_settings_are_the_defaults():
    lines = (ROOT / "contrib/pcsx.toml").read_text().splitlines()
    given = "\n".join(line[1:] for line in lines if line[:1] == "#" and line[1:2].isalpha())
    read = read_settings(given, {}, {}, hostname="n1.example.org")
    # These are not set by default.
    examples = {"name", "address", "watchdog", "watchdog_timeout", "panic_file"}
    for name in Settings.__dataclass_fields__:
        if name not in examples:
            assert getattr(read, name) == getattr(Settings(), name), name


def test_removal_lifts_the_start_guards_and_keeps_other_drop_ins(tmp_path: Path):
    drop_ins = tmp_path / "etc/systemd/system/shop.service.d"
    drop_ins.mkdir(parents=True)
    for name in (GUARD_FILE, "override.conf"):
        (drop_ins / name).touch()

    assert installing.remove([], tmp_path, COMMAND) == [drop_ins / GUARD_FILE]
    assert [path.name for path in drop_ins.iterdir()] == ["override.conf"]
