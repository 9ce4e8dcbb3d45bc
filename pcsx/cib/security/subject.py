"""The subject of a request: the user, and the remote node or container that it comes from."""

import json
from typing import Final

from pcsx.common.lean import dataclass

DAEMON: Final = "pcsx"
"""The user in whose name the daemon itself acts."""
OBSERVER: Final = "pcsx-metrics"
"""The metrics exporter's account. It can read the state except for secrets, and change nothing."""
_PRIVILEGED: Final = frozenset(("root", "hacluster", DAEMON))
_DAEMON_NAMED_ACCOUNT: Final = f"{DAEMON} (account)"
"""The user name given to a system account that happens to be called like the daemon."""
_NODE_SEPARATOR: Final = ",:"
"""Separates the node from the groups in `Subject.to_text`. Group names cannot contain a colon."""


@dataclass(frozen=True, slots=True)
class AskingNode:
    """The remote node, guest node or container that sent a request, with its own *resources*."""

    name: str
    resources: tuple[str, ...] = ()
    is_container: bool = False


@dataclass(frozen=True, slots=True)
class Subject:
    """A *user* with their *groups*, on a cluster node or else on *node*.

    The user that *node* reports cannot be verified, so it can only reduce the node's rights.
    """

    user: str
    groups: tuple[str, ...] = ()
    node: AskingNode | None = None

    @classmethod
    def of_account(
        cls, account: str, groups: tuple[str, ...] = (), node: AskingNode | None = None
    ) -> Subject:
        """Return the subject for a system account, which never gets the daemon's privileges."""
        return cls(_DAEMON_NAMED_ACCOUNT if account == DAEMON else account, groups, node)

    @property
    def account(self) -> str:
        """Return the name that the user has in ACLs."""
        return DAEMON if self.user == _DAEMON_NAMED_ACCOUNT else self.user

    @property
    def name(self) -> str:
        """Return the name for the history and for error messages."""
        return self.user if self.node is None else self.node.name

    @property
    def is_privileged(self) -> bool:
        """Return whether ACLs never restrict the user: root, hacluster, or the daemon."""
        return self.user in _PRIVILEGED

    @property
    def is_observer(self) -> bool:
        """Return whether the user is the account of the exporter."""
        return self.user == OBSERVER

    @property
    def is_container(self) -> bool:
        """Return whether the request comes from a container of a bundle."""
        return self.node is not None and self.node.is_container

    def to_text(self) -> str:
        """Serialize the subject for another member."""
        text = f"{self.user}:{','.join(self.groups)}"
        node = self.node
        if node is None:
            return text
        return text + _NODE_SEPARATOR + json.dumps([node.name, node.resources, node.is_container])

    @classmethod
    def from_text(cls, text: str) -> Subject:
        """Return the subject that `to_text` wrote."""
        node = None
        if _NODE_SEPARATOR in text:
            text, _, encoded_node = text.rpartition(_NODE_SEPARATOR)
            name, resources, is_container = json.loads(encoded_node)
            node = AskingNode(name, tuple(resources), is_container)
        user, _, groups = text.partition(":")
        return cls(user, tuple(filter(None, groups.split(","))), node)
