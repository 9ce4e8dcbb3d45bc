"""The standalone binary's launcher and installation, with a script in place of its Python."""

import os
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

from pcsx.errors import Failed
from pcsx.shell.install import runtimes, standalone, trust

ONEFILE = Path(__file__).parents[2] / "contrib/onefile"
BUILD = runpy.run_path(str(ONEFILE / "build.py"))
RUNTIME_BUILD = runpy.run_path(str(ONEFILE.with_name("runtime") / "build.py"))


@pytest.fixture(scope="module")
def content(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    if not (shutil.which("cc") and os.path.exists("/usr/include/zlib.h")):
        pytest.skip("needs a C compiler and zlib's headers")
    work = tmp_path_factory.mktemp("onefile")
    words = ["cc", "-Wall", "-Werror", "-o", work / "launcher", ONEFILE / "launcher.c", "-lz"]
    subprocess.run(words, check=True)
    write_program(work / "runtime/bin/python3", b'#!/bin/sh\nshift 3; printf "%s|" "$@"; umask\n')
    return BUILD["pack"](work / "launcher", work / "runtime")


def write_program(path: Path, content: bytes) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True, mode=0o755)
    path.write_bytes(content)
    path.chmod(0o755)
    return path


def build_of(content: bytes) -> str:
    return content[-59:-27].decode()


def launch(directory: Path, content: bytes, *argv: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        argv or ["pcsx"],
        executable=write_program(directory / "pcsx", content),
        umask=0o077,
        env={"PCSX_CACHE": str(directory / "cache")},
        capture_output=True,
        text=True,
        check=False,
    )


def test_launcher_passes_on_its_name_and_unpacks_for_all_users(content, tmp_path: Path):
    for _ in range(2):
        assert launch(tmp_path, content, "crm_mon", "a $b", "").stdout == "crm_mon|a $b||0077\n"
    assert os.listdir(tmp_path / "cache") == [build_of(content)]
    assert {path.stat().st_mode & 0o777 for path in tmp_path.rglob("*")} == {0o755}


def test_damaged_binary_unpacks_nothing(content, tmp_path: Path):
    flipped = [content[:at] + bytes([content[at] ^ 1]) + content[at + 1 :] for at in (-65, -90)]
    for damaged in (content[:-10], *flipped):
        result = launch(tmp_path, damaged)
        assert result.returncode == 1 and "incomplete or damaged" in result.stderr
        assert list(tmp_path.glob("cache/*")) == []


def test_launcher_refuses_a_runtime_that_others_can_replace(content, tmp_path: Path):
    assert launch(tmp_path, content).returncode == 0
    (tmp_path / "cache").chmod(0o777)
    assert "another user can write" in launch(tmp_path, content).stderr


def test_installation_replaces_only_a_different_or_exposed_copy(content, tmp_path: Path):
    arguments = (write_program(tmp_path / "download", content), build_of(content), tmp_path)
    target = write_program(tmp_path / standalone.BINARY, b"old")
    assert [standalone.install(*arguments) for _ in range(2)] == [[target], []]
    assert (tmp_path / runtimes.OF_BINARY / build_of(content) / "bin/python3").exists()
    target.chmod(0o777)
    assert standalone.install(*arguments) == [target]
    assert target.stat().st_mode & 0o777 == 0o755 and target.read_bytes() == content


def test_failed_installation_keeps_the_previous_binary(content, tmp_path: Path):
    download = write_program(tmp_path / "download", content)
    target = write_program(tmp_path / standalone.BINARY, b"old")
    with pytest.raises(Failed, match="has changed"):
        standalone.install(download, "0" * 32, tmp_path)
    (tmp_path / "usr/local/lib").touch()
    with pytest.raises(Failed, match="cannot unpack"):
        standalone.install(download, build_of(content), tmp_path)
    assert list(target.parent.iterdir()) == [target] and target.read_bytes() == b"old"


def test_downgrade_is_refused_but_an_exposed_binary_is_not_asked(tmp_path: Path, monkeypatch):
    monkeypatch.setattr(trust, "_TRUSTED_IDS", {0, os.geteuid()})
    installed = write_program(tmp_path / "pcsx", b"#!/bin/sh\necho pcsx 0.100.0\n")
    with pytest.raises(Failed, match="newer"):
        standalone.require_no_downgrade(installed)
    installed.chmod(0o777)
    standalone.require_no_downgrade(installed)


def test_replaced_binary_keeps_its_runtime(content, tmp_path: Path):
    old = "a" * 32
    write_program(tmp_path / standalone.BINARY, content[:-59] + old.encode() + content[-27:])
    (tmp_path / runtimes.OF_BINARY / old).mkdir(parents=True)
    download = write_program(tmp_path / "download", content)

    for _ in range(2):
        standalone.install(download, build_of(content), tmp_path)
        runtimes.remove_unused(tmp_path, runtimes.OF_BINARY, keep=build_of(content))

    assert {*os.listdir(tmp_path / runtimes.OF_BINARY)} == {old, build_of(content), "previous"}


def test_libraries_name_the_systems_certificates_and_no_temporary_directory():
    prefix = b"/tmp/build/conda-environment"
    library = b"%s/lib\0%s/ssl/certs\0end" % (prefix, prefix)
    replaced = RUNTIME_BUILD["replace_prefix"](library, prefix)
    assert len(replaced) == len(library)
    assert [*filter(None, replaced.split(b"\0"))] == [
        b"/nonexistent/lib",
        b"/etc/ssl/certs",
        b"end",
    ]


def test_build_names_each_missing_tool_and_how_to_get_it(tmp_path: Path, monkeypatch):
    for tool in ("objdump", "strip"):
        (tmp_path / tool).touch(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))

    with pytest.raises(SystemExit) as caught:
        RUNTIME_BUILD["main"]()

    _, micromamba, compiler = str(caught.value).splitlines()
    assert "micromamba: download it" in micromamba and "apt install gcc" in compiler
