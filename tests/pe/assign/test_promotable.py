"""Each condition for promoting an instance, on clones whose instances are already placed."""

from dataclasses import replace
from itertools import product

import pytest

from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.assign.promotable import (
    add_promotion_scores,
    choose_roles,
    promotion_bans,
    promotion_score,
    rank_instances,
)
from pcsx.pe.model import (
    Location,
    Resource,
    ResourceDiscovery,
    ResourceGroup,
    Role,
    Ticket,
    TicketEffect,
)
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER
from pcsx.values import INFINITY
from tests.pe.assign.build import add_clone, add_primitive, cluster, colocate, node_of, scores_of


class Database:
    """A promotable clone with an instance on each of the nodes a, b and c, and their *scores*."""

    def __init__(self, *scores: int | None, promoted_max: int = 1) -> None:
        self.work = cluster("a b c")
        self.clone = add_clone(self.work, "db", 3, active="a b c")
        self.clone.promotable = True
        self.clone.promoted_max = promoted_max
        self.clone.promoted_node_max = 1
        self.a, self.b, self.c = self.instances = [*self.clone.children]
        for instance, node in zip(self.instances, self.work.nodes, strict=True):
            instance.assigned = node
            instance.is_assigned = True
        for node, score in zip(self.work.nodes, scores, strict=False):
            if score is not None:
                node.attrs["master-db"] = str(score)

    def promote(self) -> str:
        """Choose the roles, and return the nodes of the promoted instances."""
        rank_instances(self.work, self.clone)
        choose_roles(self.work, self.clone)
        promoted = (rsc for rsc in self.instances if rsc.next_role == Role.PROMOTED)
        return " ".join(rsc.assigned.name for rsc in promoted)

    def locate(self, rsc: Resource, name: str, score: int, rule: str = "") -> Location:
        scores = {node_of(self.work, name): score}
        location = Location("where", rsc, Role.PROMOTED, scores, ResourceDiscovery.ALWAYS, rule)
        rsc.promoted_locations.append(location)
        return location

    def score(self, instance: Resource, name: str) -> int | None:
        return promotion_score(self.clone, instance, node_of(self.work, name))

    def refusal(self, instance: Resource) -> str:
        notes = (note for note in self.work.notes if note[:2] == (Why.NOT_PROMOTED, instance.id))
        [(_, _, _, (text,))] = notes
        return text

    def wrap_in_group(self, instance: Resource) -> tuple[ResourceGroup, Resource]:
        """Put *instance* into a group with a second member, and return both."""
        group = ResourceGroup("group:0", None, self.clone)
        group.allowed = dict(instance.allowed)
        group.active = instance.active
        group.children.append(instance)
        member = add_primitive(self.work, "ip", active=instance.assigned.name, parent=group)
        member.assigned = instance.assigned
        self.clone.children[self.clone.children.index(instance)] = instance.parent = group
        return group, member


# --- the agents' scores


def test_score_is_looked_up_by_instance_and_for_an_anonymous_clone_also_by_resource():
    db = Database(5)
    assert db.score(db.a, "a") == 5
    db.a.globally_unique = True
    assert db.score(db.a, "a") is None
    db.a.assigned.attrs |= {"master-db:0": "6", "master-db:7": "7"}
    assert db.score(db.a, "a") == 6
    db.a.history_name = "db:7"
    assert db.score(db.a, "a") == 7


@pytest.mark.parametrize(("allowed", "score"), [(-1, None), (0, 5), (1, 5)])
def test_score_does_not_count_on_a_node_from_which_the_instance_is_banned(allowed, score):
    db = Database(5)
    db.a.allowed[db.a.assigned] = allowed
    assert db.score(db.a, "a") == score


def test_score_on_another_node_counts_only_if_it_cannot_belong_to_another_instance():
    for is_unique, is_probed, is_taken in product((False, True), repeat=3):
        db = Database()
        node = db.b.assigned
        node.attrs["master-db:0"] = "5"
        db.a.globally_unique = is_unique
        db.clone.known = {node: None} if is_probed else {}
        db.clone.active = [node] if is_taken else []
        is_free = not is_unique and is_probed and not is_taken
        assert db.score(db.a, "b") == (5 if is_free else None)


def test_inactive_instance_uses_the_scores_of_the_nodes_that_probed_it_or_all_before_any_probe():
    db = Database(5, 6)
    db.a.active = []
    assert (db.score(db.a, "a"), db.score(db.a, "b")) == (5, 6)
    db.a.known = {db.b.assigned: None}
    assert (db.score(db.a, "a"), db.score(db.a, "b")) == (None, 6)


