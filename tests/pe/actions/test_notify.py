from ..small import Decision, clone, cluster, primitive, started

KEY = "x_pre_notify_start_0"
TOLD = clone("c", primitive("x"), "notify=true")


def test_running_instances_are_notified_before_and_after_another_starts() -> None:
    decision = Decision(cluster(TOLD, histories={"a": started("x")}))
    notes = [action for action in decision.transition.actions if action.task == "notify"]
    notified = sorted((action.key, action.node) for action in notes if action.node)
    assert notified == [
        ("x:1_post_notify_start_0", "b"),
        ("x_post_notify_start_0", "a"),
        ("x_pre_notify_start_0", "a"),
    ]
    assert decision.before("start x:1 b") == ["notify x:0 a"]
    assert all(action.priority == 1_000_000 for action in notes if "post" in action.key)


def test_a_notification_carries_who_does_what_where() -> None:
    notified = dict(Decision(cluster(TOLD, histories={"a": started("x")})).step(KEY).meta)
    assert notified["notify_type"] == "pre"
    assert notified["notify_operation"] == "start"
    assert (notified["notify_start_resource"], notified["notify_start_uname"]) == ("x:1", "b")
    assert (notified["notify_active_resource"], notified["notify_active_uname"]) == ("x:0", "a")
    assert notified["notify_stop_resource"] == " "
    assert notified["notify_all_uname"] == "a b"


def test_a_clone_without_notify_tells_nobody() -> None:
    decision = Decision(cluster(clone("c", primitive("x")), histories={"a": started("x")}))
    assert not any("notify" in name for name in decision.real)
