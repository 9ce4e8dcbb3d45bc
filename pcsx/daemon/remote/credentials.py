"""A remote node's credentials in a cluster and its boot counter, as stored on disk."""

import json
from dataclasses import replace

from pcsx.common.lean import dataclass
from pcsx.ring.config import RingConfig
from pcsx.text.json_input import json_object, natural


@dataclass(frozen=True, slots=True)
class RemoteCredentials:
    """This machine's credentials in a cluster: its *name* there, and the nodes that it trusts."""

    name: str
    config: RingConfig
    index: int
    """The log index of *config*. A newer configuration replaces it."""
    boot: int = 0
    """The counter of the last run (*boot*) of the daemon on this machine."""
    fencing: bool = True
    """Whether lost nodes are fenced. If not, a daemon that no member contacts stops its resources.
    """
    left_running: bool = False
    """Whether the last boot that a member connected to left resources running on purpose.

    The cluster starts them elsewhere only after fencing, so later boots do not stop them.
    """

    @property
    def next_boot(self) -> RemoteCredentials:
        """Return the credentials for the next boot."""
        return replace(self, boot=self.boot + 1)

    def to_bytes(self) -> bytes:
        """Return the credentials as compact JSON."""
        plain = {
            "name": self.name,
            "config": self.config.to_bytes().decode(),
            "index": self.index,
            "boot": self.boot,
            "fencing": self.fencing,
            "left_running": self.left_running,
        }
        return json.dumps(plain, sort_keys=True, separators=(",", ":")).encode()

    @classmethod
    def from_bytes(cls, data: bytes) -> RemoteCredentials:
        """Return the credentials that `to_bytes` wrote; raise ValueError, KeyError or TypeError."""
        plain = json_object(data)
        config = RingConfig.from_bytes(str(plain["config"]).encode())
        fencing = plain.get("fencing") is not False
        index = natural(plain["index"])
        boot = natural(plain["boot"])
        return cls(
            name=str(plain["name"]),
            config=config,
            index=index,
            boot=boot,
            fencing=fencing,
            left_running=plain.get("left_running") is True,
        )