def test_score_of_a_group_is_the_sum_of_the_scores_that_its_members_have():
    db = Database(5)
    group, _ = db.wrap_in_group(db.a)
    assert (db.score(group, "a"), db.score(group, "b")) == (5, None)
    db.a.assigned.attrs["master-ip"] = "30"
    assert db.score(group, "a") == 35


def test_score_in_a_container_is_read_from_its_host_only_if_that_is_configured():
    db = Database(5, 6, 7)
    a, b, c = db.work.nodes
    db.a.container_attribute_target = b"host".decode()  # like text that was read from the CIB
    assert db.score(db.a, "a") == 5
    a.connection = add_primitive(db.work, "connection")
    assert db.score(db.a, "a") == 5
    container = a.connection.launcher = add_primitive(db.work, "container", active=b.name)
    assert db.score(db.a, "a") is None
    container.assigned = c
    assert db.score(db.a, "a") == 7
    db.a.is_assigned = False
    assert db.score(db.a, "a") == 6
    for target in ("", "self"):
        db.a.container_attribute_target = target
        assert db.score(db.a, "a") == 5


@pytest.mark.parametrize("score", [-5, 0, 1, 5])
def test_positive_score_attracts_the_instance_once_and_raises_its_priority(score: int):
    db = Database(None, score)
    db.b.allowed[db.b.assigned] = 100
    for _ in range(2):
        add_promotion_scores(db.work, db.clone)
    assert scores_of(db.b) == {"a": 0, "b": 100 + max(score, 0), "c": 0}
    assert db.b.priority == max(score, 0)


def test_score_on_an_unavailable_node_attracts_nothing():
    db = Database(9, 5, 3)
    db.a.active = []
    db.a.assigned.standby = True
    add_promotion_scores(db.work, db.clone)
    assert (scores_of(db.a), db.a.priority) == ({"a": 0, "b": 5, "c": 3}, 5)


# --- which instances are promoted


@pytest.mark.parametrize(
    ("promoted_max", "nodes"), [(0, ""), (1, "b"), (2, "b c"), (3, "a b c"), (4, "a b c")]
)
def test_instances_with_the_highest_scores_are_promoted_up_to_the_limit(promoted_max, nodes):
    db = Database(1, 30, 20, promoted_max=promoted_max)
    assert db.promote() == nodes
    assert {rsc.next_role for rsc in db.instances} <= {Role.PROMOTED, Role.UNPROMOTED}
    assert {rsc.role for rsc in db.instances} == {Role.UNPROMOTED}


def test_score_of_zero_allows_a_promotion_and_a_negative_or_missing_one_does_not():
    db = Database(None, -2, 0, promoted_max=3)
    assert db.promote() == "c"
    assert [rsc.promotion_priority for rsc in db.instances] == [-1, -2, 0]
    assert "has not set" in db.refusal(db.a) and "is negative" in db.refusal(db.b)


@pytest.mark.parametrize(("node_max", "nodes"), [(0, ""), (1, "a"), (2, "a a"), (3, "a a a")])
def test_promoted_instances_on_one_node_are_limited(node_max: int, nodes: str):
    db = Database(5, promoted_max=3)
    db.clone.promoted_node_max = node_max
    for instance in db.instances:
        instance.assigned = db.a.assigned
        instance.active = db.a.active
    assert db.promote() == nodes


@pytest.mark.parametrize("primary", [0, 1, 2])
def test_primary_keeps_its_role_against_equal_scores_only(primary: int):
    for rival_score, is_kept in ((5, True), (6, False)):
        scores = [rival_score] * 3
        scores[primary] = 5
        db = Database(*scores)
        db.instances[primary].role = Role.PROMOTED
        assert (db.promote() == "abc"[primary]) == is_kept


def test_primary_that_restarts_elsewhere_loses_to_a_running_replica():
    db = Database(5, 5)
    db.a.role = Role.PROMOTED
    db.a.active = [db.c.assigned]
    db.a.known = {db.a.assigned: None}
    assert db.promote() == "b"


@pytest.mark.parametrize(
    ("role", "nodes", "next_role"),
    [
        (Role.STOPPED, "b", Role.STOPPED),
        (Role.UNPROMOTED, "b", Role.UNPROMOTED),
        (Role.STARTED, "b", Role.UNPROMOTED),
        (Role.PROMOTED, "a", Role.PROMOTED),
    ],
)
def test_role_that_is_already_planned_overrides_the_scores(role, nodes, next_role):
    db = Database(1 if role in (Role.STARTED, Role.PROMOTED) else 90, 50)
    db.a.next_role = role
    assert (db.promote(), db.a.next_role) == (nodes, next_role)


