"""A new service takes its own files and one line in the catalog, as ARCHITECTURE.md says."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.shell.support import EMPTY

ROOT = Path(__file__).parents[2]
CHECK_A_STANDBY = """
import json, pathlib
from pcsx.readiness.endpoints import find_endpoints
from pcsx.readiness.start_checks import StartCheck
from tests.daemon.io.start_checks_support import Machine

machine = Machine(pathlib.Path.cwd())
machine.program("systemctl", "#!/bin/sh\\necho LoadState=loaded")
types = ("example", "example.service", "example@1", "other")
faults = [machine.results(("systemd", "", type)).get("faults") for type in types]

vip = StartCheck("vip", ("ocf", "pcsx", "virtual-ip"), (("ip", "192.0.2.9"),))
server = StartCheck("server", ("systemd", "", "example"), virtual_ips=("vip",))
print(json.dumps([faults, find_endpoints([vip, server], {"server": []})["vip"].ports]))
"""


@pytest.fixture
def python(tmp_path: Path):
    """Return a function that runs Python in a copy of pcsx that has the example service."""
    folders = ("pcsx", "pcsx/catalog", "pcsx/services", "pcsx/shell", "pcsx/shell/services")
    for folder in folders:
        (tmp_path / folder).mkdir()
        for entry in (ROOT / folder).iterdir():
            path = f"{folder}/{entry.name}"
            if path not in (*folders, "pcsx/catalog/tables.py") and entry.name != "__pycache__":
                (tmp_path / path).symlink_to(entry)

    example = ROOT / "tests/services/example"
    (tmp_path / "tests").symlink_to(ROOT / "tests")
    (tmp_path / "pcsx/catalog/example.py").symlink_to(example / "service.py")
    for folder in ("pcsx/services", "pcsx/shell/services"):
        (tmp_path / folder / "example").symlink_to(example)
    tables = (ROOT / "pcsx/catalog/tables.py").read_text()
    (tmp_path / "pcsx/catalog/tables.py").write_text(
        tables.replace('"stock",', '"stock", "example",')
    )

    def run(*arguments: str) -> subprocess.CompletedProcess[str]:
        environment = os.environ | {"PCSX_STATE": str(tmp_path / "state")}
        return subprocess.run(
            [sys.executable, *arguments],
            cwd=tmp_path,
            env=environment,
            capture_output=True,
            text=True,
        )

    return run


def test_new_service_has_its_recipe_and_may_not_run_twice(python, tmp_path: Path):
    (tmp_path / "cib.xml").write_bytes(EMPTY)
    pcsx = ("-m", "pcsx", "-f", "cib.xml")

    created = python(*pcsx, "recipe", "example", "a", "ip=192.0.2.9")
    assert created.returncode == 0, created.stderr
    assert "tcp://192.0.2.9:7070" in (tmp_path / "cib.xml").read_text()

    refused = python(*pcsx, "resource", "meta", "a", "requires=nothing")
    assert refused.returncode == 1 and "a-server" in refused.stderr, refused.stderr


def test_new_service_has_its_port_and_the_readiness_check_of_its_unit(python):
    result = python("-c", CHECK_A_STANDBY)
    assert result.returncode == 0, result.stderr

    (*faults, fault_of_other_unit), ports = json.loads(result.stdout)
    assert all("/etc/example.conf" in fault for fault in faults)
    assert fault_of_other_unit is None
    assert ports == [7070]
