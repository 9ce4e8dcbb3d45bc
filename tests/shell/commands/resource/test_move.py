"""`resource move` and `restart`: nothing is left behind, and nothing else is lost or moved."""

import pytest

from pcsx.cib.document import Cib
from pcsx.errors import Failed, PcsxError, TimedOut
from pcsx.shell.commands.resource import move, restart
from pcsx.shell.core.run import Run
from pcsx.shell.invocation.result import finish
from pcsx.shell.sources.memory import MemorySource
from tests.shell.support import Shell, shell

__all__ = ["shell"]

STATUS = """<status>{}</status>"""
NODE = (
    '<node_state id="{n}" uname="n{n}" in_ccm="true" crmd="online" join="member" expected="member">'
    '<lrm id="{n}"><lrm_resources>{ops}</lrm_resources></lrm></node_state>'
)
OP = (
    '<lrm_resource id="{id}" class="ocf" provider="test" type="Service"><lrm_rsc_op '
    'id="{id}_last_0" operation_key="{id}_start_0" operation="start" call-id="3" rc-code="0" '
    'op-status="0" interval="0" transition-key="1:1:0:x" transition-magic="0:0;1:1:0:x"/>'
    "</lrm_resource>"
)


class Cluster(MemorySource):
    """A cluster that does nothing; *ends* is how the waiting for it ends."""

    live = True

    def __init__(self, cib: Cib, ends: BaseException | None = None) -> None:
        super().__init__(cib)
        self.ends = ends
        self.seen: list[Cib] = []

    def settle(self, wait_s: float) -> None:
        self.seen.append(self.cib())
        if self.ends is not None:
            raise self.ends


def cluster(shell: Shell, ends: BaseException | None = None) -> Cluster:
    """Return a cluster whose n1 runs `web` and `tail`."""
    text = shell.path.read_text().replace("<status/>", STATUS)
    text = text.replace("<cib ", '<cib have-quorum="1" ')
    ops = "".join(OP.format(id=id) for id in ("web", "tail"))
    states = NODE.format(n=1, ops=ops) + NODE.format(n=2, ops="")
    return Cluster(Cib.from_bytes(text.format(states).encode()), ends)


@pytest.fixture
def ready(shell: Shell) -> Shell:
    shell.must(
        "resource create web ocf:test:Service path=/a",
        "resource create tail ocf:test:Service path=/b",
        "constraint colocation add tail with web",
        "property set stonith-enabled=false",
        "resource ban web n3",
    )
    return shell


def locations(cib: Cib) -> list[str]:
    return [str(each.get("id")) for each in cib.tree.iter("rsc_location")]


@pytest.mark.parametrize("ends", [KeyboardInterrupt(), TimedOut("x", 1), SystemExit(1)])
@pytest.mark.parametrize("body", [move.move, restart.restart])
def test_an_interrupted_command_leaves_nothing_behind(ready: Shell, ends: BaseException, body):
    source = cluster(ready, ends)
    words = ["web"] if body is restart.restart else ["web", "n2"]
    run = Run(["resource", "move"], source=source)
    run.take({"force": True})
    with pytest.raises(type(ends)):
        body(run, words)
    assert source.seen and source.seen[0] != source.cib()
    assert locations(source.cib()) == ["cli-ban-web-on-n3"]
    assert b"target-role" not in source.cib().to_bytes()


def test_a_move_keeps_other_bans(ready: Shell):
    source = cluster(ready)
    run = Run(["resource", "move"], source=source)
    run.take({"force": True})
    with pytest.raises(PcsxError, match="did not move"):
        move.move(run, ["web", "n2"])
    assert "cli-prefer-web" in locations(source.seen[0])
    assert locations(source.cib()) == ["cli-ban-web-on-n3"]


def test_a_strict_move_refuses_to_touch_others(ready: Shell):
    source = cluster(ready)
    run = Run(["resource", "move"], source=source)
    run.take({"strict": True, "force": True})
    with pytest.raises(Failed, match="tail"):
        move.move(run, ["web", "n2"])
    assert source.seen == []


@pytest.mark.parametrize("body", [move.move, restart.restart])
def test_a_dry_run_says_what_would_happen(ready: Shell, body, capsys: pytest.CaptureFixture[str]):
    source = cluster(ready)
    before = source.cib()
    run = Run(["resource", "x"], source=source)
    run.take({"dry-run": True})
    body(run, ["web"] if body is restart.restart else ["web", "n2"])
    assert finish(run, None) == 0
    assert "Resulting actions" in capsys.readouterr().out
    assert source.cib() == before and source.seen == []


def test_a_blank_behind_a_backslash_means_nothing(shell: Shell):
    text = "primitive d ocf:test:Service \\  \n  params path=/x \\ \n  meta target-role=Started\n"
    (shell.path.parent / "x.crm").write_text(text)
    shell.must(f"configure load update {shell.path.parent / 'x.crm'}")
    assert shell.at("d-meta_attributes-target-role")["value"] == "Started"


def test_a_move_to_where_a_resource_runs_changes_nothing(ready: Shell, capsys):
    source = cluster(ready)
    run = Run(["resource", "move"], source=source)
    move.move(run, ["web", "n1"])
    assert run.changed is False and not source.seen
    finish(run, None)
    assert "'web' is already running on n1." in capsys.readouterr().out