def test_instance_without_a_node_is_stopped():
    db = Database(90, 50)
    db.a.assigned = None
    assert (db.promote(), db.a.next_role) == ("b", Role.STOPPED)
    assert db.a.promotion_priority == NEVER and "not assigned" in db.refusal(db.a)


@pytest.mark.parametrize("is_on_clone", [False, True])
@pytest.mark.parametrize(("score", "nodes"), [(-11, ""), (-10, "a"), (5, "a")])
def test_location_for_the_promoted_role_is_added_to_the_score(is_on_clone, score, nodes):
    db = Database(10)
    db.locate(db.clone if is_on_clone else db.a, "a", score)
    assert db.promote() == nodes and db.a.promotion_priority == 10 + score


def test_only_a_negative_location_on_the_node_is_a_ban_and_is_named_with_its_rule():
    db = Database(0, 0)
    bans = [db.locate(db.clone, "a", score, "when") for score in (-1, 0, 1, NEVER)]
    db.locate(db.b, "b", -1)
    assert promotion_bans(db.clone, db.a, db.a.assigned) == [bans[0], bans[3]]
    assert promotion_bans(db.clone, db.c, db.c.assigned) == []
    assert db.promote() == ""
    assert db.refusal(db.a).startswith("rule when of location constraint where")
    assert db.refusal(db.b).startswith("location constraint where")


def test_planned_promotion_is_not_undone_by_a_location():
    db = Database(1, 50)
    db.a.next_role = Role.PROMOTED
    db.locate(db.clone, "a", NEVER)
    assert db.promote() == "a"


def test_promoted_role_follows_the_resource_that_it_is_colocated_with():
    db = Database(50, 1)
    storage = add_primitive(db.work, "storage")
    storage.assigned = db.b.assigned
    storage.is_assigned = True
    colocate(db.clone, storage, dependent_role=Role.PROMOTED)
    assert db.promote() == "b"


def test_preference_of_a_dependent_counts_once_if_it_follows_the_primary_and_has_influence():
    for role, has_influence in product((Role.UNPROMOTED, Role.PROMOTED), (False, True)):
        db = Database(50, 1)
        address = add_primitive(db.work, "ip", "b=100")
        colocate(address, db.clone, primary_role=role, influence=has_influence)
        counts = role == Role.PROMOTED and has_influence
        assert db.promote() == ("b" if counts else "a")
        db.promote()
        assert scores_of(db.clone) == {"a": 50, "b": 101 if counts else 1, "c": 0}
        assert not db.clone.is_consulted


def test_nothing_is_promoted_without_the_ticket_that_the_promoted_role_needs():
    roles = (Role.UNPROMOTED, Role.PROMOTED)
    for role, is_granted, is_standby in product(roles, (False, True), (False, True)):
        db = Database(5)
        ticket = Ticket("site")
        ticket.granted = is_granted
        ticket.standby = is_standby
        db.clone.tickets.append(TicketEffect("needs-site", db.clone, ticket, "demote", role))
        is_allowed = role != Role.PROMOTED or (is_granted and not is_standby)
        assert db.promote() == "a" * is_allowed


def test_frozen_partition_keeps_its_primary_but_promotes_no_other():
    for is_quorate, policy, is_primary in product((False, True), QuorumPolicy, (False, True)):
        db = Database(5)
        db.work.quorate = is_quorate
        db.work.options = replace(db.work.options, no_quorum_policy=policy)
        db.a.role = Role.PROMOTED if is_primary else Role.UNPROMOTED
        assert db.promote() == "a" * (is_quorate or is_primary or policy != QuorumPolicy.FREEZE)


@pytest.mark.parametrize("fault", ["standby", "no host", "not allowed", "priority", "unmanaged"])
def test_best_instance_is_passed_over_if_it_cannot_be_promoted(fault: str):
    db = Database(90, 50)
    node = db.a.assigned
    node.standby = fault == "standby"
    db.a.priority = -1 if fault == "priority" else 0
    db.b.priority = 1
    db.a.managed = fault != "unmanaged"
    if fault == "no host":
        node.connection = add_primitive(db.work, "connection")
        node.connection.launcher = add_primitive(db.work, "container")
    if fault == "not allowed":
        del db.clone.allowed[node]
    assert db.promote() == "b"


def test_unmanaged_primary_stays_promoted_and_counts_against_the_limit():
    db = Database(None, 50)
    db.a.managed = False
    db.a.role = Role.PROMOTED
    db.a.next_role = Role.PROMOTED
    db.clone.allowed[db.a.assigned] = NEVER
    assert db.promote() == "a"


def test_unmanaged_clone_keeps_all_its_primaries_and_gets_no_new_one():
    db = Database(5, 5, 90)
    for rsc in db.clone.walk():
        rsc.managed = False
    db.a.role = db.b.role = Role.PROMOTED
    assert db.promote() == "a b"


