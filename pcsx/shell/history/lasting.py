"""Leave the temporary changes of commands (`temporary.py`) out of a saved configuration.

Nothing would revert them after a restore, so a backup taken during a restart would stop the service
for good.
"""

from pcsx.cib.changes.history import ChangeHistory
from pcsx.cib.changes.patch import rebase
from pcsx.cib.changes.replica import Change
from pcsx.cib.changes.written_settings import reverted, revertible, temporary_settings
from pcsx.cib.document import Cib, Version
from pcsx.cib.security.secrets import starred_names
from pcsx.errors import NotAuthorised
from pcsx.protocol import Changes
lazy from pcsx.shell.core.run import Run


def without_temporary_changes(run: Run, cib: Cib) -> Cib:
    """Return *cib*, a current or past version, without the temporary changes pending in it."""
    if not run.is_live:
        return cib

    if starred_names(cib):
        text = "this export lacks the secrets and commands that you may not change"
        run.warn(text, code="left-out")

    present = run.cib()
    try:
        reply = run.source.call(Changes())
    except NotAuthorised:  # a user who may not read the history can still save what is visible
        text = "you may not read the history, so a temporary change in progress would be included"
        run.warn(text, code="not-checked")
        return cib

    ends = reply["temporary"]
    names = {name for name, end in ends.items() if end is None or cib.version < Version(*end)}
    changes = (Change.from_bytes(text.encode()) for text in reply["changes"] if names)
    # A change that was committed after the configuration was read cannot be rewound in it.
    history = ChangeHistory(change for change in changes if change.version <= present.version)

    for record in history.newest():
        if record.name in names and record.change.version <= cib.version:
            after = history.at(present, record.change.version)
            settings = temporary_settings(rebase(after, record.patch.inverse()), after)
            if intact := revertible(cib, settings):
                cib = reverted(cib, intact)
                run.note(f"Change {record.name} is temporary, so it was left out.")
    return cib
