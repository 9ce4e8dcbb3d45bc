"""A temporary change: it is undone when the command ends, even after an error or Ctrl-C."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pcsx.errors import Conflict, NotAuthorised, Refused

if TYPE_CHECKING:
    from pcsx.cib.document import Cib
    from pcsx.shell.core.run import Run


@contextmanager
def changed_meanwhile(
    run: Run, there: Callable[[Cib], Cib], back: Callable[[Cib], Cib]
) -> Iterator[None]:
    """Commit the change *there*; at the end of the block, commit *back*, even after an error."""
    try:
        run.change(there)
        yield
    except (Refused, Conflict, NotAuthorised):
        raise  # nothing was committed
    except BaseException:
        _take_back(run, back)
        raise
    _take_back(run, back)


def _take_back(run: Run, back: Callable[[Cib], Cib]) -> None:
    run.reread()
    run.change(back)
