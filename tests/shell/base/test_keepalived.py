"""A keepalived.conf is recognized wherever a configuration is read."""

from pathlib import Path

import pytest

from pcsx.shell.base.keepalived import refuse_keepalived_conf
from tests.shell.support import Shell, shell

__all__ = ["shell"]

FILES = (
    "! Configuration File for keepalived\nglobal_defs {\n  router_id a\n}\n",
    "vrrp_instance VI_1\r\n{\r\n  virtual_ipaddress { 192.0.2.9 }\r\n}\r\n",
    "  virtual_server 192.0.2.9 80 {\n}\n",
)


@pytest.mark.parametrize("text", FILES)
@pytest.mark.parametrize("command", ["cluster import", "apply", "config convert", "config load"])
def test_command_points_to_the_manual(shell: Shell, tmp_path: Path, command: str, text: str):
    (tmp_path / "lb.conf").write_text(text)
    ran = shell(f"{command} {tmp_path}/lb.conf")
    assert ran.status == 1 and "is a keepalived configuration" in ran.err
    assert "docs/migrate/keepalived.md" in ran.err


@pytest.mark.parametrize("opening", ['primitive a ocf:x:y params text="', '<nvpair value="'])
def test_configuration_that_quotes_keepalived_is_accepted(opening: str):
    data = f"{opening}\n{FILES[1]}".encode()
    refuse_keepalived_conf(data, "a")  # it raises if it refuses the file
