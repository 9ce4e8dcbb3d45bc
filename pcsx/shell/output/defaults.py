"""Default values of resources and operations, as text, commands and JSON."""

import json
import shlex
from collections.abc import Sequence

from pcsx.cib.edit import defaults
from pcsx.cib.objects.document import Document
from pcsx.cib.objects.nvpairs import NvBlock
from pcsx.shell.agents.secrets import shown_cib
from pcsx.shell.output.pairs import indented, pair_text, pair_word, pairs_of
from pcsx.shell.output.rules import condition_words, has_expired, is_not_yet_in_effect, rule_lines
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.output.resources import block_object


def show_defaults(run: Run, kind: str) -> None:
    """Show the defaults of *kind* (`rsc_defaults` or `op_defaults`)."""
    document = Document(shown_cib(run))
    blocks = document.rsc_defaults if kind == defaults.RESOURCES else document.op_defaults
    value = {"instance_attributes": [], "meta_attributes": [block_object(b) for b in blocks]}
    run.give(value)
    form = run.output_format
    if form == "json":
        run.print(json.dumps(value))
    elif form == "cmd":
        run.print(";\n".join(defaults_commands(blocks, kind)))
    else:
        lines = defaults_lines(
            blocks,
            ids=run.flag("full"),
            show_expired=run.flag("all"),
            timed=not run.flag("no-expire-check"),
        )
        run.print("\n".join(lines) if blocks else "No defaults set")


def defaults_lines(
    blocks: Sequence[NvBlock], *, ids: bool, show_expired: bool, timed: bool = True
) -> list[str]:
    """Return *blocks* as lines, including expired ones only with *show_expired*.

    If *timed* is false, the dates in rules are not checked, and all blocks are shown.
    """
    lines: list[str] = []
    for block in blocks:
        mark = ""
        if timed and block.rule is not None and has_expired(block.rule):
            if not show_expired:
                continue
            mark = " (expired)"
        elif timed and block.rule is not None and is_not_yet_in_effect(block.rule):
            mark = " (not yet in effect)"

        score = f" score={block.score}" if block.score else ""
        lines.append(f"Meta Attrs{mark}: {block.id}{score}")
        lines += indented(pair_text(name, value) for name, value in pairs_of(block))
        if block.rule is not None:
            lines += indented(rule_lines(block.rule, ids=ids, mark=mark))
    return lines


def defaults_commands(blocks: Sequence[NvBlock], kind: str) -> list[str]:
    """Return the commands that create *blocks*."""
    noun = "resource op" if kind == defaults.OPERATIONS else "resource"
    commands = []
    for block in blocks:
        parts = [f"pcs -- {noun} defaults set create id={shlex.quote(block.id or '')}"]
        if block.score:
            parts[0] += f" score={block.score}"
        words = " ".join(pair_word(name, value) for name, value in pairs_of(block))
        if words:
            parts.append(f"  meta {words}")
        if block.rule is not None:
            parts.append(f"  rule {shlex.join(condition_words(block.rule))}")
        commands.append(" \\\n".join(parts))
    return commands
