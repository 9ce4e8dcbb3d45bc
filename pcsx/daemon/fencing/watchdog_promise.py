"""Tracks whether any other node may still rely on what this node has announced in `#watchdog`.

A value binds this node from the moment at which it is sent. It stops doing so once all members have
received a later one, and the log has recorded that too.
"""

from pcsx.daemon.state.watchdog_attribute import QUORUM_SUFFIX, WatchdogAnnounced, parse_watchdog


class WatchdogPromise:
    """What the other nodes may believe about the watchdog of this *boot* of *node*."""

    def __init__(self, node: int, boot: int) -> None:
        self._node = node
        self._boot = boot

        self.serial = 0
        """The number of the last value that was sent; 0 until the first promise."""
        self._sent = ""
        self._last_promise: WatchdogAnnounced | None = None
        """The last promise that the log may record."""
        self.recorded: WatchdogAnnounced | None = None
        """What the log has recorded for this node, possibly for the boot before this one."""

        self._is_armed_for_members = False
        self._is_promised_to_members = False

    @property
    def is_binding(self) -> bool:
        """Return whether another node may take over once this node's lease has expired."""
        if self._is_promised_to_members:
            return True

        recorded = self.recorded
        if recorded is not None and recorded.is_promise:
            return True

        # The leader may have proposed the promise. After a power cut, that entry can be committed
        # without its withdrawal.
        if self._last_promise is None:
            return False
        return recorded is None or not recorded.is_newer_than(self._last_promise)

    @property
    def is_believed_armed(self) -> bool:
        """Return whether another node may count on a reset after a crash of this daemon."""
        return self._is_armed_for_members or self.is_binding

    def on_sent(self, value: str) -> None:
        """Record that *value* is being sent."""
        timeout_ms, is_promise = parse_watchdog(value)
        self._is_promised_to_members |= is_promise
        self._is_armed_for_members |= bool(timeout_ms)

        is_first = is_promise and not self.serial
        if is_first or (self.serial and value != self._sent):
            self.serial += 1
            if is_promise:
                self._last_promise = WatchdogAnnounced(self._node, self._boot, self.serial, value)
        self._sent = value

    def on_delivered(self, value: str) -> None:
        """Record that the members of a view with quorum have all received *value*."""
        # A later value is on its way, and some node may have it already.
        if value != self._sent:
            return
        self._is_promised_to_members = value.endswith(QUORUM_SUFFIX)
        self._is_armed_for_members = bool(parse_watchdog(value)[0])
