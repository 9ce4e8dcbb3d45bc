"""What holds for all tests: none fails because the machine is busy or how they were started."""

from __future__ import annotations

import signal

from hypothesis import settings

from pcsx.lean import guard_frozen

guard_frozen()

# A shell has what it starts in the background ignore these, and its children inherit that.
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGQUIT, signal.SIG_DFL)

# The same examples in every run: a failure follows from the change, never from chance.
settings.register_profile("patient", deadline=None, derandomize=True)
settings.load_profile("patient")
