"""Tracks which boots of each node are admitted, and which are over.

A *boot* is one run of a node's daemon; its number increases with each start. The replicated log
records two facts about it:

- A boot is **admitted** once the DC has committed that. Only then does the node get resources.
- A boot is **over** once nothing that it started can still be running: the node was fenced, it left
  cleanly, or the takeover wait (used without fencing) has expired. Its resources may then start
  elsewhere.

The ring's configuration also lists the boots that are over (`RingNode.over`), so that all nodes
reject their packets; `Proposals.refuse` adds them there.

A lost node that returns must first rejoin the view, and only then the log. `ring/view/damping.py`
decides when it may enter the view, and `ring/log/reconfiguration.py` when it votes again.
"""

from collections.abc import Iterable


class Boots:
    """The highest admitted boot and the highest boot that is over, for each node id."""

    def __init__(
        self, admitted: Iterable[tuple[int, int]] = (), over: Iterable[tuple[int, int]] = ()
    ) -> None:
        self.admitted: dict[int, int] = dict(admitted)
        self.over: dict[int, int] = dict(over)

    def admit(self, node: int, boot: int) -> None:
        """Record the committed fact that *boot* of *node* is admitted."""
        self.admitted[node] = max(boot, self.admitted.get(node, 0))

    def end(self, node: int, boot: int) -> None:
        """Record the committed fact that all boots of *node* up to *boot* are over."""
        self.over[node] = max(boot, self.over.get(node, 0))

    def is_admitted(self, node: int, boot: int) -> bool:
        """Return whether *boot* of *node* is admitted."""
        return boot <= self.admitted.get(node, 0)

    def is_over(self, node: int, boot: int) -> bool:
        """Return whether *boot* of *node* is over."""
        return boot <= self.over.get(node, 0)

    def must_admit(self, node: int, boot: int, *, in_view: bool, has_status: bool) -> bool:
        """Return whether the DC has to admit *boot* of *node*, which is new or has come back.

        *in_view*: the node is a member of the view. *has_status*: it has sent its status there.
        """
        return (
            in_view
            and has_status
            and not self.is_over(node, boot)
            and not self.is_admitted(node, boot)
        )

    def newest(self, node: int, last_seen: int = 0) -> int:
        """Return the newest known boot of *node*; *last_seen* is the last one seen by this node."""
        return max(last_seen, self.admitted.get(node, 0))
