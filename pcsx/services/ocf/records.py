"""Records that an agent commits to the cluster's log, and replaces only if nobody else has.

A record is a cluster property, named after its resource or with the `record_prefix` of its service.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from pcsx.services.ocf.tools import OutdatedValue, call_tool

_ATTEMPTS: Final = 5


class StoredRecord(NamedTuple):
    """The cluster property *name* in the set *set_id*."""

    set_id: str
    name: str

    def read(self) -> str:
        """Return this node's copy of the value, which may be behind; empty if there is none."""
        return self._call("--query", "--quiet")

    def replace(self, old: str, new: str) -> bool:
        """Commit *new* if the value is still *old*, and return whether it was.

        An empty value stands for no record. Two writers of the same value would both succeed, and
        an old value must not recur, so include the writer and a counter. Without quorum, this
        raises `ActionFailed`, and the value may then still be committed later.
        """
        if old == new:  # the cluster would confirm that without asking a quorum
            raise ValueError("the new record must differ from the old one")

        try:
            self._call(f"--expect={old}", f"--update={new}" if new else "--delete")
        except OutdatedValue:
            return False
        return True

    def update(self, change: Callable[[str], str]) -> None:
        """Commit what *change* makes of the value. If somebody else was faster, it is asked again.

        It can raise `OutdatedValue` to give up. Without quorum, this raises `ActionFailed`.
        """
        for _ in range(_ATTEMPTS):
            old = self.read()
            new = change(old)
            if new == old or self.replace(old, new):
                return
        raise OutdatedValue(f"other nodes keep changing {self.name}")

    def _call(self, *arguments: str) -> str:
        place = ("--type=crm_config", f"--set-name={self.set_id}", f"--name={self.name}")
        return call_tool("crm_attribute", *place, *arguments)
