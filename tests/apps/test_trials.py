"""Which states of an application pass its trial, which fail it, and where a failure leads."""

from datetime import UTC, datetime

import pytest

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.revisions import read_history, write_history
from pcsx.apps.trials import Health, add_passed, assess, find_trial, list_failure_ids, list_trials
from pcsx.cib.document import Cib
from pcsx.cib.editable import seal, unseal
from pcsx.cib.properties.options import PASSED_TRIALS
from pcsx.cib.resources.health_checks import FAILS, HOLDS, configured
from pcsx.pe.read.working_set import working_set
from pcsx.shell.core.run import Run
from pcsx.shell.services.app.failed_trial import roll_back
from pcsx.shell.sources.file import FileSource
from tests.apps.file_support import SHOP, command_of, must_apply

STARTED = ("start", 0)


@pytest.fixture
def state(shell):
    """Return a function that gives the working set with these last operations on n1."""
    must_apply(shell, SHOP)
    (check,) = configured(shell.cib)

    def build(ip=STARTED, server=STARTED, result=HOLDS, is_online=True, meta=""):
        if meta:
            shell.must(f"resource meta shop {meta}")
        history = "".join(
            f'<lrm_resource id="{id}" class="ocf" provider="pcsx" type="{type_}">'
            f'<lrm_rsc_op id="{id}_last_0" operation="{task}" call-id="1" rc-code="{code}" '
            f'op-status="0" interval="0" last-rc-change="100" transition-key="1:1:0:x"/>'
            "</lrm_resource>"
            for id, type_, (task, code) in (
                ("shop-ip", "virtual-ip", ip),
                ("shop-server", "app", server),
            )
        )
        presence = 'in_ccm="true" crmd="online"' if is_online else 'in_ccm="false" crmd="offline"'
        status = (
            f'<status><node_state id="1" uname="n1" {presence} join="member" expected="member">'
            f'<transient_attributes id="1"><instance_attributes id="a">'
            f'<nvpair id="r" name="{check.attribute}" value="{result}"/>'
            f"</instance_attributes></transient_attributes>"
            f'<lrm id="1"><lrm_resources>{history}</lrm_resources></lrm></node_state></status>'
        )
        text = shell.path.read_text().replace("<status/>", status)
        text = text.replace("<nodes/>", '<nodes><node id="1" uname="n1"/></nodes>')
        return working_set(Cib.from_bytes(text.encode()), datetime.now(UTC))

    return build


@pytest.mark.parametrize(
    ("facts", "is_busy", "health"),
    [
        ({}, False, Health.WORKING),
        ({}, True, Health.CHANGING),
        ({"result": ""}, False, Health.CHANGING),
        ({"result": FAILS}, False, Health.FAILED),
        ({"server": ("start", 1)}, True, Health.FAILED),
        ({"server": ("stop", 1)}, True, Health.CHANGING),
        ({"server": ("stop", 0)}, False, Health.CHANGING),
        ({"ip": ("start", 1)}, True, Health.CHANGING),
        ({"ip": ("start", 1)}, False, Health.FAILED),
        ({"is_online": False}, False, Health.CHANGING),
        ({"meta": "target-role=Stopped"}, False, Health.DORMANT),
        ({"meta": "maintenance=true"}, False, Health.DORMANT),
    ],
)
def test_verdict(state, facts, is_busy, health):
    assert assess(state(**facts), "shop", [], is_busy=is_busy).health is health


def test_failure_from_before_the_deploy_does_not_count(state):
    work = state(server=("start", 1))
    assert (
        assess(work, "shop", list_failure_ids(work, "shop"), is_busy=True).health is Health.CHANGING
    )


@pytest.fixture
def on_trial(shell):
    """Revision 3 is on trial, and 1 is the last that worked."""
    for version in (1, 2, 3):
        must_apply(shell, SHOP.replace("/opt/shop/", f"/opt/shop-{version}/"))

    index = ResourceIndex(unseal(shell.cib))
    history = read_history(index, "shop")
    newest = history.revisions[-1]._replace(trial={"id": "t3", "fallback": 1, "failures": []})
    write_history(index, history._replace(revisions=[*history.revisions[:-1], newest]))
    shell.path.write_bytes(seal(shell.cib, index.root).to_bytes())
    return index


def test_trial_is_over_once_it_has_passed(on_trial):
    on_trial.set_meta("shop", PASSED_TRIALS, add_passed(on_trial, find_trial(on_trial, "shop")))
    assert find_trial(on_trial, "shop") is None


def test_reloaded_revision_has_a_verdict_but_is_still_watched(on_trial):
    trial = find_trial(on_trial, "shop")
    on_trial.set_meta("shop", PASSED_TRIALS, add_passed(on_trial, trial, is_provisional=True))
    assert find_trial(on_trial, "shop") is None
    assert list_trials(on_trial) == [trial._replace(is_provisional=True)]

    on_trial.set_meta("shop", PASSED_TRIALS, add_passed(on_trial, trial))
    assert not list_trials(on_trial)


def test_only_the_current_trial_is_rolled_back(shell, on_trial):
    run = Run([], source=FileSource(str(shell.path)))
    roll_back(run, "shop", "t2", "it has exited")
    assert "shop-3" in command_of(shell)

    roll_back(run, "shop", "t3", "it has exited")
    assert "shop-1" in command_of(shell)
    assert "rolled back, because it has exited" in shell("status").out

    # The failed revision is no place to go back to.
    shell.must("app rollback shop")
    assert "shop-2" in command_of(shell) and "rolled back" not in shell("status").out
