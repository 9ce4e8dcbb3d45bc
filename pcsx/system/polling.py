"""Wait for something by polling it, up to a time limit.

The bundled agents import this module at every action, so its own imports must stay cheap.
"""

import time
from collections.abc import Callable, Iterator


def poll(limit_s: float, step_s: float | None = None) -> Iterator[None]:
    """Yield at once, and then after each pause of *step_s*, until *limit_s* have passed.

    Without *step_s*, the pauses grow from 5 to 200 ms, so a wait overshoots by about a tenth.
    """
    began_s = time.monotonic()
    yield
    while (waited_s := time.monotonic() - began_s) < limit_s:
        time.sleep(step_s or min(0.005 + waited_s / 10, 0.2))
        yield


def wait_until(
    condition: Callable[[], object], limit_s: float, step_s: float | None = None
) -> bool:
    """Return whether *condition* becomes true within *limit_s*. See `poll` for *step_s*."""
    return any(condition() for _ in poll(limit_s, step_s))
