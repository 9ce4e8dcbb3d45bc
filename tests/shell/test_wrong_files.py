"""A file or setting of the wrong kind gets a message that names the cause."""

from pathlib import Path

import pytest

from pcsx.errors import Failed
from pcsx.system.own_address import require_possible_address
from tests.shell.support import EMPTY, Shell, shell

__all__ = ["shell"]


@pytest.mark.parametrize("command", ["config load", "apply", "cluster cib-push", "diff"])
def test_backup_in_place_of_a_text_points_to_restore(shell: Shell, tmp_path: Path, command: str):
    shell.must(f"config backup {tmp_path}/b1")
    ran = shell(f"{command} {tmp_path}/b1.tar.bz2")
    assert ran.status == 1 and f"pcsx config restore {tmp_path}/b1.tar.bz2" in ran.err


def test_restore_takes_the_name_that_backup_took(shell: Shell, tmp_path: Path):
    shell.must("resource create a ocf:test:Newer", f"config backup {tmp_path}/b1")
    shell.must("resource delete a", f"config restore {tmp_path}/b1")
    assert shell.ids("primitive") == ["a"]


@pytest.mark.parametrize(
    ("text", "fault"),
    [
        ("\n", "is empty"),
        (EMPTY.decode(), "contains XML"),
        ("# totem {\nname = 1\n", "neither a totem nor a nodelist"),
        ("totem {\n}\nnodelist {\n node {\n", "incomplete"),
    ],
)
def test_import_refuses_what_is_no_corosync_conf(shell: Shell, tmp_path: Path, text, fault):
    (tmp_path / "c.conf").write_text(text)
    ran = shell(f"cluster import {shell.path} --corosync_conf {tmp_path}/c.conf")
    assert ran.status == 1 and fault in ran.err


@pytest.mark.parametrize(
    ("host", "fault"),
    [
        ("eth0", "network interface"),
        ("enp3s0.10", "network interface"),
        ("lo", "interface"),
        ("192.0.2.1/24", "neither"),
        ("192.0.2.1:5450", "neither"),
        ("192.0.2.300", "neither"),
        ("", ""),
        ("192.0.2.77", ""),
        ("fe80::1%later", ""),
        ("n1.example.org", ""),
    ],
)
def test_address_setting_must_be_able_to_appear(monkeypatch, host: str, fault: str):
    monkeypatch.setattr("pcsx.system.own_address.own_address", lambda _: "")
    if fault:
        with pytest.raises(Failed, match=fault):
            require_possible_address(host)
    else:
        require_possible_address(host)
