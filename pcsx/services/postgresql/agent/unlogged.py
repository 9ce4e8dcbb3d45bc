"""Preserve unlogged tables across a clean restart of the primary.

Every server starts as a standby, and any recovery empties these tables. So their files are
hard-linked before that start. If the server is promoted without having replayed anything, its
`recovery_end_command` moves them back: it runs after PostgreSQL has reset the tables, and before
anybody can use them. In every other case they stay empty, as after a failover.
"""

import glob
import os
import shlex
import shutil
from collections.abc import Mapping
from typing import Final

from pcsx.services.ocf.files import read, remove
from pcsx.system.files import sync
from pcsx.text.released_texts import UNLOGGED_SCRIPT_HEADER

from .config_files import replace_durably
from .parameters import Parameters
from .rules import lsn_of

_SAVED: Final = "pgsql_tmp.pcsx-unlogged"
"""Base backups, pg_rewind and pg_checksums skip names that begin with `pgsql_tmp`."""
_GIST_PAGE_ID: Final = (b"\x81\xff", b"\xff\x81")
_CHECKPOINT_BYTES: Final = 160
"""The size of a checkpoint record that crosses a WAL segment boundary."""

_SCRIPT: Final = """\
{header}
rm "$0" && sync "${{0%/*}}" || exit 127  # a second run could restore half of the files
set -- $(grep '^[0-9]' "$(ls pg_wal/*.history | tail -n 1)" | tail -n 1)
replayed=$(( (0x${{2%/*}} << 32) + 0x${{2#*/}} - {position} ))
for saved in base/{saved}/* pg_tblspc/*/*/{saved}/*; do
    [ -d "$saved" ] || continue
    # After any further WAL, the files might not fit the catalogs.
    if [ "$1" = {timeline} ] && [ $replayed -gt 0 ] && [ $replayed -le {checkpoint_bytes} ]; then
        database=${{saved%/*/*}}/${{saved##*/}}
        # Status 127 aborts the server, and its next start resets all of these tables.
        find "$saved" -type f -exec mv -f -t "$database" {{}} + && sync "$database" || exit 127
    fi
done
rm -rf base/{saved} pg_tblspc/*/*/{saved}
"""


class UnloggedTables:
    """The unlogged tables in this node's data directory."""

    def __init__(self, parameters: Parameters) -> None:
        self._data = parameters.data
        self._script = f"{parameters.state_dir}/restore-unlogged.sh"

    def save(self, control: Mapping[str, str]) -> str:
        """Prepare a start as a standby; return the command that restores the tables, if any."""
        checkpoint = control.get("Latest checkpoint location", "")
        state = control.get("Database cluster state", "")
        header = UNLOGGED_SCRIPT_HEADER.format(lsn=checkpoint)

        if state == "shut down":
            self.discard()
            if self._link_files():
                script = _SCRIPT.format(
                    header=header,
                    position=lsn_of(checkpoint),
                    saved=_SAVED,
                    timeline=int(control["Latest checkpoint's TimeLineID"]),
                    checkpoint_bytes=_CHECKPOINT_BYTES,
                )
                replace_durably(self._script, script)
        elif state not in ("shut down in recovery", "in archive recovery") or (
            not read(self._script).startswith(header)
        ):
            self.discard()  # a primary has run since, and may have changed the linked files

        if not os.path.exists(self._script):
            return ""
        script = shlex.quote(self._script).replace("%", "%%")
        return f"[ ! -e {script} ] || sh {script} || exit 127"

    def discard(self) -> None:
        """Free the space of the saved files."""
        remove(self._script)
        for tablespace in self._tablespaces():
            shutil.rmtree(f"{tablespace}/{_SAVED}", ignore_errors=True)

    def databases_with_gist(self) -> set[str]:
        """Return the OIDs of the databases whose unlogged tables cannot be kept.

        Recovery resets the counter that unlogged GiST indexes use in place of WAL positions, so an
        older index would give wrong answers.
        """
        return {
            os.path.basename(os.path.dirname(fork)) for fork in self._init_forks() if _is_gist(fork)
        }

    def _tablespaces(self) -> list[str]:
        return [f"{self._data}/base", *glob.glob(f"{glob.escape(self._data)}/pg_tblspc/*/PG_*")]

    def _init_forks(self) -> list[str]:
        patterns = (
            f"{glob.escape(tablespace)}/[0-9]*/[0-9]*_init" for tablespace in self._tablespaces()
        )
        return [file for pattern in patterns for file in glob.glob(pattern)]

    def _link_files(self) -> bool:
        """Link every fork and segment of the unlogged relations; return whether there are any."""
        relations: dict[str, set[str]] = {}
        for file in self._init_forks():
            directory, name = os.path.split(file)
            relations.setdefault(directory, set()).add(name.removesuffix("_init"))
        excluded = self.databases_with_gist() if relations else set()
        for directory, numbers in relations.items():
            tablespace, database = os.path.split(directory)
            if database in excluded:
                continue
            os.makedirs(saved := f"{tablespace}/{_SAVED}/{database}", mode=0o700)
            for name in os.listdir(directory):
                number, _, fork = name.partition(".")[0].partition("_")
                if number in numbers and fork != "init":
                    os.link(f"{directory}/{name}", f"{saved}/{name}")
            sync(saved, os.path.dirname(saved), tablespace)
        return bool(relations)


def _is_gist(init_fork: str) -> bool:
    with open(init_fork, "rb") as file:
        return file.read().endswith(_GIST_PAGE_ID)
