"""`pcsx rule`: test whether a rule is true, on which nodes, and when this changes."""

from datetime import datetime

from pcsx.change.intent import Intent
from pcsx.cib.edit import read, rules
from pcsx.cib.evaluate import RuleContext, depends_on_node, moment_of, passes
from pcsx.cib.objects.document import Document
from pcsx.cib.objects.rules import Rule
from pcsx.cib.properties.attributes import permanent_attributes, transient_attributes
from pcsx.cib.properties.next_rule_change import next_change
from pcsx.errors import Failed, unknown
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup

command = CommandGroup(
    "rule",
    """Evaluate rules now or at another time, and find out when their results will change.

    Specify a rule by its id, or as an expression with the same syntax as in a constraint.

    \b
    Example:
        pcsx rule check "date-spec hours=9-16 weekdays=1-5"
    """,
    intent=Intent.READS,
)


def _evaluation_time(run: Run) -> datetime:
    real = datetime.now().astimezone()
    text = run.option("at")
    if not text:
        return real
    moment = moment_of(text, real.tzinfo, real)
    if moment is None:
        raise Failed(
            f"--at={text} is not a valid ISO 8601 time", "For example: 2026-06-01T12:00:00"
        )
    return moment


def _find_or_parse_rule(run: Run, words: list[str]) -> Rule:
    """Return the rule with the id in *words*, or parse *words* as a rule."""
    document = Document(run.cib())
    if len(words) == 1:
        stored = document.find(Rule, words[0])
        if stored is not None:
            return stored
        if " " not in words[0]:
            known = [rule.get("id", "") for rule in run.cib().tree.iter("rule")]
            hint = "To list the rules, run: pcsx constraint --full"
            raise Failed(*unknown("rule", words[0], known, hint))
    part = rules.parse(words, agents=True, operations=True, text=True)
    return rules.as_rule(part)


def _node_attributes(run: Run, node: str) -> dict[str, str]:
    cib = run.cib()
    built_in = {"#uname": node, "#kind": "cluster"}
    permanent = permanent_attributes(cib, node, "instance_attributes")
    return built_in | permanent | transient_attributes(cib, node)


def _contexts_by_node(run: Run, words: list[str]) -> list[tuple[str, Rule, RuleContext]]:
    """Return the rule and its context for each node to test, or once with "" for the node."""
    if not words:
        raise args.misused(run.usage)
    rule = _find_or_parse_rule(run, words)
    now = _evaluation_time(run)
    document = Document(run.cib())

    names = [run.option("node")] if run.option("node") else []
    if not names and depends_on_node(rule, document):
        names = read.node_names(run.cib())
        if not names:
            raise Failed("the rule tests node attributes, but the configuration has no nodes")
    if not names:
        return [("", rule, RuleContext(now))]
    return [(name, rule, RuleContext(now, _node_attributes(run, name))) for name in names]


@command.verb(
    "check",
    usage="ID | RULE",
    options={
        "at": "Evaluate the rule at TIME.",
        "node": ("Evaluate the rule for the specified node."),
    },
)
def check(run: Run, words: list[str]) -> None:
    """Evaluate a rule now, or at the time specified with --at.

    A rule that uses node attributes is evaluated for every node, or only for the one specified with
    --node. The exit status is 2 if the rule is false on all nodes.

    \b
    Example:
        pcsx rule check office-hours --at 2026-12-24T08:00
    Example:
        pcsx rule check "pingd gt 100 and date gt 2026-06-01"
    """
    results: list[dict[str, object]] = []
    document = Document(run.cib())
    for node, rule, context in _contexts_by_node(run, words):
        is_true = passes(rule, context, document)
        results.append({"node": node, "holds": is_true})
        lead = f"{node}: " if node else ""
        run.print(f"{lead}{'true' if is_true else 'false'}")
    run.give(results)
    if not any(result["holds"] for result in results):
        run.set_exit_status(2)


@command.verb(
    "next",
    usage="ID | RULE",
    options={
        "at": "Evaluate the rule at TIME.",
        "node": ("Evaluate the rule for the specified node."),
    },
)
def next_(run: Run, words: list[str]) -> None:
    """Show when the result of a rule will next change.

    \b
    Example:
        pcsx rule next office-hours
    """
    results: list[dict[str, object]] = []
    document = Document(run.cib())
    for node, rule, context in _contexts_by_node(run, words):
        is_true = passes(rule, context, document)
        changes_at = next_change(rule, context, document)
        results.append(
            {
                "node": node,
                "holds": is_true,
                "turns": changes_at.isoformat() if changes_at is not None else None,
            }
        )

        lead = f"{node}: " if node else ""
        state = "true" if is_true else "false"
        until = "and will never change"
        if changes_at is not None:
            until = f"until {changes_at:%Y-%m-%d %H:%M:%S %z}"
        run.print(f"{lead}{state} {until}")
    run.give(results)
