"""`pcsx simulate`: show what the cluster would do, with the options of `crm_simulate`.

Without an input option it reads the configuration and state of the running cluster, or the file of
`-f`.
"""

import gc
import os
import re
import sys
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any, Final

import click

from pcsx.change.intent import Intent
from pcsx.cib.document import MAX_BYTES, Cib
from pcsx.cib.evaluate import integer_of, moment_of
from pcsx.cib.pacemaker.of_pacemaker import (
    describe_fencing_doubt,
    for_predictions,
    pacemaker_version,
)
from pcsx.errors import Usage
from pcsx.pe.output.emit import graph_xml
from pcsx.pe.output.transcript import ReplayPlan, ReplayResult, play
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.shell.base.compression import is_directory_or_packed
from pcsx.shell.base.files import read_bytes
from pcsx.shell.core.run import Run
from pcsx.shell.invocation.result import finish
from pcsx.shell.output.actions import action_json
from pcsx.shell.sources.cib_file import parse_cib_file
lazy from pcsx.pe.output.dot_graph import render_graph
lazy from pcsx.shell.agents.secrets import shown_transition
lazy from pcsx.shell.output.transition_graph import RENDERERS

INTENT = Intent.READS

_NO_SCHEMA = (
    'Schema validation of configuration is disabled (support for validate-with set to "none" is '
    "deprecated and will be removed in a future release)"
)


TICKET_HELP = "Set a ticket to granted, revoked, standby or active."


@click.command("simulate", context_settings={"help_option_names": ["-h", "--help"]})
@click.option("-x", "--xml-file", metavar="FILE", help="Read the CIB from FILE (use - for stdin).")
@click.option("-p", "--xml-pipe", is_flag=True, help="Read the CIB from stdin.")
@click.option("-L", "--live-check", is_flag=True, help="Read the CIB of the running cluster.")
@click.option(
    "-R", "--run", "run_", is_flag=True, help="Run the scheduler, and show the resulting actions."
)
@click.option(
    "-S",
    "--simulate",
    is_flag=True,
    help="Run the scheduler, and simulate the resulting actions.",
)
@click.option(
    "-X", "--in-place", is_flag=True, help="Like -S, but write the result back to the file."
)
@click.option("-s", "--show-scores", is_flag=True, help="Show the scores of resources on nodes.")
@click.option(
    "-U", "--show-utilization", is_flag=True, help="Show the remaining capacity of each node."
)
@click.option("-A", "--show-attrs", is_flag=True, help="Show node attributes.")
@click.option("-c", "--show-failcounts", is_flag=True, help="Show failures and fail counts.")
@click.option("-Q", "--quiet", is_flag=True, help="Show only scores and errors.")
@click.option("-G", "--save-graph", metavar="FILE", help="Write the actions to FILE, as XML.")
@click.option(
    "-D", "--save-dotfile", metavar="FILE", help="Write the action graph to FILE, in dot format."
)
@click.option(
    "--graph",
    metavar="FILE",
    help="Write the action graph to FILE. The extension (.svg, .dot or .xml) selects the format.",
)
@click.option(
    "-a",
    "--all-actions",
    is_flag=True,
    help="With -D, also include actions that do not need to run.",
)
@click.option(
    "-I", "--save-input", metavar="FILE", help="Save the CIB before the actions are simulated."
)
@click.option(
    "-O",
    "--save-output",
    metavar="FILE",
    help="Save the CIB after the actions have been simulated.",
)
@click.option(
    "-t", "--set-datetime", metavar="TIME", help="Simulate the cluster at TIME (ISO 8601)."
)
@click.option("-u", "--node-up", multiple=True, metavar="NODE", help="Bring a node online.")
@click.option("-d", "--node-down", multiple=True, metavar="NODE", help="Take a node offline.")
@click.option("-f", "--node-fail", multiple=True, metavar="NODE", help="Simulate a node failure.")
@click.option(
    "-i",
    "--op-inject",
    multiple=True,
    metavar="OP",
    help="Inject an operation result, specified as RSC_TASK_MS@NODE=RC.",
)
@click.option(
    "-F",
    "--op-fail",
    multiple=True,
    metavar="OP",
    help="Simulate the failure of an operation, specified as RSC_TASK_MS@NODE=RC.",
)
@click.option(
    "-q", "--quorum", metavar="BOOL", help="Set whether the simulated cluster has quorum."
)
@click.option(
    "-w", "--watchdog", metavar="BOOL", help="Set whether the simulated cluster has a watchdog."
)
@click.option("-g", "--ticket-grant", multiple=True, metavar="TICKET", help="Grant a ticket.")
@click.option("-r", "--ticket-revoke", multiple=True, metavar="TICKET", help="Revoke a ticket.")
@click.option(
    "-b", "--ticket-standby", multiple=True, metavar="TICKET", help="Put a ticket in standby."
)
@click.option(
    "-e",
    "--ticket-activate",
    multiple=True,
    metavar="TICKET",
    help="Take a ticket out of standby.",
)
@click.option("--ticket", multiple=True, metavar="T=STATE", help=TICKET_HELP)
@click.option("--attribute", multiple=True, metavar="NAME=VALUE@NODE", help="Set a node attribute.")
@click.option("--cleanup", multiple=True, metavar="RSC[@NODE]", help="Clear a resource's failures.")
@click.option("-j", "--pending", is_flag=True, hidden=True)
@click.option("--text-fancy", is_flag=True, hidden=True)
@click.option("-V", "--verbose", count=True, hidden=True)
@click.option("--output-as", hidden=True)
@click.option("--output-to", hidden=True)
@click.option("-P", "--profile", hidden=True)
@click.option("-N", "--repeat", hidden=True)
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object.")
def command(**options: Any) -> None:
    """Simulate failures and changes, and show what the cluster would do.

    \b
    Example: what happens if node b fails?
        pcsx simulate -S --node-fail b
    Example: draw the actions taken if web fails on b and the site loses a ticket
        pcsx simulate -R -i web:monitor@b=7 --ticket T=revoked --graph out.svg
    Example: show the scores for another cluster's CIB
        pcsx simulate -x cib.xml -s
    """
    _refuse_unsupported(options)
    context = click.get_current_context()
    if gc.isenabled():
        gc.disable()  # nearly all objects are needed until the command ends
        context.call_on_close(gc.enable)

    run = context.obj
    invocation = run if isinstance(run, Run) else Run([])
    if options["as_json"]:
        invocation.take({"json": True})
    if options["in_place"] and (
        invocation.is_read_only or is_directory_or_packed(options["xml_file"] or "")
    ):
        raise Usage("--in-place needs an uncompressed CIB file; use --save-output FILE instead")

    if options["in_place"]:
        _refuse_pasted_file(
            options["xml_file"] or (None if options["xml_pipe"] else invocation.file)
        )

    cib = _read_cib(invocation, options)
    # A saved CIB keeps its secrets, and what is only printed does not.
    is_saved = options["save_input"] or options["save_output"] or options["in_place"]
    # -x keeps its released results, because regression tests compare them.
    is_pacemaker = invocation.is_read_only or (invocation.option("f") and pacemaker_version(cib))
    if is_pacemaker and (doubt := describe_fencing_doubt(cib)):
        print(f"Warning: Pacemaker might act differently, because {doubt}", file=sys.stderr)
    if is_pacemaker and not is_saved:
        cib = for_predictions(cib)

    is_file = options["xml_pipe"] or options["xml_file"] is not None or invocation.file is not None
    plan = plan_of(cib, options, is_file=is_file)
    result = play(cib, plan)

    # The warnings come before the report, and the other errors after it.
    warning_count = len(plan.warnings)
    for line in result.errors[:warning_count]:
        print(line, file=sys.stderr, flush=True)
    if result.text and not invocation.as_json:
        sys.stdout.write("\n".join(result.text) + "\n")
        sys.stdout.flush()
    for line in result.errors[warning_count:]:
        print(line, file=sys.stderr)

    _save_outputs(invocation, options, result)
    if invocation.as_json:
        invocation.give(_as_json(result))
    if invocation is not run and invocation.as_json:
        finish(invocation, None)
    if not result.complete:
        raise click.exceptions.Exit(1)


