"""Decide which backup a restore takes, and which ones retention removes.

A backup is a restic snapshot. All that is known about it is in its tags, so a new cluster needs
nothing but the repository.
"""

import re
from collections.abc import Collection, Iterable, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from pcsx.errors import Failed

OWN_TAG: Final = "pcsx"
COMPLETE: Final = "complete"
"""It is added afterwards, because restic also saves a snapshot whose files it could not read."""
EMPTY: Final = "empty"
TESTED: Final = "tested"
FAILED_TEST: Final = "failed-test"

_GAP_MAX_S: Final = 86400
_SKEW_S: Final = 600
_CHOOSE_HINT: Final = "Choose a backup from pcsx backup list, and add --at=ID."


class Backup(NamedTuple):
    """restic gives it a new *id* with each new tag, but its *first_id* stays."""

    id: str
    first_id: str
    time_s: int
    tags: tuple[str, ...]

    def read_tag(self, name: str) -> str:
        values = (tag.partition("=")[2] for tag in self.tags if tag.startswith(f"{name}="))
        return next(values, "")

    @property
    def short_id(self) -> str:
        return self.id[:8]

    @property
    def app(self) -> str:
        return self.read_tag("app")

    @property
    def cluster(self) -> str:
        return self.read_tag("cluster")

    @property
    def size_bytes(self) -> int:
        """The space that its files need."""
        return self._read_number("bytes")

    @property
    def sparse_bytes(self) -> int:
        """The same without the holes in sparse files."""
        return self._read_number("sparse") or self.size_bytes

    def is_in_future(self, now_s: float) -> bool:
        """Return whether the clock is wrong, either now or when it was taken."""
        return self.time_s > now_s + _SKEW_S

    def _read_number(self, name: str) -> int:
        text = self.read_tag(name)
        return int(text) if text.isdecimal() else 0


def parse_restic_version(output: str) -> tuple[int, int] | None:
    match = re.match(r"restic (\d+)\.(\d+)", output)
    return (int(match[1]), int(match[2])) if match else None


def list_complete(backups: Iterable[Backup], app: str) -> list[Backup]:
    """Return those of *app* that can be restored, oldest first."""
    complete = (backup for backup in backups if backup.app == app and COMPLETE in backup.tags)
    return sorted(complete, key=lambda backup: backup.time_s)


def choose_backup(
    complete: Sequence[Backup], cluster: str, until_s: float, now_s: float
) -> Backup | None:
    """Return the newest backup up to *until_s*. Raise `Failed` if the user must choose."""
    earlier = [backup for backup in complete if backup.time_s <= until_s]

    # It would pass for the newest, although later ones may have been taken since.
    for backup in earlier:
        if backup.is_in_future(now_s):
            text = f"the backup {backup.short_id} is dated in the future, so the newest is unknown"
            raise Failed(text, _CHOOSE_HINT)

    # Another cluster may have an application of the same name, with other data.
    if own := [backup for backup in earlier if backup.cluster == cluster]:
        return own[-1]
    if not earlier:
        return None

    # A cluster that has replaced another begins after that one's last backup.
    newest = earlier[-1]
    began_s = min(backup.time_s for backup in complete if backup.cluster == newest.cluster)
    if any(backup.cluster != newest.cluster and backup.time_s >= began_s for backup in earlier):
        text = f"several clusters have backed up {newest.app} to this repository at the same time"
        raise Failed(text, _CHOOSE_HINT)
    return newest


def require_one_history(complete: Sequence[Backup], cluster: str) -> None:
    """Raise `Failed` if the backups of *cluster* follow those of another.

    An application may have been deployed empty, and its own backups would then hide the real ones.
    """
    clusters = [backup.cluster for backup in complete]
    if cluster in clusters and clusters[0] != cluster:
        text = f"the repository also has another cluster's earlier backups of {complete[0].app}"
        raise Failed(text, _CHOOSE_HINT)


def choose_expired(
    backups: Iterable[Backup],
    app: str,
    cluster: str,
    unwanted_ids: Collection[str],
    *,
    now_s: float,
    recent_s: int,
) -> list[Backup]:
    """Return the backups to remove, if the user's policy does not want *unwanted_ids*.

    All from the last *recent_s* stay, or the backup after an accident would replace them.
    """
    own = [backup for backup in backups if (backup.app, backup.cluster) == (app, cluster)]
    complete = list_complete(own, app)
    past = [backup for backup in complete if not backup.is_in_future(now_s)]
    if not past:
        return []

    # Whatever has damaged the data must not outlast the last backup that is known to work.
    spared = [backup for backup in past if TESTED in backup.tags][-1:]
    spared += _list_recent(past, recent_s)
    if EMPTY in past[-1].tags:
        spared += (backup for backup in complete if EMPTY not in backup.tags)

    expired = (backup for backup in own if backup.id in unwanted_ids or backup not in complete)
    return [backup for backup in expired if backup not in spared]


def _list_recent(complete: Sequence[Backup], recent_s: int) -> list[Backup]:
    """Return at least the newest. An outage or a jump of the clock counts as one day."""
    recent = [complete[-1]]
    age_s = 0
    for later, earlier in pairwise(reversed(complete)):
        age_s += min(later.time_s - earlier.time_s, _GAP_MAX_S)
        if age_s >= recent_s:
            break
        recent.append(earlier)
    return recent
