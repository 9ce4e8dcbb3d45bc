"""Which boots of each node are admitted and which are over: both rules are here, and nowhere else.

A boot is one run of a node's daemon; its number rises with each start. The log decides two facts:

- A boot is **admitted** once the DC has committed that. Only then does the node get work.
- A boot is **over** once nothing of it can run any more: the node was fenced, it left in good
  order, or its wait without fencing has ended. What ran there may then start elsewhere.

The ring's configuration repeats which boots are over (`RingNode.over`), so that every heart refuses
them; `Proposals.refuse` puts them there.

A node that was lost needs the view first, then the log and its work. `ring/view/damping.py` decides
when it may enter the view, and `ring/log/reconfiguration.py` when it votes again.
"""

from __future__ import annotations

from collections.abc import Iterable


class Boots:
    """The highest admitted boot and the highest boot that is over, for each node id."""

    def __init__(
        self, admitted: Iterable[tuple[int, int]] = (), over: Iterable[tuple[int, int]] = ()
    ) -> None:
        self.admitted: dict[int, int] = dict(admitted)
        self.over: dict[int, int] = dict(over)

    def admit(self, node: int, boot: int) -> None:
        """Take from the log that *boot* of *node* is admitted."""
        self.admitted[node] = max(boot, self.admitted.get(node, 0))

    def end(self, node: int, boot: int) -> None:
        """Take from the log that the boots of *node* up to *boot* are over."""
        self.over[node] = max(boot, self.over.get(node, 0))

    def is_admitted(self, node: int, boot: int) -> bool:
        """Return whether *boot* of *node* is admitted."""
        return boot <= self.admitted.get(node, 0)

    def is_over(self, node: int, boot: int) -> bool:
        """Return whether *boot* of *node* is over."""
        return boot <= self.over.get(node, 0)

    def must_admit(self, node: int, boot: int, *, in_view: bool, heard: bool) -> bool:
        """Return whether the DC has to admit *boot* of *node*, which is new or has come back.

        *in_view*: the node is a member of the view; *heard*: it has sent its state there.
        """
        return (
            in_view and heard and not self.is_over(node, boot) and not self.is_admitted(node, boot)
        )

    def newest(self, node: int, heard: int = 0) -> int:
        """Return the newest known boot of *node*; *heard* is the last one that was heard here."""
        return max(heard, self.admitted.get(node, 0))
