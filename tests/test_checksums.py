"""Pythons without MD5 or BLAKE2 of their own, as on Red Hat, and machines in FIPS mode."""

from __future__ import annotations

import subprocess
import sys

import pytest

from pcsx.cib.new_cluster import first_document

FIPS = """
import hashlib, sys
sys.modules.update(dict.fromkeys(["_md5", "_blake2"]))
del hashlib.blake2s, hashlib.blake2b
from pcsx.cli import run
sys.exit(run(sys.argv[1:]))
"""


def in_fips_mode(*words):
    return subprocess.run(
        [sys.executable, "-c", FIPS, *words], capture_output=True, text=True, timeout=120,
        check=False,
    )  # fmt: skip


def test_commands_on_files_work(tmp_path):
    (tmp_path / "cib.xml").write_bytes(first_document("web", "c" * 32, [("1", "n1")]).to_bytes())
    file = ("-f", str(tmp_path / "cib.xml"))
    for words in ("resource create d ocf:pcsx:dummy", "simulate"):
        ran = in_fips_mode(*file, *words.split())
        assert ran.returncode == 0, ran.stderr


@pytest.mark.parametrize("command", ["daemon", "witness"])
def test_a_daemon_refuses_with_the_reason(command, tmp_path):
    places = ("--config", "/dev/null", "--run-dir", str(tmp_path)) if command == "daemon" else ()
    ran = in_fips_mode(command, "--state-dir", str(tmp_path), "--address", "127.0.0.1", *places)
    assert ran.returncode == 2 and "BLAKE2s, as in FIPS mode" in ran.stderr
    assert "Traceback" not in ran.stderr and not list(tmp_path.iterdir())
