"""pcsx.toml gives the same settings however it was saved, or a message with its name and line."""

from pathlib import Path

import pytest

from pcsx.daemon.io import environment
from pcsx.daemon.io.state import read_bootstrap_key
from pcsx.daemon.main import load_settings
from pcsx.daemon.settings import Settings
from pcsx.errors import PcsxError, Refused

TEXT = '# Büro\nname = "n1"\nport = 5999\ndiscovery = false\n'
ENCODINGS = ("utf-8", "utf-8-sig", "latin-1", "utf-16")


def load(tmp_path: Path, data: bytes) -> Settings:
    (tmp_path / "my.toml").write_bytes(data)
    return load_settings(str(tmp_path / "my.toml"), {})


@pytest.mark.parametrize("encoding", ENCODINGS)
@pytest.mark.parametrize(
    "change",
    [
        ("\n", "\r\n"),
        ("\n", "\r"),
        ('"n1"', "n1  # me"),
        ("false", "No"),
        ('"n1"', '"n1 "'),
        ("false", "off"),
    ],
)
def test_saved_and_typed_forms_give_the_same_settings(tmp_path: Path, encoding: str, change):
    data = TEXT.replace(*change).encode(encoding)
    assert load(tmp_path, data) == Settings(name="n1", port=5999, discovery=False)


@pytest.mark.parametrize(
    ("line", "character"),
    [
        ("name = “n1”", "left double quotation mark"),
        ("name = \u200bn1", "zero width space"),
        ('name\xa0= "n1"', "no-break space"),
    ],
)
def test_character_from_a_web_page_is_named(tmp_path: Path, line: str, character: str):
    with pytest.raises(Refused, match="line 2") as raised:
        load(tmp_path, f"address = 10.0.0.1\n{line}".encode())
    assert character in raised.value.findings[0].hint


def test_an_empty_name_or_directory_means_the_default(tmp_path: Path):
    assert load(tmp_path, b'name = ""\nstate_dir = ""') == load(tmp_path, b"")


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"\nport: 5\xfc", "line 2"),
        (b'name = "a"\nname = "b"', "line 2"),
        (b"name = n1 n2", "name = n1 n2"),
        (b'name = "B\xfcro"', "a control character or invalid UTF-8"),
        (b'state_dir = "\\u0000"', "a control character or invalid UTF-8"),
        ('name = "n\u200b1"'.encode(), "a control character"),
        (b"# a\n\0\0", "line 2"),
        ('port = "²"'.encode(), "whole number"),
        pytest.param(b"name = " + b"[" * 5000, "recursion", id="deep"),
        (b"nmae = 'n1'", "nmae"),
    ],
)
def test_a_fault_is_reported_with_the_files_name(tmp_path: Path, data: bytes, cause: str):
    with pytest.raises(PcsxError) as raised:
        load(tmp_path, data)
    assert "my.toml" in str(raised.value) and cause in str(raised.value)
    str(raised.value).encode()


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_the_daemons_other_files_are_read_the_same_way(tmp_path: Path, encoding: str):
    file = tmp_path / "file"
    file.write_bytes("https_proxy=proxy\r\n# Büro\r\n".encode(encoding))
    assert environment.read({}, [str(file)]) == (("https_proxy", "proxy"),)
    file.write_bytes(f"{'ab' * 32}\r\n".encode(encoding))
    file.chmod(0o600)
    assert read_bootstrap_key(str(file)) == (b"\xab" * 32, "")
