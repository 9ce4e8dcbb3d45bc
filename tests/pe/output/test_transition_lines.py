"""The lines of a transition in the journal."""

from pcsx.pe.explain.brief import brief
from pcsx.pe.output.transition_lines import LINES_MAX, lines_of
from pcsx.pe.reasons import Reason, Why
from pcsx.pe.transition import ActionKind, GraphAction, Transition


def transition(*words: str, reasons: tuple[Reason, ...] = ()) -> Transition:
    """Return a transition of actions spelt TASK:RESOURCE:NODE, or with an INSTANCE behind."""
    actions = []
    for number, word in enumerate(words):
        task, resource, node, *instance = word.split("/")
        kind = ActionKind.RSC if node else ActionKind.PSEUDO
        key = f"{resource}_{task}_0"
        actions.append(
            GraphAction(
                number,
                kind,
                task,
                key,
                node or None,
                resource=resource,
                instance=(instance or [None])[0],
            )
        )
    return Transition(tuple(actions), reasons=reasons)


def texts_of(taken: Transition, active) -> list[str]:
    return [line.text for line in lines_of(taken, active)]


def test_a_lost_node_is_fenced_and_its_resource_moves():
    why = Reason(Why.FENCED, "", "n2", ("reboot", "peer is no longer part of the cluster"))
    taken = transition("stop/vip/", "start/vip/n3", "monitor/vip/n3", reasons=(why,))
    assert texts_of(taken, {"n1": [], "n2": ["vip"], "n3": ["web"]}) == [
        "fence n2 (reboot): peer is no longer part of the cluster",
        "move vip: n2 -> n3",
    ]
    assert [line.is_fencing for line in lines_of(taken, {})] == [True, False]


def test_the_brief_form_keeps_the_reasons_of_its_lines():
    fenced = Reason(Why.FENCED, "", "n2", ("reboot", "it stopped sending heartbeats"))
    stays = Reason(Why.STICKINESS, "web", "n1", ("1",))
    taken = transition("start/vip/n3", reasons=(stays, fenced))
    assert brief(taken).reasons == (fenced,)
    assert texts_of(brief(taken), {}) == texts_of(taken, {})


def test_actions_of_one_resource_share_one_line():
    active = {"n1": ["vip", "web", "db"], "n2": []}
    assert texts_of(transition("start/new/n1"), active) == ["start new on n1"]
    assert texts_of(transition("stop/vip/n1"), active) == ["stop vip on n1"]
    assert texts_of(transition("stop/vip/n1", "start/vip/n1"), active) == ["restart vip on n1"]
    assert texts_of(transition("stop/vip/n1", "start/vip/n2"), active) == ["move vip: n1 -> n2"]
    live = transition("migrate_to/web/n1", "migrate_from/web/n2", "stop/web/n1", "start/web/")
    assert texts_of(live, active) == ["migrate web: n1 -> n2"]
    assert texts_of(transition("demote/db/n1", "promote/db/n2"), active) == [
        "demote db on n1",
        "promote db on n2",
    ]
    assert texts_of(transition("monitor/vip/n1", "notify/db/n1"), active) == []


def test_an_instance_of_a_clone_starts_where_others_run_on():
    active = {"n1": ["sentry"], "n2": []}
    assert texts_of(transition("start/sentry/n2/sentry:1"), active) == ["start sentry:1 on n2"]


def test_many_lines_are_counted():
    many = transition(*(f"start/r{number}/n1" for number in range(LINES_MAX + 23)))
    lines = texts_of(many, {})
    assert len(lines) == LINES_MAX + 1 and lines[-1] == "and 23 more"


def test_a_start_without_a_stop_is_no_restart():
    assert texts_of(transition("start/web/n1"), {"n1": {"web"}}) == ["start web on n1"]
