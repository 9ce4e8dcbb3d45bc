"""A daemon of an earlier release keeps working after an upgrade has replaced its files."""

import subprocess
import sys
from pathlib import Path

import pcsx
from tests.released.tree import unpack_released

FIRST_CHANGE = """
import sys
import pcsx.daemon.node
from pcsx.cib.validation.change_check import check_change
from pcsx.cib.document import Cib

assert "pcsx.cib.schema" not in sys.modules
for name, module in list(sys.modules.items()):
    if name.startswith("pcsx") and hasattr(module, "__path__"):
        module.__path__ = [f"{sys.argv[1]}/{name.replace('.', '/')}"]

def cib(content):
    return Cib.from_bytes(
        f'''<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0">
        <configuration><crm_config/><nodes><node id="1" uname="n1">{content}</node></nodes>
        <resources/><constraints/></configuration><status/></cib>'''.encode()
    )

for content in ('<instance_attributes id="a"/>', "<unknown/>"):
    print(bool(check_change(cib(""), cib(content))))
print(sys.modules["pcsx.cib.schema"].__file__)
"""
"""Loads the daemon, lets later imports find the files in `argv[1]`, and checks two changes."""


def test_an_old_leader_checks_its_first_change_with_the_new_schema(tmp_path: Path):
    """That change can be the maintenance without which the daemon cannot be restarted."""
    unpack_released(tmp_path)
    package = Path(pcsx.__file__).parent
    words = [sys.executable, "-c", FIRST_CHANGE, package.parent]
    printed = subprocess.check_output(words, cwd=tmp_path, text=True)
    assert printed.splitlines() == ["False", "True", f"{package}/cib/schema/__init__.py"]
