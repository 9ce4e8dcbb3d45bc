"""`pcsx diff`: what differs between two states of the configuration."""

from pathlib import Path

from pcsx.change.intent import Intent
from pcsx.shell.core import args
from pcsx.shell.core.words import top_level_command
from pcsx.shell.history.changes import history_of
from pcsx.shell.sources import shadows
lazy from pcsx.cib.changes.patch import rebase
lazy from pcsx.cib.document import Cib
lazy from pcsx.shell.agents.secrets import private_names
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.editing import formats
lazy from pcsx.shell.editing.session import read_file
lazy from pcsx.shell.preview import change


def state_of(run: Run, word: str) -> Cib:
    """Return the configuration that *word* names: a file, a shadow, `live`, or a past version."""
    if word in ("", shadows.LIVE):
        return run.cib()
    if Path(word).is_file():
        text = read_file(word)
        format = formats.format_of(text)
        loaded = formats.read(run, text, format)
        return loaded if format == "xml" else formats.within(run.cib(), loaded)
    if word in shadows.names():
        return Cib.from_bytes(shadows.existing(word).read_bytes())
    history = history_of(run)
    return history.at(run.cib(), history.find(word).change.version)


def compare(run: Run, words: list[str]) -> None:
    """Compare two configurations. One argument is compared with now; none shows the last change.

    An argument is a file, a shadow configuration, `live`, or the number of a change (the state
    after it).
    """
    if len(words) > 2:
        raise args.misused(run.usage)

    if words:
        old = state_of(run, words[0])
        new = state_of(run, words[1] if len(words) == 2 else "")
    else:
        new = run.cib()
        records = history_of(run).newest(1)
        old = rebase(new, records[0].patch.inverse()) if records else new

    difference = change.difference(old, new, private_names(run, old, new))
    run.give({**difference.to_json(), "differs": bool(difference.lines)})
    if difference.lines:
        run.print("\n".join(difference.lines))
    if difference.lines and run.flag("exit-code"):
        run.set_exit_status(2)


command = top_level_command(
    "diff",
    """Compare two versions of the configuration, in crm syntax.

    Without arguments, this shows the last change. A version can be a file, a shadow configuration
    (see pcsx cib), a change number, or `live`. With --exit-code, the exit status is 2 if the
    versions differ.

    \b
    Example: since change 17
        pcsx diff 17
    Example: between a file and the cluster
        pcsx diff work.xml live
    """,
    usage="[A [B]]",
    intent=Intent.READS,
    body=compare,
)
