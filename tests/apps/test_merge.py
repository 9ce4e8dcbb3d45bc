"""An update beside an administrator who works by hand: tuning, manual changes, renames, pruning."""

import pytest

from pcsx.cib.edit import read
from pcsx.cib.properties.options import REVISIONS
from pcsx.cib.resources.health_checks import configured
from tests.apps.file_support import SHOP, apply, command_of, must_apply, refuse
from tests.shell.support import Shell

OTHER_PORT = SHOP.replace("8080", "8081")
BLOG = '[app.blog]\ncommand = "/opt/blog"\nnodes = "n1"\nport = 81\n'
BY_HAND = "resource update shop-server command=/opt/2.0 --force"


def checks_of(shell: Shell) -> list[str]:
    return [entry.check.text for entry in configured(shell.cib)]


def test_tuning_survives_without_a_warning(shell: Shell):
    must_apply(shell, SHOP)
    shell.must(
        "resource update shop-server op stop timeout=300s monitor interval=7s",
        "resource meta shop-server migration-threshold=9",
        "resource check add shop-server tcp://192.0.2.9:8080 start=5min --idempotent --update",
        "resource create disk ocf:pcsx:dummy --force --group shop --before shop-server",
        "resource disable shop",
    )
    tuned = shell("resource config shop").out

    assert "manual" not in must_apply(shell, OTHER_PORT + 'stop_timeout = "1min"\n').err
    shell.must("app rollback shop")
    assert shell("resource config shop").out == tuned


def test_tuned_timeout_is_raised_if_a_new_value_needs_more(shell: Shell):
    must_apply(shell, SHOP)
    shell.must("resource update shop-server op stop timeout=30s", "app set shop stop_timeout=5min")
    assert shell.cib.tree.find(".//op[@name='stop']").get("timeout") == "310s"


def test_manual_value_stays_while_the_file_leaves_it_alone(shell: Shell):
    must_apply(shell, SHOP)
    shell.must(BY_HAND)
    before = shell.cib

    assert "kept the manual change to command of shop" in must_apply(shell, SHOP).err
    assert shell.cib == before

    for _ in range(2):
        must_apply(shell, OTHER_PORT)
        assert command_of(shell) == "/opt/2.0" and ":8081" in checks_of(shell)[0]
    assert 'command = "/opt/2.0"' in shell("app export shop").out


def test_new_check_uses_the_address_that_was_set_by_hand(shell: Shell):
    without_check = SHOP.replace("port = 8080\n", "")
    must_apply(shell, without_check)
    shell.must("resource update shop-ip ip=192.0.2.10 --force")

    must_apply(shell, SHOP)
    assert checks_of(shell) == ["tcp://192.0.2.10:8080 interval=2s"]


def test_conflict_needs_overwrite_and_the_manual_value_can_be_restored(shell: Shell):
    must_apply(shell, SHOP)
    shell.must(BY_HAND)
    newer = SHOP.replace("/opt/shop/bin/serve", "/opt/3.0")

    assert "a manual change to command of shop conflicts" in refuse(shell, newer, "--force")
    must_apply(shell, newer, "--overwrite")
    assert command_of(shell) == "/opt/3.0"

    shell.must("app rollback shop")
    assert command_of(shell) == "/opt/2.0"


def test_file_that_has_caught_up_with_a_manual_change_is_no_conflict(shell: Shell):
    must_apply(shell, SHOP)
    shell.must(BY_HAND)
    assert "manual" not in must_apply(shell, shell("app export shop").out).err


def test_changed_constraint_is_kept_or_in_conflict(shell: Shell):
    job = '[app.dump]\ncommand = "/a"\nschedule = "daily"\ntimezone = "UTC"\nwith = "shop"\n'
    must_apply(shell, job + SHOP + BLOG)
    shell.must("configure set dump-with-service.influence true")

    assert "dump-with-service" in must_apply(shell, job.replace("/a", "/b") + SHOP).err
    assert shell.at("dump-with-service")["influence"] == "true"
    assert "dump-with-service conflicts" in refuse(shell, job.replace('"shop"', '"blog"'))


def test_resource_that_was_deleted_by_hand_returns_only_with_overwrite(shell: Shell):
    must_apply(shell, SHOP)
    shell.must("resource delete shop-ip --force")

    must_apply(shell, SHOP.replace('"shop"', '"www"'))
    assert "shop-ip" not in shell.ids("primitive")

    must_apply(shell, SHOP, "--overwrite")
    assert shell.ids("primitive")[:2] == ["shop-ip", "shop-server"]


def test_set_keeps_a_manual_change_and_a_plain_rollback_does_not_guess(shell: Shell):
    must_apply(shell, SHOP)
    shell.must("app set shop port=8081", BY_HAND)
    assert "pcsx app rollback shop 2" in shell("app rollback shop").err

    shell.must("app set shop port=8082")
    assert command_of(shell) == "/opt/2.0"

    shell.must("app rollback shop 2")
    assert command_of(shell) == "/opt/shop/bin/serve" and ":8081" in checks_of(shell)[0]


@pytest.mark.parametrize(
    ("text", "old", "new"),
    [
        (SHOP, "shop", "store"),
        (SHOP, "shop-server", "worker"),
        (SHOP, "shop-ip", "vip"),
        ('[virtual-ip.shop]\nip = "192.0.2.9"\n', "shop", "store"),
    ],
)
def test_renamed_resource_is_never_created_again(shell: Shell, text: str, old: str, new: str):
    must_apply(shell, text)
    shell.must(f"configure rename {old} {new}")

    changed = text.replace("192.0.2.9", "192.0.2.10")
    assert f"pcsx configure rename {new} {old}" in refuse(shell, changed, "--overwrite --prune")

    shell.must(f"configure rename {new} {old}")
    must_apply(shell, changed)
    assert len(shell("app history shop --json").json["data"]) == 2


