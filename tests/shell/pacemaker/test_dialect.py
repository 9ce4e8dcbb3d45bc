"""A dry run beside Pacemaker has the meaning of crm or pcs. The constraints are crmsh 4.4's."""

import pytest

from tests.shell.pacemaker.cibs import DATABASE, HOME, device, replay, running, service
from tests.shell.support import shell

__all__ = ["shell"]

OPERATION_IDS = {"crm": "web-monitor-10", "pcs": "web-monitor-interval-10s"}


def write_cluster(shell, tool, meta="", version="2.1.5"):
    """Store a cluster that *tool* has set up, with web and the primary of db on n3."""
    monitor = (
        f'<operations><op id="{OPERATION_IDS[tool]}" name="monitor" interval="10s"/></operations>'
    )
    cib = running(resources=device() + service("web", meta, monitor) + DATABASE, constraints=HOME)
    cib = replay(cib, attributes=("master-db=9@n3", "master-db=5@n1"))[1]
    shell.path.write_bytes(cib.to_bytes().replace(b"2.1.5", version.encode()))


def preview(shell, line):
    return shell.bare("--pacemaker", "-f", str(shell.path), "--dry-run", *line.split())


def new_constraints(ran):
    return {line.split()[2] for line in ran.out.splitlines() if line.startswith("  + location")}


@pytest.mark.parametrize(
    ("tool", "words", "constraints", "action"),
    [
        ("crm", "move web n1", {"cli-prefer-web"}, "move web (n3 -> n1)"),
        ("crm", "move web force", {"cli-ban-web-on-n3"}, "move web"),
        ("crm", "move db-clone force", {"cli-ban-db-clone-on-n3"}, "promote db"),
        ("pcs", "move web force", {"cli-ban-web-on-n3"}, "move web"),
        ("pcs", "migrate web n1", {"cli-prefer-web"}, "move web"),
        ("pcs", "move web n1 force", {"cli-prefer-web", "cli-ban-web-on-n3"}, "move web"),
        ("pcs", "move web n1 PT1H force", {"cli-prefer-web", "cli-ban-web-on-n3"}, ""),
    ],
)
def test_move_of_crm_leaves_its_constraints(shell, tool, words, constraints, action):
    write_cluster(shell, tool)
    ran = preview(shell, f"resource {words}")
    assert new_constraints(ran) == constraints and action in ran.out
    assert "crm would leave the constraint" in ran.err


@pytest.mark.parametrize(("words", "reason"), [("web", "keyword force"), ("web n3", "already")])
def test_move_that_crm_refuses_is_refused(shell, words, reason):
    write_cluster(shell, "crm")
    ran = preview(shell, f"resource move {words}")
    assert ran.status == 1 and reason in ran.err


def test_ban_of_crm_applies_to_the_primary(shell):
    write_cluster(shell, "crm")
    assert new_constraints(preview(shell, "resource ban db-clone")) == {"cli-ban-db-clone-on-n3"}


def test_standby_of_crm_takes_a_lifetime(shell):
    write_cluster(shell, "crm")
    assert "move web" in preview(shell, "node standby n3 reboot").out


def test_start_of_crm_sets_the_target_role(shell):
    for tool in OPERATION_IDS:
        write_cluster(shell, tool, "target-role=Stopped")
        assert ("target-role=Started" in preview(shell, "resource start web").out) == (
            tool == "crm"
        )


@pytest.mark.parametrize("words", ["web", "web n1"])
def test_move_of_pcs_must_last_without_its_constraint(shell, words):
    write_cluster(shell, "pcs")
    assert "would not stay" in preview(shell, f"resource move {words}").err

    write_cluster(shell, "pcs", "resource-stickiness=200")
    assert "remove the constraint" in preview(shell, f"resource move {words}").err


@pytest.mark.parametrize("version", ["2.0.5", "2.1.2-4.el8"])
def test_move_of_an_old_pcs_leaves_its_constraint(shell, version):
    write_cluster(shell, "pcs", version=version)
    assert new_constraints(preview(shell, "resource move web n1")) == {"cli-prefer-web"}


def test_own_crm_moves_a_promotable_clone(shell, monkeypatch):
    write_cluster(shell, "crm")
    monkeypatch.setattr("sys.argv", ["crm"])
    shell.must("resource move-with-constraint db-clone --force")
    assert shell.at("cli-ban-db-clone-on-n3")["role"] == "Started"
