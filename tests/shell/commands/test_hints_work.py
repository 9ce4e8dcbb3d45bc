"""A newcomer's usual mistakes get a hint, and following it succeeds."""

import pytest

from tests.shell.support import Shell

RESOURCES = [f"resource create {id} ocf:test:Service path=/{id}" for id in "ab"]


@pytest.mark.parametrize(
    "command",
    [
        "resource create c ocf:test:Service path=/c",
        "stonith create power fence_test ip=192.0.2.1",
        "constraint order a then b",
        "constraint colocation add a with b",
        "resource group add g a",
        "resource clone a",
        "resource op add a monitor interval=1h role=Stopped",
        "resource check add a tcp://127.0.0.1:80",
        "tag create t a",
        "configure primitive c ocf:test:Newer",
    ],
)
def test_repeated_command_recommends_idempotent_and_not_force(shell: Shell, command: str):
    shell.must(*RESOURCES, command)
    again = shell(command)
    assert again.status and "--idempotent" in again.err and "--force" not in again.err
    shell.must(f"{command} --idempotent")


@pytest.mark.parametrize("command", ["resource create shop /opt/shop", "resource list process"])
def test_search_for_a_plain_command_leads_to_the_recipe(shell: Shell, command: str):
    hint = shell(command).err.partition("use: pcsx ")[2].splitlines()[0]
    shell.must(hint.replace("ID", "shop").replace("PROGRAM", "/opt/shop"))
    assert shell.at("shop-server")["type"] == "app"


def test_set_adds_a_known_setting_that_has_no_value_yet(shell: Shell):
    shell.must(RESOURCES[0], "configure set a.level 5", "configure set a.priority 7")
    assert shell.cib.tree.xpath("//instance_attributes/*[@name='level']/@value") == ["5"]
    assert shell.cib.tree.xpath("//meta_attributes/*[@name='priority']/@value") == ["7"]
    assert shell("configure set a.levle 5").status


def test_stray_word_after_a_meta_attribute_gets_a_warning(shell: Shell):
    assert "stray word" in shell("configure primitive a ocf:test:Newer meta x=1 oops").err


def test_show_omits_the_health_checker_and_its_output_loads_unchanged(shell: Shell, tmp_path):
    shell.must(RESOURCES[0], "resource check add a link:eth0")
    before = shell.cib
    file = tmp_path / "shown.crm"
    file.write_text(shell("configure show").out)
    assert "checker" not in file.read_text() and "link:eth0" in file.read_text()
    shell.must(f"configure load replace {file}")
    assert shell.cib == before
    shell.must("constraint location pcsx-checks avoids n2")
    assert "pcsx-checker" in shell("configure show").out
