"""`cluster check` reports a bootstrap key that is still on a node of a cluster."""

import json

import pytest

from pcsx import cli
from pcsx.shell.commands.cluster import members
from tests.shell.demo_cluster import DemoCluster, demo

__all__ = ["demo"]


@pytest.mark.slow
def test_key_that_was_left_is_reported(demo: DemoCluster, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PCSX_SOCKET", demo.env["PCSX_SOCKET"])
    monkeypatch.setattr(members, "BOOTSTRAP_KEY", str(tmp_path / "key"))

    def codes() -> list[str]:
        cli.run(["--json", "cluster", "check"])
        return [each["code"] for each in json.loads(capsys.readouterr().out)["findings"]]

    assert "bootstrap-key-left" not in codes()
    (tmp_path / "key").touch()
    assert "bootstrap-key-left" in codes()
