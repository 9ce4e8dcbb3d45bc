"""Secrets stay hidden in displays, in the history and in reports, and stars never replace one."""

import shlex
import sys
import tarfile
from pathlib import Path

import pytest

from pcsx.cib.document import Cib
from pcsx.shell.sources import shadows
from tests.shell.support import Shell, shell

__all__ = ["shell"]

DB = """<resource-agent name="Db"><parameters>
<parameter name="pin" private="1"><content type="string"/></parameter>
<parameter name="url"><content type="string"/></parameter>
<parameter name="password"><content type="string"/></parameter>
</parameters><actions/></resource-agent>"""
SECRETS = (
    "resource create db ocf:test:Db pin=MARK1 url=pg://app:MARK2@db/shop meta db_pass=MARK3",
    "resource bundle create box container podman image=i 'options=-e DB_PASSWORD=MARK4'",
    "alert create path=/bin/true id=mail options smtp_password=MARK5",
    "alert recipient add mail value=https://hook.example/?token=MARK6",
    "node attribute n1 bmc_password=MARK7",
    "property set api_key=MARK8",
    "resource defaults update admin-password='MARK9 MARK9'",
    "configure set db.pin MARK10",
)


@pytest.fixture
def ready(shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Shell:
    agent = tmp_path / "ocf/resource.d/test/Db"
    agent.parent.mkdir(parents=True)
    agent.write_text(f"#!/bin/sh\necho '{DB}'\n")
    agent.chmod(0o755)
    monkeypatch.delenv("PCSX_AGENT_METADATA")
    monkeypatch.setenv("OCF_ROOT", str(tmp_path / "ocf"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    for line in SECRETS:
        ran = shell("--force", *shlex.split(line))
        assert ran.status == 0, (line, ran.err)
    return shell


def on_screen(shell: Shell, line: str) -> str:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys.stdout, "isatty", lambda: True)
        ran = shell(line)
    assert ran.status == 0, ran.err
    return ran.out


def load(shell: Shell, text: str):
    file = shell.path.with_name("copied.crm")
    file.write_text(text)
    return shell("--force config load", str(file))


def values(shell: Shell, name: str = "password") -> list[str]:
    return shell.cib.tree.xpath(f"//nvpair[@name='{name}']/@value")


def test_a_terminal_shows_no_secret_unless_it_is_asked_for(ready):
    for line in (
        "config",
        "resource config",
        "alert config",
        "node attribute",
        "property config",
        "resource defaults",
        "configure show",
        "history --changes",
        "history last",
        "diff 2",
        "config checkpoint view 3",
        "history --json",
        "configure show xml",
    ):
        shown = on_screen(ready, line)
        assert "MARK" not in shown and "********" in shown, (line, shown)
    assert "pg://app:********@db/shop" in on_screen(ready, "resource config")
    assert "MARK10" in on_screen(ready, "config --show-secrets")


DISPLAYS = (
    "config",
    "config --output-format=json",
    "resource config",
    "resource config --output-format=json",
    "resource defaults",
    "resource defaults config --output-format=json",
    "alert config",
    "alert config --output-format=json",
    "node attribute",
    "node attribute --output-format=json",
    "property config",
    "property config --output-format=json",
    "configure show",
    "configure show db",
    "configure show xml",
    "config checkpoint view 3",
    "config checkpoint view 3 --format=json",
)


def test_displays_mask_secrets_in_pipes_and_json_unless_asked(ready):
    for line in (*DISPLAYS, *(f"--json {line}" for line in DISPLAYS)):
        shown = ready(line).out
        assert "MARK" not in shown and "********" in shown, line
        assert "MARK" in ready(line, "--show-secrets").out, line


def test_drawn_transition_masks_secrets(ready, tmp_path):
    ready.must("--force property set stonith-enabled=false")
    file = tmp_path / "graph.xml"

    assert ready("simulate -R -u n1 --graph", str(file)).status == 0

    assert 'pin="********"' in file.read_text() and "MARK" not in file.read_text()


def test_exports_keep_secrets(ready):
    for line in (
        "config save -",
        "config --output-format=cmd",
        "resource config --output-format=cmd",
        "alert config --output-format=cmd",
        "node attribute --output-format=cmd",
        "cluster cib",
    ):
        exported = ready(line).out
        assert "MARK" in exported and "********" not in exported, line


def test_piped_display_loads_back_without_a_change(ready):
    before = ready.cib
    for line in ("configure show", "configure show xml"):
        assert load(ready, ready(line).out).status == 0
        assert ready.cib == before


def test_a_report_has_no_secret_and_only_its_owner_reads_files_that_existed(ready, tmp_path):
    for line in ("report --force", "config save", "cluster cib", "simulate --save-input"):
        file = tmp_path / f"{line[:3]}.tgz"
        file.write_text("old" * 100_000)
        file.chmod(0o644)
        assert ready(line, str(file)).status == 0
        assert file.stat().st_mode & 0o777 == 0o600 and b"oldold" not in file.read_bytes()
    with tarfile.open(tmp_path / "rep.tgz") as tar:
        for member in tar:
            assert b"MARK" not in tar.extractfile(member).read(), member.name


def test_a_text_from_the_screen_changes_no_secret(ready):
    before = ready.cib.to_bytes()
    text = on_screen(ready, "configure show").replace("@db/shop", "@db/store")
    assert load(ready, text).status == 0
    assert values(ready, "url") == ["pg://app:MARK2@db/store"]
    assert b"****" not in ready.cib.to_bytes()
    assert ready.cib.to_bytes().count(b"MARK") == before.count(b"MARK")


SITES = "primitive db ocf:test:Service params rule #uname eq {} password={} params {} password={}"


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("n1", "rule #uname eq n2", ["alpha", "beta"]),
        ("n2", "rule #uname eq n1", ["beta", "alpha"]),
        ("n1", "rule #uname eq n3", None),
        ("n1", "", None),
    ],
)
def test_stars_stand_for_the_password_under_the_same_rule(shell, first, second, expected):
    assert load(shell, SITES.format("n1", "alpha", "rule #uname eq n2", "beta")).status == 0
    ran = load(shell, SITES.format(first, '"********"', second, '"********"'))
    assert values(shell) == (expected or ["alpha", "beta"])
    assert ran.status == (0 if expected else 1), ran.err


