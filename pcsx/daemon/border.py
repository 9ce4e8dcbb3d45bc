"""An error boundary for code that only parses input: a bug there fails the request, not the daemon.

Anywhere else, an unexpected exception terminates the daemon, because its state may be partly
updated. The code inside `reading_input` must therefore not change any state.
"""

import traceback
from collections.abc import Iterator
from contextlib import contextmanager

from pcsx.errors import Failed, InternalError, PcsxError

_FRAMES_SHOWN = 3


@contextmanager
def reading_input() -> Iterator[None]:
    """Convert any exception in the block to a `PcsxError`, which is returned to the client."""
    try:
        yield
    except PcsxError:
        raise
    except RecursionError:
        raise Failed("the request is nested too deeply; nothing was changed") from None
    except MemoryError:
        raise Failed("the request requires too much memory; nothing was changed") from None
    except Exception as bug:
        # The exception's text is left out, because it may quote a secret.
        locations = [
            f"{frame.f_globals.get('__name__')}:{line}"
            for frame, line in traceback.walk_tb(bug.__traceback__)
        ]
        innermost_first = " < ".join(reversed(locations[-_FRAMES_SHOWN:]))
        raise InternalError(f"{type(bug).__name__} at {innermost_first}") from bug
