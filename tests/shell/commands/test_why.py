"""`why` and `simulate`, with its long options, on a CIB file."""

from pathlib import Path

import pytest

from tests.pe.small import cluster, history, operation, primitive, started, stopped
from tests.shell.support import Shell


@pytest.fixture
def shell(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Shell:
    cib = cluster(
        primitive("vip", meta="resource-stickiness=1")
        + primitive("web", meta="target-role=Stopped"),
        histories={"a": started("vip") + stopped("web"), "b": stopped("web") + stopped("vip")},
    )
    path = tmp_path / "cib.xml"
    path.write_bytes(cib.to_bytes())
    return Shell(path, capsys.readouterr)


def test_why_tells_the_cause_and_the_command_and_what_that_would_do(shell: Shell) -> None:
    ran = shell("why web")
    assert ran.status == 0
    assert "is disabled (target-role=Stopped)" in ran.out
    assert "pcsx resource enable web" in ran.out
    assert "yes on b (simulated: 1 start, 0 stops)" in ran.out


def test_why_explains_nodes_and_everything_that_is_wrong(shell: Shell) -> None:
    assert shell("why a").out.startswith("a: online")
    assert "Fencing is off" in shell("why").out
    assert "Did you mean: web?" in shell("why wbe").err
    assert "Did you mean: pcsx resource restart web?" in shell("restart web").err


def test_the_document_is_left_as_it_was_by_trying(shell: Shell) -> None:
    before = shell.path.read_bytes()
    shell("why web")
    assert shell.path.read_bytes() == before


def test_why_as_json_has_explanations_and_advice(shell: Shell) -> None:
    data = shell("why web --json").json["data"]
    assert data["explanations"][0]["resource"] == "web"
    assert data["advice"] == [
        {
            "aim": "To let web run",
            "command": "pcsx resource enable web",
            "helps": True,
            "steps": {"start": 1, "stop": 0},
        }
    ]


@pytest.mark.parametrize(
    ("words", "text"),
    [
        ("why nothing", "resource 'nothing' does not exist"),
        ("why web --on nowhere", "node 'nowhere' does not exist"),
        ("why --fenced nowhere", "node 'nowhere' does not exist"),
        ("why web --moved web", "specify one resource"),
        ("why web --transition 3", "transitions are available only from a running daemon"),
        ("transition list", "transitions are available only from a running daemon"),
        ("simulate --ticket T=maybe", "use TICKET=STATE"),
        ("simulate --graph out.png", "the extension must be one of"),
    ],
)
def test_unanswerable_question_is_refused_in_one_line(shell: Shell, words: str, text: str) -> None:
    ran = shell(words)
    assert ran.status != 0
    assert text in ran.err
    assert "Traceback" not in ran.err


@pytest.mark.parametrize(
    ("words", "text"),
    [
        ("-R --node-down a", "Start      vip     ( b )"),
        ("-S --op-fail vip:start@b=7 --node-down a", "FAILED b"),
        ("-R -i vip:monitor:10000@a=7", "vip"),
        ("-R --quorum no", "due to no quorum"),
        ("-R --ticket T=revoked", "Revoking ticket T"),
        ("-R --attribute standby=on@a", "Setting attribute standby=on on a"),
        ("-R --cleanup vip@a", "Clearing the failures of vip on a"),
    ],
)
def test_what_if_takes_the_long_words(shell: Shell, words: str, text: str) -> None:
    ran = shell(f"simulate {words}")
    assert ran.status == 0
    assert " ".join(text.split()) in " ".join(ran.out.split())


def test_simulate_draws_what_it_decides(shell: Shell, tmp_path: Path) -> None:
    out = tmp_path / "out.svg"
    assert shell(f"simulate -Q -R --node-down a --graph {out}").status == 0
    assert "start vip" in out.read_text(encoding="utf-8")


def test_deep_checks_without_parameters_are_named(shell: Shell) -> None:
    shell.must("resource op add vip monitor interval=61s OCF_CHECK_LEVEL=30")
    path = str(shell.path)
    words = ("-x", path, "-S", "-q", "true", "-i", "vip_monitor_61000@a=6", "-O", path)
    assert shell.bare("simulate", *words).status == 0
    printed = shell("why vip").out
    assert "pcsx resource op delete vip-monitor-interval-61s" in printed, printed
    assert "Would it run then?" not in printed


def test_containers_may_run_on_remote_nodes(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    link = history("far", operation("far", "start", 3), agent="ocf pacemaker remote")
    cib = cluster(
        '<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>'
        '<bundle id="db"><podman image="i"/><network control-port="3121"/>'
        f"{primitive('sql')}</bundle>",
        constraints='<rsc_location id="l" rsc="db" node="far" score="INFINITY"/>',
        histories={"a": link, "b": ""},
    )
    path = tmp_path / "cib.xml"
    path.write_bytes(cib.to_bytes())
    why = Shell(path, capsys.readouterr)("why db").out
    assert "db-podman-0 is stopped, and will start on far" in why


@pytest.mark.parametrize(
    ("default", "override"),
    [("target-role=Stopped", "target-role=Started"), ("is-managed=false", "is-managed=true")],
)
def test_advice_overrides_a_resource_default(shell: Shell, default: str, override: str) -> None:
    shell("resource enable web")
    shell("resource group add g web")
    shell(f"resource defaults update {default}")
    out = shell("why web").out
    assert ("set in the resource defaults" in out) == default.startswith("target-role")
    assert f"pcsx resource meta g {override}\n  Would it run then?  yes" in out


@pytest.mark.parametrize(
    ("command", "cause"), [("delete", "it is no longer configured"), ("disable", "it is disabled")]
)
def test_plan_gives_the_real_reason_for_a_stop(shell: Shell, command: str, cause: str) -> None:
    assert f"stop vip (a) because {cause}" in shell(f"resource {command} vip --dry-run").out
