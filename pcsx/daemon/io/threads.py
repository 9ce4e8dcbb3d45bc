"""Runs blocking work in a thread of its own.

These are daemon threads, so a hung disk cannot keep the process from exiting.
"""

import asyncio
import contextlib
import threading
from collections.abc import Callable


async def in_a_thread[T](work: Callable[[], T]) -> T:
    """Return the result of *work*, run in a new thread."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[T] = loop.create_future()

    def hand_over(result: T | None, error: BaseException | None) -> None:
        if done.done():
            return
        if error is not None:
            done.set_exception(error)
        else:
            done.set_result(result)  # type: ignore[arg-type]

    def run() -> None:
        result = None
        error = None
        try:
            result = work()
        except BaseException as caught:  # raised in the waiting task
            error = caught
        with contextlib.suppress(RuntimeError):  # the loop has been closed in the meantime
            loop.call_soon_threadsafe(hand_over, result, error)

    threading.Thread(target=run, name="work", daemon=True).start()
    return await done
