"""`pcsx transition`: list, show, draw and replay the scheduler's recent decisions."""

lazy import difflib

from pcsx.change.intent import Intent
from pcsx.errors import Failed
from pcsx.pe.output.emit import dot_name, graph_xml
from pcsx.pe.output.summary import summary_lines
from pcsx.pe.read.working_set import working_set
from pcsx.pe.reasons import Reason
from pcsx.pe.schedule import decide
from pcsx.pe.transition import ActionKind, Transition
from pcsx.replies import TransitionSummary
from pcsx.shell.agents.secrets import shown_transition
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.output.actions import action_json
from pcsx.shell.output.transition_graph import RENDERERS
from pcsx.shell.preview.past_decision import StoredTransition, past_decision
from pcsx.text.typed_json import decode
lazy from pcsx.protocol import Transitions

command = CommandGroup(
    "transition",
    """Show, draw and replay transitions (the scheduler's decisions).

    Each node stores its recent transitions on disk, with their input and result. On any node, you
    can see that node's transitions and those of the leader (DC).

    \b
    Example: list the recent transitions
        pcsx transition list
    Example: what did transition 12 do, and why?
        pcsx transition show 12
    """,
    intent=Intent.READS,
)


@command.verb("list", usage="", options={"limit": "Show at most N entries."})
def list_(run: Run, words: list[str]) -> None:
    """List the transitions stored on this node and on the DC, newest first.

    \b
    Example:
        pcsx transition list --limit 5
    """
    run.live_only("transitions are available only from a running daemon")
    rows = decode(list[TransitionSummary], run.source.call(Transitions())["transitions"])
    limit = run.option("limit")
    if limit and not limit.isdecimal():
        raise Failed(f"--limit={limit} is not a number")
    rows = rows[: int(limit)] if limit else rows
    run.give({"transitions": rows})
    if not rows:
        run.print("No transitions are stored on this node or on the DC.")
    for row in rows:
        run.print(_format_row(row))


def _format_row(row: TransitionSummary) -> str:
    effects = [f"fences {', '.join(row['fenced'])}"] if row["fenced"] else []
    if row["moved"]:
        names = row["moved"]
        more = f" and {len(names) - 4} more" if len(names) > 4 else ""
        effects.append(f"changes {', '.join(names[:4])}{more}")
    count = f"{row['actions']} action{'' if row['actions'] == 1 else 's'}"
    return f"{row['number']:>5}  {row['wall']}  {row['node']}  {count}, {row['outcome']}" + (
        f": {'; '.join(effects)}" if effects else ""
    )


@command.verb(
    "show", usage="NUMBER", options={"full": "Also explain the resources that did not change."}
)
def show(run: Run, words: list[str]) -> None:
    """Show a transition's actions in order, with the reason for each.

    --full also explains the resources that the transition did not change.

    \b
    Example:
        pcsx transition show 12
    """
    past = _load_transition(run, words)
    transition = past.transition
    if transition is None:
        run.give({"number": past.number, "outcome": past.outcome})
        run.print(f"The scheduler failed in transition {past.number}: {past.outcome}")
        return

    work = working_set(past.cib, past.wall)
    decide(work)
    lines = list(dict.fromkeys(line.strip() for line in summary_lines(work) if line.strip()))
    real_actions = [action for action in transition.actions if action.kind is not ActionKind.PSEUDO]
    reasons = _reasons(transition, everything=run.flag("full"))

    run.print(f"Transition {past.number}, {past.wall:%Y-%m-%d %H:%M:%S}: {past.outcome}")
    for title, texts in (
        ("Summary", lines),
        ("Actions", [f"{action.id:>4}  {dot_name(action)}" for action in real_actions]),
        ("Reasons", [reason.sentence for reason in reasons]),
    ):
        run.print(f"{title}:")
        for text in texts or ["nothing"]:
            run.print(f"  {text}")

    run.give(
        {
            "number": past.number,
            "wall": past.wall.isoformat(),
            "outcome": past.outcome,
            "summary": lines,
            "actions": [action_json(action) for action in transition.actions],
            "reasons": [reason.to_json() for reason in reasons],
        }
    )


def _reasons(transition: Transition, *, everything: bool) -> list[Reason]:
    """Return the reasons for resources and nodes that change, or all reasons."""
    touched = {a.resource for a in transition.actions} | {a.instance for a in transition.actions}
    fenced = {a.node for a in transition.actions if a.task == "stonith"}
    return [
        reason
        for reason in transition.reasons
        if everything
        or reason.resource in touched
        or (not reason.resource and reason.node in fenced)
    ]


@command.verb(
    "graph", usage="NUMBER [FILE]", options={"format": "The output format: svg, dot or xml."}
)
def graph(run: Run, words: list[str]) -> None:
    """Draw the actions of a transition and their dependencies.

    The format is SVG, dot or XML, depending on --format or the extension of FILE. Without FILE, the
    graph is written to standard output.

    \b
    Example:
        pcsx transition graph 12 last.svg
    """
    past = _load_transition(run, words[:1], more=words[1:])
    if past.transition is None:
        raise Failed(
            f"the scheduler failed in transition {past.number}, so there is nothing to draw"
        )

    extension = words[1].rpartition(".")[2] if len(words) > 1 else ""
    kind = run.option("format") or (extension if extension in RENDERERS else "svg")
    if kind not in RENDERERS:
        raise Failed(f"unknown image format '{kind}'", f"Use one of: {', '.join(RENDERERS)}")

    text = RENDERERS[kind](shown_transition(run, past.transition, past.cib))
    if len(words) == 1:
        run.print(text.rstrip("\n"))
        return
    run.write_file(words[1], text, mode=0o666)
    run.give({"file": words[1], "format": kind})


@command.verb("replay", usage="NUMBER")
def replay(run: Run, words: list[str]) -> None:
    """Replay a transition from its stored input, and compare the results byte for byte.

    The exit status is 1 if they differ, which can happen after you upgrade pcsx.

    \b
    Example:
        pcsx transition replay 12
    """
    past = _load_transition(run, words)
    replayed = decide(working_set(past.cib, past.wall))
    if past.transition is None:
        run.give({"number": past.number, "same": None, "outcome": past.outcome})
        run.print(
            f"The scheduler failed in the original run ({past.outcome}). The replay produced "
            f"{len(replayed.actions)} actions."
        )
        return

    same = replayed == past.transition
    run.give({"number": past.number, "same": same, "actions": len(replayed.actions)})
    if same:
        run.print(
            f"Transition {past.number}: the result is identical ({len(replayed.actions)} actions)."
        )
        return

    before = graph_xml(past.transition).splitlines()
    after = graph_xml(replayed).splitlines()

    run.print(f"Transition {past.number}: the results differ:")
    diff = difflib.unified_diff(before, after, fromfile="then", tofile="now", n=1, lineterm="")
    for line in list(diff)[:40]:
        run.print(line)
    run.set_exit_status(1)


def _load_transition(run: Run, words: list[str], more: list[str] | None = None) -> StoredTransition:
    if len(words) != 1 or len(more or ()) > 1 or not words[0].isdecimal() or not int(words[0]):
        raise args.misused(run.usage)

    past = past_decision(run, int(words[0]))
    if past.why_unreadable:
        raise Failed(
            f"the result of transition {past.number} cannot be read, because {past.why_unreadable}",
            "Run the command again when all nodes run the same release.",
        )
    return past