def _refuse_unsupported(options: dict[str, Any]) -> None:
    """Reject the options of `crm_simulate` that pcsx lacks, and name the alternative."""
    if options["output_as"] not in (None, "text"):
        raise Usage(
            f"--output-as {options['output_as']} is not supported; use text (the default) or --json"
        )
    if options["output_to"] not in (None, "-"):
        raise Usage("--output-to is not supported; redirect the output with '> FILE' instead")
    if options["profile"] is not None or options["repeat"] is not None:
        raise Usage(
            "--profile and --repeat are not supported; use 'python -m tests.bench.scheduler' "
            "instead"
        )


def _refuse_pasted_file(name: str | None) -> None:
    """Raise `Usage` if overwriting the file *name* would lose the text around its CIB."""
    # A pipe can be read only once, and has nothing to lose.
    if name is None or not os.path.isfile(name):
        return
    if parse_cib_file(read_bytes(name, MAX_BYTES + 1), name).is_embedded:
        raise Usage("--in-place needs a file with only a CIB; use --save-output FILE instead")


def _read_cib(run: Run, options: dict[str, Any]) -> Cib:
    if options["live_check"]:
        return run.cib()
    name = "-" if options["xml_pipe"] else options["xml_file"]
    if name is None:
        return run.cib()
    return parse_cib_file(read_bytes(name, MAX_BYTES + 1), name).cib


