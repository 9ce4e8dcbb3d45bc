"""`resource check`: a check follows its resource through every change of the configuration."""

from pathlib import Path

import pytest

from pcsx.cib.edit.checks import helper_ids
from pcsx.cib.resources.health_checks import configured
from tests.shell.support import Shell, shell

__all__ = ["shell"]

URL = "http://me:s3cret@127.0.0.1/health?token=t0ken&a=1"
HELPERS = ["pcsx-checks", "pcsx-checks-everywhere"]


@pytest.fixture
def web(shell: Shell) -> Shell:
    shell.must(
        "resource create vip ocf:test:Stateful --group service",
        "resource create web ocf:test:Newer --group service",
    )
    return shell


def texts(shell: Shell) -> list[tuple[str, str]]:
    return [(one.resource, one.check.text) for one in configured(shell.cib)]


def placed(shell: Shell) -> list[tuple[str, str]]:
    """Return resource and role of the locations of network checks."""
    found = shell.cib.tree.xpath("//rsc_location[starts-with(@id, 'pcsx-check-')]")
    return [(each.get("rsc"), each.find("rule").get("role", "")) for each in found]


def test_removing_all_checks_leaves_nothing(web: Shell):
    before = web("configure show").out
    web.must(f"resource check add service {URL} misses=2", "resource check add service link:eth1")
    assert web("resource check add web timeout=5s -- test -n", "a --json").status == 0
    assert texts(web) == [
        ("vip", "link:eth1"),
        ("web", f"{URL} misses=2"),
        ("web", "timeout=5s -- test -n 'a --json'"),
    ]
    assert web("resource check remove web -- test -n", "a --json").status == 0
    web.must("resource check remove vip 1", "resource check remove service --all")
    assert web("configure show").out == before


@pytest.mark.parametrize(
    ("words", "text"),
    [
        ("web ftp://host", "is not a health check"),
        ("web test", "is not a health check"),
        ("web tcp://127.0.0.1", "tcp://HOST:PORT"),
        ("web http://127.0.0.1:99999", "http://HOST[:PORT]"),
        ("web http://a..b/", "http://HOST[:PORT]"),
        ("web http://me:s3cret/x@127.0.0.1/", "%2F"),
        ("web link:", "link:DEVICE"),
        ("web ping:127.0.0.1:80", "ping:HOST"),
        ("web link:lo link:eth0", "expected exactly one check"),
        ("web link:lo -- true", "expected exactly one check"),
        ("web misses=2", "expected exactly one check"),
        ("web link:lo start=5s", "do not support the option start"),
        ("web link:lo interval=1ms", "from 100ms"),
        ("web link:lo misses=0", "a positive integer"),
        ("web http://127.0.0.1 status=299-200", "HTTP status codes"),
        ("web http://127.0.0.1 role=promoted", "not a promotable clone"),
        ("wbe link:lo", "wbe"),
    ],
)
def test_a_wrong_check_gets_one_message(web: Shell, words: str, text: str):
    before = web.path.read_bytes()
    ran = web(f"resource check add {words}")
    assert ran.status == 1 and text in ran.err and ran.err.count("Error") == 1
    assert "s3cret" not in ran.err and web.path.read_bytes() == before


def test_a_check_written_as_a_meta_attribute_is_validated_and_runs(web: Shell):
    assert "is not a health check" in web("resource meta web pcsx-check-1=nothing").err
    assert "only on primitives" in web("resource meta service pcsx-check-1=link:lo").err
    web.must("resource meta web pcsx-check-uplink=link:lo")
    assert helper_ids(web.cib) == [*HELPERS, "pcsx-check-web-link-lo"]


def test_a_second_run_changes_nothing(web: Shell):
    add = "resource check add web tcp://127.0.0.1:80"
    assert web(f"{add} --dry-run --exit-code").status == 2 and not texts(web)
    web.must(add)
    assert "already" in web(add).err
    assert web(f"{add} --idempotent --json").json["changed"] is False
    assert web(f"{add} misses=5 --idempotent").status == 3
    web.must(f"{add} misses=5 --idempotent --update")
    create = "resource create web ocf:test:Newer --group service --idempotent --update --json"
    assert web(create).json["changed"] is False
    assert texts(web) == [("web", "tcp://127.0.0.1:80 misses=5")]
    remove = "resource check remove web tcp://127.0.0.1:80"
    web.must(remove, f"{remove} --idempotent")
    assert web(remove).status == 1


def test_the_location_follows_its_resource(web: Shell):
    web.must("resource check add vip link:eth1", "resource ungroup service")
    assert placed(web) == [("vip", "")]
    web.must("resource promotable vip")
    assert placed(web) == [("vip-clone", "Promoted")]
    web.must("resource unclone vip", "configure rename vip address")
    assert placed(web) == [("address", "")] and texts(web) == [("address", "link:eth1")]
    web.must("resource delete address")
    assert helper_ids(web.cib) == []


def test_the_clone_is_kept_while_checks_need_it(web: Shell):
    web.must("resource check add web link:lo")
    before = web("configure show").out
    assert "were kept, because health checks need them" in web("resource delete pcsx-checks").err
    assert web("configure show").out == before


@pytest.mark.parametrize("format", ["crm", "json", "xml"])
def test_an_export_has_the_checks(web: Shell, format: str, tmp_path: Path):
    web.must(f"resource check add web {URL}", "resource check add vip ping:fe80::1%eth0")
    assert web("resource check add web --", "sh", "-c", "test \"$A\" = 'b\\c' # d").status == 0
    before = texts(web)
    file = tmp_path / f"export.{format}"
    web.must(f"config save {file}")
    assert "check" not in web(f"apply {file} --prune --dry-run").out
    web.must("resource delete service", f"apply {file}")
    assert texts(web) == before and placed(web) == [("vip", "")]


def test_a_file_needs_only_the_meta_attribute(shell: Shell, tmp_path: Path):
    file = tmp_path / "web.crm"
    file.write_text('primitive web ocf:test:Newer meta pcsx-check-1="link:eth1 misses=2"\n')
    shell.must(f"apply {file} --prune")
    assert placed(shell) == [("web", "")]
    assert shell(f"apply {file} --prune --json").json["changed"] is False


def test_passwords_stay_hidden(web: Shell, monkeypatch):
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    lines = [
        f"resource check add web {URL} --dry-run",
        f"resource check add web {URL} --json",
        f"resource check add web {URL}",
        f"resource check add web {URL} misses=2 --idempotent",
        "resource check list",
        "resource check list --json",
        "resource config",
        "config",
        "configure show",
        "status --json",
        "simulate",
        "why web",
        f"resource check remove web {URL} --json",
    ]
    for line in lines:
        ran = web(line)
        assert "s3cret" not in ran.out + ran.err and "t0ken" not in ran.out + ran.err, line
    assert not texts(web)
