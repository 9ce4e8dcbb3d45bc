"""`resource copy-config` in a cluster whose nodes each see another directory at one path."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from pcsx.agents.bundled import config_files
from pcsx.agents.types import Exit
from pcsx.daemon.io.config_digests import ConfigReader
from pcsx.readiness.reports import empty_report
from pcsx.readiness.round_model import RoundResult
from pcsx.readiness.start_checks import start_checks
from pcsx.shell.commands.resource import copy_config
from tests.sim.agents import AgentCall, AgentModel
from tests.sim.planning import POWER, Planning

WEB = """<primitive id="web" class="ocf" provider="pcsx" type="dummy"><meta_attributes id="m">
  <nvpair id="m-i" name="pcsx-ignore-files" value="*/node-*.conf"/></meta_attributes></primitive>"""
ON_N2 = '<rsc_location id="l" rsc="web" node="n2" score="10"/>'
SECRET = "PASSWORD=correct-horse"


class Files(AgentModel):
    """Runs the real agent. The link `etc` leads to the directory of the node that is acting."""

    def __init__(self, place: Path) -> None:
        self.place = place
        self.reloaded: list[str] = []

    def enter(self, node: str) -> str:
        (self.place / "etc").unlink(missing_ok=True)
        (self.place / "etc").symlink_to(node)
        return f"{self.place}/etc"

    def result(self, call: AgentCall) -> Exit | None:
        if call.resource != "config-files":
            return None
        if call.action == "reload-systemd":
            self.reloaded.append(call.machine.name)
            return Exit(code=0)

        self.enter(call.machine.name)
        request = "".join(value for name, value in call.invocation.env if "RESKEY_part" in name)
        try:
            reply = json.dumps(config_files.run_action(call.action, request))
        except config_files.FileRefused as refusal:
            return Exit(code=1, stderr=f"ocf-exit-reason:{refusal}".encode())
        # Relative links stay below the same path on every node.
        return Exit(code=0, stdout=reply.replace(f"/{call.machine.name}/", "/etc/").encode())


class Nodes(Planning):
    def __init__(self, place: Path) -> None:
        super().__init__(1, 3, resources=WEB + POWER, constraints=ON_N2)
        self.files = Files(place)
        self.agent_models.insert(0, self.files)
        self.switch.report({})
        self.boot()
        self.until(lambda: self.active("web") == ["n2"] and self.at_rest(), 15_000)

    def check_starts(self, machine, order):
        report = empty_report()
        for check in start_checks(order.read(), order.wall, machine.name):
            reader = ConfigReader(check, b"key", lambda _: False)
            is_running = "web" in order.activity.running
            config = reader.read([self.files.enter(machine.name)], is_running=is_running)
            report["configs"] = {"web": config}
        return RoundResult(report, order.cache)


@pytest.fixture
def cluster(tmp_path, monkeypatch) -> Nodes:
    monkeypatch.setattr(copy_config, "BACKUP_ROOT", f"{tmp_path}/kept")
    for node in ("n1", "n2", "n3"):
        (tmp_path / node).mkdir(mode=0o755)
        (tmp_path / node / "web.env").write_text(SECRET if node == "n2" else "PASSWORD=old")
        (tmp_path / node / "node-id.conf").write_text(node)
    return Nodes(tmp_path)


def contents(place: Path, name: str) -> list[str]:
    return [(place / node / name).read_text() for node in ("n1", "n2", "n3")]


def test_advice_of_the_warning_copies_the_files_and_shows_no_secret(cluster, typed, tmp_path):
    large = "#x" * (config_files.FILE_BYTES_MAX // 2)
    (tmp_path / "n2/web.service").write_text(large)
    cluster.check_readiness()
    cluster.run(3000)
    advice = "resource copy-config web --from n2"
    assert advice in " ".join(typed(cluster, 1, "status").out.split())

    preview = typed(cluster, 1, f"{advice} --dry-run")
    assert f"Would replace {tmp_path}/etc/web.env on n3" in preview.out
    assert contents(tmp_path, "web.env")[0] == "PASSWORD=old"

    done = typed(cluster, 1, f"{advice} --json")
    assert len(json.loads(done.out)["data"]) == 4
    assert contents(tmp_path, "web.env") == [SECRET] * 3
    assert contents(tmp_path, "web.service") == [large] * 3
    assert contents(tmp_path, "node-id.conf") == ["n1", "n2", "n3"]
    assert cluster.files.reloaded == ["n1", "n3"]
    assert "copy-config" not in typed(cluster, 1, "status").out
    assert "already the same" in typed(cluster, 1, "resource copy-config web").out

    history = typed(cluster, 1, "history --all")
    shown = (preview.out, preview.err, done.out, done.err, history.out, cluster.trace)
    assert "correct-horse" not in str(shown) and "UEFTU1dPUkQ9" not in str(shown)


def test_link_to_an_accepted_file_is_left_alone(cluster, typed, tmp_path):
    for node in ("n1", "n2", "n3"):
        (tmp_path / node / "current.conf").symlink_to("node-id.conf")

    done = typed(cluster, 1, "resource copy-config web n1")

    assert "node-id.conf may differ between the nodes" in done.err
    assert contents(tmp_path, "node-id.conf") == ["n1", "n2", "n3"]
    assert contents(tmp_path, "web.env") == [SECRET, SECRET, "PASSWORD=old"]


def test_one_refused_file_keeps_all_from_being_copied(cluster, typed, tmp_path):
    (tmp_path / "n2/x.conf").write_text("x" * (config_files.FILE_BYTES_MAX + 1))
    done = typed(cluster, 1, "resource copy-config web")
    assert done.status and "x.conf is larger than 256 KiB" in done.err
    assert contents(tmp_path, "web.env").count(SECRET) == 1


def test_stopped_service_needs_a_source(cluster, typed, tmp_path):
    assert not typed(cluster, 1, "resource disable web --wait").status
    assert typed(cluster, 1, "resource copy-config web").status
    assert contents(tmp_path, "web.env").count(SECRET) == 1
