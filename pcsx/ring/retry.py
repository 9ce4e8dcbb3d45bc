"""A retry timer with exponential back-off."""

from pcsx.common.lean import dataclass


@dataclass(slots=True)
class RetryTimer:
    """Schedules retries. The delay doubles each time, from *first_ms* up to *longest_ms*."""

    first_ms: int
    longest_ms: int
    due_ms: int | None = None
    """When to retry, or None while the timer is stopped."""
    delay_ms: int = 0

    def start(self, now_ms: int) -> None:
        """Start with the first delay, unless the timer is running."""
        if self.due_ms is None:
            self.delay_ms = self.first_ms
            self.due_ms = now_ms + self.delay_ms

    def restart(self, now_ms: int) -> None:
        """Start again with the first delay."""
        self.due_ms = None
        self.start(now_ms)

    def back_off(self, now_ms: int) -> None:
        """Wait again, twice as long."""
        self.delay_ms = min(self.longest_ms, 2 * self.delay_ms or self.first_ms)
        self.due_ms = now_ms + self.delay_ms

    def stop(self) -> None:
        """Stop the timer: the answer has come."""
        self.due_ms = None

    def is_due(self, now_ms: int) -> bool:
        """Return whether it is time to retry."""
        return self.due_ms is not None and now_ms >= self.due_ms
