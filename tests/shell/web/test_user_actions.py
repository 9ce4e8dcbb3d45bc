import pytest

from pcsx.errors import Failed
from pcsx.shell.web.overview import overview_of
from pcsx.shell.web.user_actions import commands_of
from tests.shell.support import Shell, shell
from tests.shell.web.states import node, service, state

__all__ = ["shell"]

OVERVIEW = overview_of(
    state(
        [node("n1"), node("n2")],
        [
            service("web", "n1"),
            service("db-clone", kind="promotable", parts=(service("db:0", "n1"),)),
            service("-f", "n1"),
        ],
    )
)


@pytest.mark.parametrize(
    ("action", "commands"),
    [
        ({"do": "move", "resource": "web", "node": "n2"}, ["resource move web n2"]),
        (
            {"do": "move", "resource": "db-clone", "node": "n2"},
            ["resource move db-clone n2 --promoted"],
        ),
        (
            {"do": "move", "resource": "web", "node": "n2", "trial": True},
            [
                "resource move-with-constraint web n1 lifetime=PT10M",
                "--confirmed 5m resource move-with-constraint web n2 lifetime=PT10M --wait",
            ],
        ),
        ({"do": "stop", "resource": "web"}, ["resource disable web"]),
        ({"do": "stop", "resource": "web", "trial": True}, ["--confirmed 5m resource disable web"]),
        ({"do": "standby", "node": "n1"}, ["node standby n1"]),
        ({"do": "maintenance"}, ["maintenance on"]),
        (
            {"do": "maintenance", "node": "n1", "trial": True},
            ["--confirmed 5m maintenance on --node n1"],
        ),
        ({"do": "unmaintenance", "resource": "web"}, ["maintenance off --resource web"]),
        ({"do": "confirm-off", "node": "n2"}, ["stonith confirm n2 --force"]),
        ({"do": "undo", "change": "0.12"}, ["undo 0.12"]),
        ({"do": "confirm", "change": "0.12"}, ["confirm 0.12"]),
        (
            {"do": "confirm", "change": "0.12", "resource": "web"},
            ["confirm 0.12", "constraint delete cli-prefer-web --idempotent"],
        ),
    ],
)
def test_action_maps_to_the_command_that_one_would_type(action, commands):
    assert [" ".join(words) for words in commands_of(action, OVERVIEW)] == commands


@pytest.mark.parametrize(
    "action",
    [
        {},
        {"do": "destroy", "resource": "web"},
        {"do": "stop", "resource": "--force"},
        {"do": "stop", "resource": "-f"},
        {"do": "stop", "resource": ["web"]},
        {"do": "standby", "node": "n1 n2"},
        {"do": "maintenance", "node": ""},
        {"do": "confirm-off"},
        {"do": "confirm-off", "node": "n2", "trial": True},
        {"do": "undo", "change": "0.1 --force"},
        {"do": "move", "resource": "web", "node": "n9"},
        {"do": "restart", "resource": "web", "trial": True},
    ],
)
def test_action_with_anything_but_known_names_is_refused(action):
    with pytest.raises(Failed):
        commands_of(action, OVERVIEW)


def test_keeping_a_trial_move_leaves_the_bans(shell: Shell):
    shell.must(
        "resource create web ocf:test:Newer",
        "resource ban web n1",
        "resource move-with-constraint web n2 lifetime=PT10M",
    )
    _, cleanup = commands_of({"do": "confirm", "change": "0.12", "resource": "web"}, OVERVIEW)

    # The second time, the constraint is gone already.
    shell.must(" ".join(cleanup), " ".join(cleanup))
    assert shell.ids("rsc_location") == ["cli-ban-web-on-n1"]