def test_service_whose_parts_are_all_renamed_keeps_its_revisions(shell: Shell):
    must_apply(shell, SHOP)
    shell.must("app set shop port=8081")
    shell.must(*(f"configure rename shop{end} store{end}" for end in ("", "-ip", "-server")))

    shell.must("app rollback store")
    assert shell("app export").out == SHOP.replace("app.shop", "app.store")


def test_administrators_resource_with_a_needed_id_is_not_taken(shell: Shell):
    shell.must("resource create shop-server ocf:pcsx:dummy --force")
    assert "needs the id shop-server" in refuse(shell, SHOP, "--overwrite --force")


def test_service_of_another_recipe_is_not_replaced(shell: Shell):
    shell.must("recipe web shop ip=192.0.2.9 --force")
    assert "recipe web" in refuse(shell, SHOP, "--overwrite --force")


def test_first_file_for_a_database_without_revisions_must_describe_it(shell: Shell):
    shell.must("recipe postgresql db port=5433", f"resource meta db {REVISIONS}=")
    password = read.parameters(shell.cib, "db-server")["password"]

    assert "differs from the file" in refuse(shell, "[postgresql.db]\n")
    must_apply(shell, "[postgresql.db]\nport = 5433\n")
    assert read.parameters(shell.cib, "db-server")["password"] == password
    assert password not in shell("app export db --show-secrets").out


def test_prune_deletes_only_the_services_that_the_same_file_made(shell: Shell):
    shell.must("recipe app wiki command=/opt/wiki")
    must_apply(shell, '[app.mail]\ncommand = "/opt/mail"\n', name="mail.toml")
    must_apply(shell, SHOP + BLOG + '[app.wiki]\ncommand = "/opt/wiki"\n')
    shell.must("app set blog ip=192.0.2.10")

    must_apply(shell, SHOP)
    assert "blog" in shell.ids("group")

    must_apply(shell, SHOP, "--prune")
    assert shell.ids("group") == ["wiki", "mail", "shop"]
    assert "blog" not in shell.path.read_text()
    assert "everything would be deleted" in refuse(shell, "", "--prune")


def test_prune_refuses_to_delete_anothers_constraint(shell: Shell):
    must_apply(shell, SHOP + BLOG)
    shell.must("constraint colocation add shop with blog")
    assert "which this file did not create" in refuse(shell, SHOP, "--prune")


def test_prune_removes_a_shape_and_leaves_its_services(shell: Shell):
    must_apply(shell, '[n-to-1.a]\nservices = "shop"\nnodes = "n1"\nspare = "n2"\n' + SHOP)
    assert "shop-home" in shell.ids("rsc_location")

    must_apply(shell, SHOP, "--prune")
    assert "shop-home" not in shell.ids("rsc_location") and shell.ids("group") == ["shop"]


def test_plan_changes_nothing_and_says_whether_there_is_a_change(shell: Shell):
    must_apply(shell, SHOP)
    before = shell.cib
    assert apply(shell, SHOP, "--plan").status == 0

    ran = apply(shell, OTHER_PORT, "--plan")
    assert (ran.status, shell.cib) == (2, before) and "8081" in ran.out


def export(shell: Shell) -> str:
    return shell("app export shop").out


def test_value_from_set_stays_while_the_file_leaves_it_alone(shell: Shell):
    must_apply(shell, SHOP)
    shell.must("app set shop port=8081 user=")
    before = shell.cib

    assert "kept the manual change to user of shop and port of shop" in must_apply(shell, SHOP).err
    assert shell.cib == before

    # More revisions than are stored, so that the history cannot tell.
    for version in range(11):
        must_apply(shell, SHOP.replace("/opt/shop/", f"/opt/{version}/"))
    shell.must("app rollback shop")
    must_apply(shell, SHOP)
    assert "8081" in export(shell) and "user" not in export(shell)
    assert command_of(shell) == "/opt/shop/bin/serve"

    must_apply(shell, SHOP, "--overwrite")
    assert "manual" not in must_apply(shell, SHOP).err and export(shell) == SHOP


def test_value_from_set_conflicts_with_a_new_one_until_the_file_adopts_it(shell: Shell):
    must_apply(shell, SHOP)
    shell.must("app set shop port=8081")
    assert "port of shop conflicts" in refuse(shell, SHOP.replace("8080", "8082"))

    must_apply(shell, SHOP.replace("8080", "8081"))
    must_apply(shell, SHOP)
    assert export(shell) == SHOP


def test_entries_of_a_table_are_merged_one_by_one(shell: Shell):
    must_apply(shell, SHOP + 'env = { A = "1" }\n')
    shell.must("app set shop env.X=urgent")

    must_apply(shell, SHOP + 'env = { A = "2" }\n')
    assert 'A = "2", X = "urgent"' in export(shell)


def test_release_from_set_is_neither_lost_nor_hides_a_new_build(shell: Shell, tmp_path):
    for name in ("build", "hotfix"):
        (tmp_path / name).write_text(name)
    text = f'[app.shop]\ncommand = "/opt/serve"\nrelease = "{tmp_path}/build"\n'
    must_apply(shell, text)
    shell.must(f"app set shop release={tmp_path}/hotfix")

    assert "release of shop conflicts" in refuse(shell, text)


def test_rollback_is_no_manual_change(shell: Shell):
    must_apply(shell, SHOP)
    must_apply(shell, OTHER_PORT)
    shell.must("app rollback shop")

    must_apply(shell, OTHER_PORT)
    assert export(shell) == OTHER_PORT
