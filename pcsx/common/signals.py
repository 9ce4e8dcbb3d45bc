"""The names of signals."""

import signal


def signal_name(number: int | None) -> str:
    """Return the name of a signal, or its number if it has no name."""
    try:
        return signal.Signals(number or 0).name
    except ValueError:
        return f"signal {number}"
