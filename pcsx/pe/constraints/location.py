"""Location constraints and node health, converted to scores for each node.

`pcsx.pe.assign.initial_scores` adds them to the resources' score tables later.
"""

from typing import Final

from pcsx.cib.evaluate import RuleContext, passes, substituted
from pcsx.cib.objects.constraints import LocationConstraint
from pcsx.cib.objects.rules import Expression, Rule
from pcsx.cib.resources.health_checks import PREFIX, RESULT_PREFIX
from pcsx.pe.constraints.names import resolve_names, set_members
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Location, Node, Resource, ResourceDiscovery, Role, ScoreTable, WorkingSet
from pcsx.pe.read.meta import role_of
from pcsx.pe.read.parameters import params_of
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER
from pcsx.text.patterns import BadPattern, compiled
from pcsx.values import add_scores, score_of, score_text

_DISCOVERY: Final = {
    "always": ResourceDiscovery.ALWAYS,
    "never": ResourceDiscovery.NEVER,
    "exclusive": ResourceDiscovery.EXCLUSIVE,
}


def read(work: WorkingSet, constraint: LocationConstraint) -> None:
    """Create the locations that *constraint* defines."""
    if check_attribute(constraint):
        return  # `assign/network_checks.py` applies it after all other scores
    if constraint.rsc_pattern is not None:
        for rsc, matches in _matching_resources(work, constraint.rsc_pattern):
            _add_location(work, constraint, rsc, matches=matches)
    for rsc in resolve_names(work, (constraint.rsc,)):
        _add_location(work, constraint, rsc)
    for resource_set, rsc in set_members(work, constraint.id, constraint.sets):
        _add_location(work, constraint, rsc, role=resource_set.role, score=resource_set.score)


def check_attribute(constraint: LocationConstraint) -> str:
    """If *constraint* belongs to a network check, return the check's node attribute; else ""."""
    if not (constraint.id or "").startswith(PREFIX) or not constraint.rules:
        return ""
    conditions = constraint.rules[0].conditions
    names = (
        condition.attribute_ or "" for condition in conditions if isinstance(condition, Expression)
    )
    return next((name for name in names if name.startswith(RESULT_PREFIX)), "")


def _matching_resources(work: WorkingSet, pattern: str) -> list[tuple[Resource, tuple[str, ...]]]:
    """Return the top-level resources whose ids match *pattern*, and the text of its groups."""
    inverted = pattern.startswith("!")
    try:
        regex = compiled(pattern.removeprefix("!"))
        matches = [(rsc, regex.search(rsc.id)) for rsc in work.resources]
    except BadPattern as error:
        work.notices.append(
            f"A location constraint is ignored, because its pattern {pattern} is invalid: {error}."
        )
        return []
    if inverted:
        return [(rsc, ()) for rsc, match in matches if match is None]
    return [(rsc, match) for rsc, match in matches if match is not None]


def _add_location(
    work: WorkingSet,
    constraint: LocationConstraint,
    rsc: Resource,
    *,
    role: str | None = None,
    score: str | None = None,
    matches: tuple[str, ...] = (),
) -> None:
    """Create the location of one resource. A set's *role* and *score* override the constraint's."""
    scores: ScoreTable = {}
    role_text = role or constraint.role
    score_value = score or constraint.score
    why = Why.LOCATION
    rule_id = ""

    if constraint.node is not None and score_value is not None:
        node = work.node_of(constraint.node)
        if node is not None:
            scores[node] = score_of(score_value)
    elif constraint.rules:
        rule = _resolve_rule(work, constraint.rules[0])
        # As in Pacemaker, the rule's role replaces the constraint's. But a ban or move with a
        # lifetime may have its role on the constraint only, and must mean the same as one without.
        is_move = (constraint.id or "").startswith(("cli-ban-", "cli-prefer-"))
        role_text = rule.role or (role_text if is_move else None)
        why = Why.LOCATION_RULE
        rule_id = rule.id or ""
        scores = _scores_by_rule(work, rule, rsc, matches)
    if not scores:
        return

    parsed_role = role_of(role_text)
    if role_text and parsed_role is None:
        work.notices.append(
            f"Location constraint {constraint.id} is ignored, because the role {role_text} is "
            "invalid."
        )
        return

    discovery = _DISCOVERY.get(constraint.resource_discovery or "always", ResourceDiscovery.ALWAYS)
    constraint_id = constraint.id or ""
    location = Location(
        constraint_id,
        rsc,
        role=parsed_role or Role.UNKNOWN,
        scores=scores,
        discovery=discovery,
        rule=rule_id,
    )
    work.locations.append(location)
    rsc.locations.append(location)
    if discovery == ResourceDiscovery.EXCLUSIVE:
        rsc.exclusive_discovery = True

    for node, node_score in scores.items():
        if node_score:
            note(work, why, rsc, node, constraint_id, score_text(node_score))


