"""What the guard could not check is reported, and verified afterwards."""

import pytest

from pcsx.readiness.reports import EXCUSED, LATE, empty_report
from pcsx.shell.agents import precheck
from tests.sim.commands.rollback_support import NOT_CONFIGURED, Site
from tests.sim.planning import started, texts

NODES = ("n1", "n2", "n3")


@pytest.fixture
def site(typed, monkeypatch) -> Site:
    site = Site(typed, monkeypatch)
    silence = dict.fromkeys(NODES, "no answer in 5 s")
    monkeypatch.setattr(precheck, "collect_reports", lambda *_: ({}, silence))
    return site


@pytest.mark.sample(6)
@pytest.mark.parametrize(
    "line",
    [
        "resource update web fake=typo",
        "resource update web fake=typo --wait=60",
        "resource move-with-constraint web {other}",
        "cluster stop {home}",
        "resource update web fake=typo --confirmed=10m",
        "constraint location web avoids {home}",
    ],
)
def test_unchecked_change_that_fails_is_rolled_back(site, line):
    site.fail("start", NOT_CONFIGURED, *site.others)
    findings = site.require_rollback(line)["findings"]
    assert "not-checked" in [finding["code"] for finding in findings]
    assert site.cluster.active("web") == [site.home]


@pytest.mark.slow
@pytest.mark.parametrize("way", ["shell", "apply", "config load"])
def test_unchecked_file_is_rolled_back(site, tmp_path, way):
    text = "primitive web ocf:pcsx:dummy params fake=typo\n"
    if way == "shell":
        text = "configure\nresource update web fake=typo\ncommit\n"
    (tmp_path / "file").write_text(text)
    ran = site.run(f"{way} {tmp_path}/file")
    assert ran.status == 1 and "has been rolled back" in ran.err, ran.err
    assert site.cluster.active("web")


@pytest.mark.slow
@pytest.mark.parametrize("line", ["undo", "configure set web.fake typo", "cluster cib-push {}"])
def test_unchecked_return_to_a_bad_value_is_rolled_back(site, tmp_path, line):
    site.must("resource update web fake=typo --force")
    site.cluster.run(3000)  # or the start could fail only after the cleanup
    (tmp_path / "cib").write_text(site.run("cluster cib --config").out)
    site.must("resource update web fake=1 --force")
    site.must("resource cleanup --wait")
    site.require_rollback(line.format(f"{tmp_path}/cib --config"))
    assert site.cluster.active("web")


@pytest.mark.slow
def test_unchecked_change_is_not_rolled_back_for_another_service(site):
    site.add_failing_service()
    site.must("resource update web fake=1")


@pytest.mark.slow
@pytest.mark.parametrize("line", ["resource create bad ocf:pcsx:dummy", "resource enable web"])
def test_start_of_a_service_that_was_not_running_is_not_rolled_back(site, line):
    site.must("resource disable web --wait")
    site.must("resource update web fake=typo")
    site.must(line)
    assert not site.ledger.trials


@pytest.mark.slow
@pytest.mark.parametrize("change", ["fake=1", "fake=typo --force"])
def test_unchecked_change_stays_if_it_works_or_is_forced(site, change):
    site.must(f"resource update web {change}")
    assert "fake=" in site.configuration and not site.ledger.trials


@pytest.mark.parametrize(
    ("severities", "unchecked"),
    [((LATE, ""), ["n1"]), ((EXCUSED, ""), []), ((EXCUSED, EXCUSED), ["n1", "n2"])],
)
def test_check_without_a_verdict_counts_as_missing(monkeypatch, severities, unchecked):
    reports = {node: empty_report() for node in NODES[:2]}
    for report, severity in zip(reports.values(), severities, strict=True):
        if severity:
            report |= {"unchecked": {"web": "no /run/web"}, "severities": {"web": severity}}
    monkeypatch.setattr(precheck, "collect_reports", lambda *_: (reports, {}))
    result = precheck.check_starts(None, ["web"])
    assert sorted(node for _, node in result.unchecked) == unchecked
    assert bool(result.warnings) == bool(unchecked)


def test_fault_and_repair_that_the_guard_finds_reach_the_status(typed):
    cluster = started()
    cluster.reserve()
    cluster.run(3000)
    for cluster.broken in ("n1 n2 n3", ""):
        typed(cluster, 1, "resource restart web --dry-run")
        assert ("bad syntax" in str(texts(cluster.reserve()))) == bool(cluster.broken)