def plan_of(cib: Cib, options: dict[str, Any], *, is_file: bool) -> ReplayPlan:
    """Return the simulation that the options ask for."""
    now = datetime.now().astimezone()
    wall = now
    time_line = ""
    recorded = integer_of(cib.tree.get("execution-date"))
    if options["set_datetime"] is not None:
        moment = moment_of(options["set_datetime"], now.tzinfo, now)
        if moment is None:
            raise Usage(f"'{options['set_datetime']}' is not a valid ISO 8601 time")
        wall = moment
        time_line = f"Setting effective cluster time: {options['set_datetime']}"
    elif recorded is not None:
        wall = datetime.fromtimestamp(recorded, UTC)
        time_line = f"Using the original execution date of: {wall:%Y-%m-%d %H:%M:%SZ}"

    tickets = _group_tickets(options["ticket"])
    injected = InjectedEvents(
        quorum=options["quorum"] and _BOOLEANS.get(options["quorum"].lower(), options["quorum"]),
        watchdog=options["watchdog"],
        nodes_up=options["node_up"],
        nodes_down=options["node_down"],
        nodes_failed=options["node_fail"],
        tickets_granted=(*options["ticket_grant"], *tickets["grant"]),
        tickets_revoked=(*options["ticket_revoke"], *tickets["revoke"]),
        tickets_standby=(*options["ticket_standby"], *tickets["standby"]),
        tickets_activated=(*options["ticket_activate"], *tickets["activate"]),
        operations=tuple(_convert_operation(text) for text in options["op_inject"]),
        attributes=options["attribute"],
        cleaned=options["cleanup"],
    )

    carry_out = bool(options["simulate"] or options["in_place"] or options["op_fail"])
    needs_plan = ("run_", "show_scores", "show_utilization", "save_graph", "save_dotfile", "graph")
    decide = carry_out or any(options[name] for name in needs_plan)

    warnings = (_NO_SCHEMA,) if cib.tree.get("validate-with") == "none" else ()
    return ReplayPlan(
        wall=wall,
        real=now,
        time_line=time_line,
        events=injected,
        failures=tuple(_convert_operation(text) for text in options["op_fail"]),
        schedule=decide or options["as_json"],
        carry_out=carry_out,
        scores=options["show_scores"],
        utilization=options["show_utilization"],
        quiet=options["quiet"],
        show_attributes=options["show_attrs"],
        show_failures=options["show_failcounts"],
        warnings=warnings,
        sanitized=is_file and not options["live_check"],
    )


_BOOLEANS: Final = {"no": "false", "yes": "true", "off": "false", "on": "true"}
_TICKET_VERBS: Final = {
    "granted": "grant",
    "revoked": "revoke",
    "standby": "standby",
    "active": "activate",
}
_OPERATION: Final = re.compile(r"([^:]+(?::\d+)?):([a-z_-]+)(?::(\d+))?@([^=]+)=(-?\d+)")


def _convert_operation(text: str) -> str:
    """Convert RSC:TASK[:MS]@NODE=RC to crm_simulate's form RSC_TASK_MS@NODE=RC."""
    match = _OPERATION.fullmatch(text)
    if match is None:
        return text
    return f"{match[1]}_{match[2]}_{match[3] or 0}@{match[4]}={match[5]}"


def _group_tickets(specs: tuple[str, ...]) -> dict[str, tuple[str, ...]]:
    """Group the tickets of `--ticket` by what to do with them."""
    by_action: dict[str, list[str]] = {word: [] for word in _TICKET_VERBS.values()}
    for text in specs:
        name, _, state = text.rpartition("=")
        if not name or state not in _TICKET_VERBS:
            raise Usage(
                f"invalid value '{text}' for --ticket; use TICKET=STATE, where STATE is one of "
                f"{', '.join(_TICKET_VERBS)}"
            )
        by_action[_TICKET_VERBS[state]].append(name)
    return {word: tuple(names) for word, names in by_action.items()}


def _save_outputs(run: Run, options: dict[str, Any], result: ReplayResult) -> None:
    def _write(name: str | None, content: Callable[[], bytes], mode: int = 0o666) -> None:
        if name is not None:
            run.write_file(name, content(), mode=mode)

    if result.transition is not None:
        transition = result.transition
        _write(options["save_graph"], lambda: graph_xml(transition).encode(), 0o600)
        _write(options["save_dotfile"], lambda: _dot_graph(options, result))
        if (name := options["graph"]) is not None:
            kind = name.rpartition(".")[2]
            if kind not in RENDERERS:
                raise Usage(
                    f"cannot write the graph to {name}; the extension must be one of "
                    f"{', '.join(RENDERERS)}"
                )
            shown = shown_transition(run, transition, result.modified or run.cib())
            _write(name, lambda: RENDERERS[kind](shown).encode())
    if result.modified is not None:
        _write(options["save_input"], result.modified.to_bytes, 0o600)
        final = result.after or result.modified
        _write(options["save_output"], final.to_bytes, 0o600)
        input_file = options["xml_file"] or (None if options["xml_pipe"] else run.file)
        if options["in_place"] and input_file != "-":
            _write(input_file, final.to_bytes)


def _dot_graph(options: dict[str, Any], result: ReplayResult) -> bytes:
    assert result.work is not None
    return render_graph(result.work, every=options["all_actions"]).encode()


def _as_json(result: ReplayResult) -> dict[str, Any]:
    actions = result.transition.actions if result.transition is not None else ()
    reasons = result.transition.reasons if result.transition is not None else ()
    return {
        "text": "\n".join(result.text),
        "actions": [action_json(action) for action in actions],
        "reasons": [reason.to_json() for reason in reasons],
        "complete": result.complete,
    }