def _resolve_rule(work: WorkingSet, rule: Rule) -> Rule:
    if rule.id_ref is None:
        return rule
    return work.cib.find(Rule, rule.id_ref) or rule


def _scores_by_rule(
    work: WorkingSet, rule: Rule, rsc: Resource, matches: tuple[str, ...]
) -> ScoreTable:
    """Return the scores of *rule* for the nodes where it is true."""
    scores: ScoreTable = {}
    uses_params = _uses_params(rule)
    for node in work.nodes:
        context = RuleContext(
            now=work.wall,
            attributes=node.attrs,
            agent=rsc.agent,
            matches=matches,
            params=params_of(work, rsc, node) if uses_params else None,
            meta=rsc.meta,
            turns=work.rule_changes_s,
        )
        if not passes(rule, context, work.cib):
            continue

        if rule.score_attribute is None:
            scores[node] = score_of(rule.score)
        else:
            score = _attribute_score(rsc, node, substituted(rule.score_attribute, matches))
            if score is not None:
                scores[node] = score
    return scores


def _uses_params(rule: Rule) -> bool:
    """Return whether *rule* compares node attributes with the resource's parameters."""
    for condition in rule.conditions:
        if isinstance(condition, Rule) and _uses_params(condition):
            return True
        if isinstance(condition, Expression):
            source = (condition.value_source or "").lower()
            if source == "param":
                return True
    return False


def _attribute_score(rsc: Resource, node: Node, attribute: str) -> int | None:
    """Return the score in a node's *attribute*.

    With `container-attribute-target=host`, it is the attribute of the container's host.
    """
    connection = node.connection
    if rsc.container_attribute_target == "host" and connection is not None and connection.launcher:
        active = connection.launcher.active
        node = active[0] if active else node
    return score_or_none(node.attrs.get(attribute))


def score_or_none(text: str | None) -> int | None:
    """Return the score *text*, or None if it is not a score."""
    score = score_of(text, _NO_SCORE)
    return None if score == _NO_SCORE else score


_NO_SCORE: Final = 10 * NEVER


# --- Health ---------------------------------------------------------------------------------------


def read_health(work: WorkingSet) -> None:
    """Create locations for the health of the nodes, by the configured health strategy."""
    options = work.options
    strategy = options.health_strategy
    if strategy == "none":
        return
    base = options.health_base if strategy == "progressive" else 0
    colours = health_values(work)
    for node in work.nodes:
        health = _health_of(node, base, colours)
        if not health:
            continue
        for rsc in work.resources:
            if health < 0 and rsc.allow_unhealthy_nodes:
                continue
            location = Location(
                f"#health-{node.name}", rsc, Role.UNKNOWN, {node: health}, ResourceDiscovery.ALWAYS
            )
            work.locations.append(location)
            rsc.locations.append(location)
            note(work, Why.UNHEALTHY, rsc, node, score_text(health))


def health_values(work: WorkingSet) -> dict[str, int]:
    """Return the score of each health colour under the cluster's health strategy."""
    match work.options.health_strategy:
        case "migrate-on-red":
            return {"red": NEVER, "yellow": 0, "green": 0}
        case "only-green":
            return {"red": NEVER, "yellow": NEVER, "green": 0}
    options = work.options
    return {
        "red": options.health_red,
        "yellow": options.health_yellow,
        "green": options.health_green,
    }


def _health_of(node: Node, base: int, colours: dict[str, int]) -> int:
    health = base
    for name, text in node.attrs.items():
        if name.startswith("#health"):
            value = colours.get(text.strip().lower())
            if value is None:
                value = score_or_none(text)
            if value is not None:
                health = add_scores(health, value)
    return health