def test_stars_are_refused_where_no_secret_was(shell):
    for value in ("password=********", "path=pg://app:********@db"):
        assert "is masked" in shell("--force resource create db ocf:test:Service", value).err


def test_control_characters_make_no_lines_and_do_not_reach_the_terminal(shell):
    assert shell("node attribute n1", "rack=a\nFORGED\rFORGED\x85\x9b2J").status == 0
    for line in ("history --changes", "history last", "node attribute", "configure show"):
        shown = on_screen(shell, line)
        assert "FORGED" in shown and not {"\r", "\x85", "\x9b"} & set(shown)
    assert shell("history --changes").out.count("\n") == 1
    assert "\nFORGED" not in on_screen(shell, "node attribute")


@pytest.mark.parametrize("value", ["north hall", "hall (north)", "it's $(x) and y", "a\nb"])
def test_a_printed_command_makes_the_same_rule(shell, value):
    shell.must("resource create d ocf:test:Service path=/a")
    before = shell.path.read_bytes()
    rule = (
        "(",
        "site",
        "eq",
        value,
        "or",
        "date",
        "gt",
        "2030-01-01 10:00",
        ")",
        "and",
        "defined",
        "x",
    )
    assert shell("constraint location d rule", *rule).status == 0
    assert shell("resource op defaults set create meta timeout=9 rule", *rule).status == 0
    expected_cib = shell.cib
    assert expected_cib.tree.xpath("//expression[@attribute='site']/@value") == [value] * 2
    lines = [
        shell(f"{noun} config --output-format=cmd").out
        for noun in ("constraint", "resource op defaults")
    ]
    shell.path.write_bytes(before)
    for line in lines:
        ran = shell("", *shlex.split(line.replace("\\\n", ""))[1:])
        assert ran.status == 0, ran.err
    assert shell.cib.sections == expected_cib.sections


def test_idempotent_definition_that_differs_masks_private_parameters(ready):
    ran = ready("--idempotent configure primitive db ocf:test:Db params pin=MARK11")

    assert "differs" in ran.err
    assert "pin=" in ran.err and "MARK" not in ran.err


def test_shadow_diff_masks_private_parameters(ready):
    ready.must("cib new plan")
    base, _ = shadows.read("plan")
    changed = Cib.from_bytes(base.to_bytes().replace(b'"MARK10"', b'"MARK11"'))
    shadows.write("plan", base, changed)

    shown = on_screen(ready, "cib diff plan")

    assert "pin=" in shown and "MARK" not in shown


def test_apply_masks_private_parameters_when_it_asks(ready, monkeypatch):
    file = ready.path.with_name("db.crm")
    file.write_text("primitive db ocf:test:Db params pin=MARK11\n")
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    monkeypatch.setattr("pcsx.shell.commands.apply.yes", lambda _question: False)

    ran = ready("apply", str(file))

    assert "pin=" in ran.err and "MARK" not in ran.err


@pytest.mark.parametrize(
    "line",
    [
        "resource meta db priority=1",
        "configure rsc_template base ocf:test:Db params pin=MARK11",
    ],
)
def test_diff_masks_private_parameters_of_every_definition_that_it_shows(ready, line):
    ready.must(f"{line} --force")

    shown = ready("diff").out

    assert "pin=" in shown and "MARK" not in shown


def test_checkpoint_is_masked_on_a_terminal_in_every_format(ready):
    checkpoint = ready.cib.version.epoch
    for form in ("xml", "json", "cmd"):
        line = f"config checkpoint view 0.{checkpoint} --format {form}"

        assert "MARK" not in on_screen(ready, line)
        assert "MARK10" in ready(line, "--show-secrets").out