def test_group_is_promoted_only_if_every_member_can_be_on_one_node():
    for fault in ("", "unmanaged", "split"):
        db = Database(90, 50)
        _, member = db.wrap_in_group(db.a)
        member.managed = fault != "unmanaged"
        member.assigned = db.c.assigned if fault == "split" else member.assigned
        assert db.promote() == ("b" if fault else "a")
        assert member.next_role == db.a.next_role


@pytest.mark.parametrize(
    ("role", "next_role", "nodes"),
    [
        (Role.PROMOTED, Role.UNKNOWN, "b"),
        (Role.PROMOTED, Role.PROMOTED, "b"),
        (Role.PROMOTED, Role.UNPROMOTED, "a"),
        (Role.UNPROMOTED, Role.UNKNOWN, "a"),
    ],
)
def test_primary_that_a_pinned_guest_needs_stays_unless_it_must_be_demoted(role, next_role, nodes):
    db = Database(INFINITY, -1)
    db.work.has_kept_resources = True
    db.b.kept_on = db.b.assigned
    db.b.role = role
    db.b.next_role = next_role
    assert db.promote() == nodes


def test_pinned_guests_do_not_raise_the_limit_of_promoted_instances():
    db = Database(5, 6, 7)
    db.work.has_kept_resources = True
    for instance in db.instances:
        instance.kept_on = instance.assigned
        instance.role = Role.PROMOTED
    assert db.promote() == "c"


@pytest.mark.parametrize("is_shown", [False, True])
def test_promotion_scores_are_listed_only_on_request(is_shown: bool):
    db = Database(5)
    db.work.show_scores = is_shown
    db.c.assigned = None
    db.promote()
    lines = ["on a: 5", "on b: -1", "(inactive): -INFINITY"] * is_shown
    assert [line.partition(" score ")[2] for line in db.work.score_lines] == lines


@pytest.mark.parametrize(
    ("scores", "nodes"),
    [
        (f"a={NEVER}", "b"),
        (f"a={NEVER} b={NEVER}", "c"),
        (f"a={NEVER} b={NEVER} c={NEVER}", "a"),
    ],
)
def test_dependent_that_cannot_run_on_a_node_makes_it_the_last_choice(scores: str, nodes: str):
    db = Database(90, 50, 10)
    colocate(add_primitive(db.work, "ip", scores), db.clone, primary_role=Role.PROMOTED)
    assert db.promote() == nodes


def test_dependent_that_cannot_run_on_the_only_candidate_does_not_prevent_its_promotion():
    db = Database(90)
    colocate(add_primitive(db.work, "ip", f"a={NEVER}"), db.clone, primary_role=Role.PROMOTED)
    assert db.promote() == "a"


def test_dependent_can_make_an_instance_with_a_score_of_zero_the_best():
    db = Database(50, 0)
    colocate(add_primitive(db.work, "ip", "b=100"), db.clone, primary_role=Role.PROMOTED)
    assert db.promote() == "b"


def test_scores_of_the_clone_do_not_come_back_to_it_through_a_colocation_loop():
    db = Database(50, 1)
    address = add_primitive(db.work, "ip")
    colocate(address, db.clone, primary_role=Role.PROMOTED)
    colocate(db.clone, address)
    db.promote()
    assert scores_of(db.clone) == {"a": 50, "b": 1, "c": 0}


def test_unmanaged_instance_that_is_not_planned_as_primary_does_not_take_the_place_of_one():
    for role in (Role.UNKNOWN, Role.UNPROMOTED):
        db = Database(1, 50)
        db.a.managed = False
        db.a.role = Role.PROMOTED
        db.a.next_role = role
        assert db.promote() == "b"


def test_instance_that_is_not_allowed_on_its_node_does_not_add_to_the_scores_of_the_clone():
    db = Database(90, 0, -5)
    del db.clone.allowed[db.a.assigned]
    db.promote()
    assert scores_of(db.clone) == {"b": 0, "c": 0}


def test_primary_that_no_pinned_guest_needs_is_demoted_for_a_negative_score():
    db = Database(-1)
    db.work.has_kept_resources = True
    db.a.role = Role.PROMOTED
    assert db.promote() == ""


def test_planned_promotion_of_a_managed_instance_needs_the_ticket_too():
    db = Database(5)
    db.a.next_role = Role.PROMOTED
    db.clone.tickets.append(TicketEffect("t", db.clone, Ticket("site"), "demote", Role.PROMOTED))
    db.promote()
    assert db.a.promotion_priority == NEVER and db.refusal(db.a)
