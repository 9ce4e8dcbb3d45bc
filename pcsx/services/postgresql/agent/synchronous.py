"""Change the primary's synchronous standbys without ever overstating what they have.

Two things must stay consistent: `synchronous_standby_names`, and the *record*, the cluster property
that lists the standbys on which a failover relies. A standby is recorded before it can acknowledge
commits, and the record is narrowed only after it is proven that the remaining ones have all of
them.
"""

import fcntl
import subprocess
from collections.abc import Iterable
from typing import Final, NamedTuple

from pcsx.services.ocf.background import BackgroundJob
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove
from pcsx.system.polling import wait_until

from . import rules
from .cluster import Cluster
from .parameters import ROLE
from .rules import DatabaseRecord, SyncSetting
from .server import LocalServer
from .wal import PAGE_BYTES

PROOF_TIMEOUT_S: Final = 2
"""How long one monitor waits for each step of the proof."""

_LOAD_TIME: Final = "extract(epoch FROM pg_conf_load_time())"
_STATE_QUERY: Final = f"""
SELECT current_setting('synchronous_standby_names'), pg_walfile_name(pg_current_wal_lsn()),
    pg_current_wal_flush_lsn(), current_setting('synchronous_commit'),
    current_setting('archive_mode'), {_LOAD_TIME}, system_identifier FROM pg_control_system();
SELECT usename = '{ROLE}', application_name, sync_state, flush_lsn, replay_lsn
FROM pg_stat_replication
WHERE state = 'streaming' AND flush_lsn IS NOT NULL OR sync_state <> 'async'"""


class _Sender(NamedTuple):
    is_replica: str
    name: str
    sync_state: str
    flushed: str
    replayed: str


class Senders:
    """A snapshot of the primary's WAL state, and of its walsenders for the replicas *nodes*."""

    def __init__(self, server: LocalServer, nodes: Iterable[str]) -> None:
        state, *rows = server.sql(_STATE_QUERY)
        self.text, file, flushed, self.commit, self.archive_mode, self.loaded_at, system = state
        self.system = str(int(system) % (1 << 64))  # SQL shows it as a signed number
        self.setting = rules.setting_of(self.text)
        self.timeline = int(file[:8], 16)
        self.flushed = rules.lsn_of(flushed)
        senders = [_Sender(*row) for row in rows]
        counted = [sender for sender in senders if sender.sync_state != "async"]
        self.counted = frozenset(sender.name for sender in counted)
        """The standbys that can acknowledge a commit."""
        self.impostors = sorted({sender.name for sender in counted if sender.is_replica != "t"})
        """Those that merely use a node's name, as a logical subscription might."""
        known = frozenset(nodes)
        self.ends = {
            sender.name: rules.lsn_of(sender.flushed)
            for sender in senders
            if sender.is_replica == "t" and sender.flushed and sender.name in known
        }
        self._replayed = [rules.lsn_of(sender.replayed) for sender in counted]

    def counts_only(self, nodes: rules.Nodes) -> bool:
        """Return whether nobody but the replicas on *nodes* can acknowledge a commit."""
        return self.counted <= nodes and not self.impostors

    @property
    def record_end(self) -> int:
        """The end of the flushed WAL, or 0 if a crash could roll that position back.

        Only a flush that stops at a page boundary can leave a record incomplete.
        """
        return self.flushed if self.flushed % PAGE_BYTES else 0

    @property
    def acknowledged(self) -> int:
        """A position up to which all commits are acknowledged; 0 if none is known."""
        if not self.setting.nodes:
            return self.record_end
        return _nth_highest(self._replayed, self.setting.quorum)


def _nth_highest(positions: Iterable[int], rank: int) -> int:
    """Return the highest position that *rank* of *positions* have reached; 0 if too few."""
    descending = sorted(positions, reverse=True)
    padded = descending + [0] * rank
    return padded[rank - 1]


class SynchronousStandbys:
    """Changes the setting and the record, in an order that keeps the record valid."""

    def __init__(self, server: LocalServer, cluster: Cluster) -> None:
        self._server = server
        self._cluster = cluster
        self._checkpoint = f"{server.state_dir}/checkpoint"

    def adjust(
        self, record: DatabaseRecord, setting: SyncSetting, wanted: SyncSetting
    ) -> DatabaseRecord:
        """Take the steps towards *wanted* that are possible now; return the record."""
        may_have_quorum = setting != wanted or wanted.quorum > 1
        quorum = self._cluster.quorum(record) if may_have_quorum else 1

        while step := rules.next_step(SyncSetting(record.replicas, quorum), setting, wanted):
            if step.what == rules.SETTING:
                setting = step.value
                self._apply_setting(setting)
                continue

            if step.what == rules.PROVE and not self._prove(wanted, was_alone=not record.replicas):
                break

            # Clear the old quorum first, or it would return if the record reverted to this text.
            if quorum > 1:
                self._cluster.store_quorum(record, 1)
            if record.replicas != step.value.nodes:
                previous = record
                record = record._replace(replicas=step.value.nodes)
                self._cluster.store(record, replacing=previous)
            quorum = step.value.quorum
            if quorum > 1:
                self._cluster.store_quorum(record, quorum)
        return record

    def _apply_setting(self, setting: SyncSetting) -> None:
        self._server.configure(replicas=setting.nodes, quorum=setting.quorum)
        if not wait_until(
            lambda: Senders(self._server, ()).text == rules.setting_text(*setting), PROOF_TIMEOUT_S
        ):
            raise ActionFailed(
                "synchronous_standby_names is overridden; run ALTER SYSTEM RESET "
                "synchronous_standby_names"
            )

    def _prove(self, setting: SyncSetting, *, was_alone: bool) -> bool:
        """Return whether only *setting*'s standbys acknowledge commits, and have earlier ones."""

        def senders() -> Senders:
            return Senders(self._server, setting.nodes)

        current = senders()
        if len(current.ends) < setting.quorum or current.impostors:
            return False
        # A walsender that has not read the setting still releases commits for another standby.
        if not wait_until(lambda: senders().counts_only(setting.nodes), PROOF_TIMEOUT_S):
            return False
        if was_alone and not self._has_checkpointer_reloaded(current.loaded_at):
            return False
        end = senders().flushed
        return wait_until(
            lambda: _nth_highest(senders().ends.values(), setting.quorum) >= end, PROOF_TIMEOUT_S
        )

    def _has_checkpointer_reloaded(self, loaded_at: str) -> bool:
        """Return whether a checkpoint has been completed that was requested after the last reload.

        Commits begin to wait only when the checkpointer has read the setting, and only a checkpoint
        shows that. It may take minutes, so it is requested once, and later monitors see its end.
        """
        job = BackgroundJob(self._checkpoint)

        def is_done() -> bool:
            return read(self._checkpoint).split() == [loaded_at, "done"]

        if not job.is_running() and not is_done():
            remove(self._checkpoint)
            commands = (f"SELECT {_LOAD_TIME}", "CHECKPOINT", "SELECT 'done'")
            with open(self._checkpoint, "w") as output:
                fcntl.flock(output, fcntl.LOCK_EX)
                subprocess.Popen(
                    [
                        self._server.parameters.program("psql"),
                        "-XAtqw",
                        "--set=ON_ERROR_STOP=1",
                        *(f"--command={command}" for command in commands),
                        self._server.connection(),
                    ],
                    env=self._server.environment,
                    cwd="/",
                    start_new_session=True,
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=subprocess.DEVNULL,
                )
            wait_until(lambda: not job.is_running(), PROOF_TIMEOUT_S)
        return is_done()
