"""The tools on a file give what Pacemaker's give, except where `calls.py` says why not."""

import io
import subprocess
import sys
import time
from pathlib import Path

import pytest
from lxml import etree

from pcsx.tool_main import main
from tests.tools.calls import ON_FILE, Compared, calls_of
from tests.tools.like_pacemaker_support import SCHEMA, plain, schema
from tests.tools.sample import SAMPLE

THEIRS = Path("/usr/sbin")
pytestmark = pytest.mark.skipif(not SCHEMA.exists(), reason="Pacemaker is not installed")


def content(path: Path) -> str:
    """Return the sections of a CIB, without its version."""
    root = etree.parse(path).getroot()
    return plain("".join(etree.tostring(part, encoding="unicode") for part in root))


@pytest.mark.slow
@pytest.mark.parametrize("call", calls_of(ON_FILE), ids=lambda call: call.line)
def test_a_call_on_a_file(call: Compared, tmp_path: Path, monkeypatch, capsys):
    file = tmp_path / "cib.xml"
    name, *words = (word.replace("FILE", str(file)) for word in call.words)
    for variable, value in {"CIB_file": file, "TZ": "UTC"}.items():
        monkeypatch.setenv(variable, str(value))
    monkeypatch.delenv("OCF_ROOT", raising=False)
    time.tzset()
    file.write_text(SAMPLE)
    done = subprocess.run(
        [THEIRS / name, *words], input=SAMPLE, capture_output=True, text=True, timeout=60
    )
    theirs = {"status": done.returncode, "output": plain(done.stdout), "cib": content(file)}
    file.write_text(SAMPLE)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(SAMPLE.encode())))
    status = main(name, words)
    output = capsys.readouterr().out
    ours = {"status": status, "output": plain(output), "cib": content(file)}
    for result in theirs:
        if result in call.differing:
            assert ours[result] != theirs[result], f"the {result} differs no more"
        else:
            assert ours[result] == theirs[result], result
    if "--output-as=xml" in words:
        schema().assertValid(etree.fromstring(output.encode()))
