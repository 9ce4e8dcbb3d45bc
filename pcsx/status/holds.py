"""Report the starts and promotions that the ownership record holds back, and the way out."""

from collections.abc import Iterator, Sequence

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import HeldResource, Status, leaves
from pcsx.text.listing import listed


def describe_hold(holds: Sequence[HeldResource]) -> str:
    """Return a sentence without its full stop about *holds*, which have one node and role."""
    names = listed([hold["resource"] for hold in holds])
    node = holds[0]["node"]
    is_promotion = holds[0]["role"] == "Promoted"
    action, state = ("promoted", "promoted") if is_promotion else ("started", "running")
    pronoun = "it" if len(holds) == 1 else "they"
    reach = "" if holds[0]["reachable"] else ", which the cluster cannot reach"
    if holds[0].get("removed"):
        reach = ", which was removed from the cluster"
    return (
        f"{names} will not be {action} elsewhere, because {pronoun} might still be {state} on "
        f"{node}{reach}"
    )


def hold_problems(status: Status) -> Iterator[Problem]:
    """Report what is held back, once for each node and role."""
    groups: dict[tuple[str, str, bool], list[HeldResource]] = {}
    for hold in status["cluster"].get("held", ()):
        key = (hold["node"], hold["role"], hold.get("removed", False))
        groups.setdefault(key, []).append(hold)

    for (node, _, is_removed), holds in groups.items():
        names = [hold["resource"] for hold in holds]
        commands = [f"pcsx resource confirm-stopped {name} {node}" for name in names]
        if is_removed:
            kind = kinds.HELD_BY_REMOVED
            advice = "Stop the service on that machine, and then confirm that it is stopped."
        elif holds[0]["reachable"]:
            kind = kinds.HELD_BY_PROBE
            advice = (
                "Stop the service on that node. If the next probe cannot show that it is stopped, "
                "confirm it."
            )
        else:
            kind = kinds.HELD
            advice = "Reconnect that node, or power it off and then confirm that it is off."
            commands = [*_reconnect_commands(holds[0], status), f"pcsx stonith confirm {node}"]

        text = f"{describe_hold(holds)}. {advice}"
        yield new_problem(kind, text, nodes=[node], resources=names, commands="\n".join(commands))


def _reconnect_commands(hold: HeldResource, status: Status) -> Iterator[str]:
    in_maintenance = {node["name"] for node in status["nodes"] if node["maintenance"]}
    for resource in leaves(status["resources"]):
        if resource["id"] != hold["connection"]:
            continue
        if hosts := in_maintenance.intersection(resource["nodes"]):
            yield f"pcsx node unmaintenance {' '.join(sorted(hosts))}"
        elif not resource["managed"]:
            yield f"pcsx resource manage {resource['id']}"
        else:
            yield f"pcsx why {resource['id']}"
