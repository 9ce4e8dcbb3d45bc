"""The OCF actions of the Redis agent."""

import contextlib
import json
import os
import re
import time
from functools import partial
from typing import Final

from pcsx.common.health import AgentHealth, critical, warning
from pcsx.services.ocf import call as ocf
from pcsx.services.ocf.call import ActionFailed, get_parameter
from pcsx.services.ocf.handover import (
    HANDOVER_ACTIONS,
    VERIFY_S,
    HandoverMarker,
    HandoverPhase,
    ReleasedServer,
    await_success,
)
from pcsx.services.ocf.kill import run_killable
from pcsx.services.ocf.tls import check_encryption, wants_tls
from pcsx.services.redis.adapter import describe_error, describe_server
from pcsx.services.redis.config import renamed_commands
from pcsx.system.polling import wait_until

from .access import find_lockout
from .client import Info, LocalClient, NoAnswer, Rejected
from .cluster import SharedState
from .election import PEER_WAIT_S, DataCopy, ElectionResult, PrimaryRecord, elect
from .encryption import ReplicationTls
from .history import (
    CopyHistory,
    claim_data,
    convert_snapshot,
    disown_data,
    forget_note,
    is_claimed,
    must_load_aof,
    note_snapshot,
)
from .isolation import IsolationWatcher
from .ownership import is_independent
from .process import NOBODY, YES_NO, ServerProcess
from .snapshot import save_snapshot, saves_at_shutdown
from .users import compare_users, describe_users

_ACTIONS: Final = {
    "validate-all": "validate",
    "reload-agent": "validate",  # the monitors apply the new parameters
    **{name: name for name in ("start", "stop", "monitor", "promote", "demote", "notify")},
}
"""The method of `RedisAgent` for each action."""
_HANG_S: Final = 30
"""A server that neither responds nor uses the CPU for this long has failed."""
_ACKNOWLEDGE_S: Final = 3
"""A replica reports its offset every second."""
_UNIT_CHECK_S: Final = 60
_TLS_TRIAL_S: Final = 1
_TLS_RETRY_S: Final = 60
_MONITOR_DELAY_S: Final = 10
"""A monitor that is later than this is taken to have been cancelled."""
_PRIMARY_SCORE: Final = 1000


def _is_listed(task: str, node: str) -> bool:
    return node in get_parameter(f"CRM_meta_notify_{task}_uname").split()


class RedisAgent:
    """One call of the agent. Each action returns its exit code, or raises `ActionFailed`."""

    def __init__(self) -> None:
        self.node = os.environ.get("PCSX_NODE", "")
        self.cluster = SharedState()
        self.timeout_s = int(get_parameter("CRM_meta_timeout", "20000")) / 1000
        self.history = CopyHistory(self.cluster.recall())
        self.server = ServerProcess(self.history.process)
        self.client = LocalClient(self.server.settings, self.server.port)
        self.tls = ReplicationTls(self.server, self.client, self.cluster)
        self.watcher = IsolationWatcher(self.cluster.state_prefix)
        self.is_running = self.server.is_running()
        self.info: Info = {}
        """What the server has last reported."""
        self.marker = HandoverMarker(f"{self.server.data}/pcsx-handover-{self.server.port}")
        self.phase: HandoverPhase = ""

    def _publish(self, copy: DataCopy) -> None:
        self.history.copy = copy
        self.cluster.remember(self.history.text())
        self.cluster.publish_copy(copy)

    def _observe(self) -> Info:
        """Query the server, and update the history."""
        if self.server.identity != self.history.process:
            self.history = CopyHistory("")
            self.history.process = self.server.identity

        info = self.client.info()
        pid = self.server.identity.partition(" ")[0]
        if info["process_id"] != pid:
            raise NoAnswer(f"another server is listening on port {self.server.port}")
        self.info = info
        self.history.observe(info, self.server, time.monotonic())
        return info

    def _is_responding(self) -> bool:
        try:
            return bool(self._observe())
        except (NoAnswer, Rejected) as error:
            return isinstance(error, Rejected) and error.kind != "BUSY"

    def _is_hung(self) -> bool:
        is_idle = self.server.cpu_ticks() == self.history.cpu_ticks
        return is_idle and time.monotonic() - self.history.progress_s > _HANG_S

    def validate(self) -> int:
        is_notified = get_parameter("CRM_meta_notify").lower() in ("true", "yes", "on", "y", "1")
        is_single = get_parameter("CRM_meta_promoted_max", "1") == "1"
        if get_parameter("CRM_meta_clone_max") and not (is_notified and is_single):
            raise ActionFailed("the clone needs promoted-max=1 and notify=true", ocf.NOT_CONFIGURED)
        if get_parameter("persistence", "none") not in ("aof", "none"):
            raise ActionFailed("persistence must be aof or none", ocf.NOT_CONFIGURED)
        if not re.fullmatch("[1-9][0-9]{0,4}", get_parameter("tls_port", "1")):
            raise ActionFailed("tls_port must be a port number", ocf.NOT_CONFIGURED)
        check_encryption()
        self.server.check_installed()
        return ocf.OK

    def start(self) -> int:
        """Start a replica. Loading and synchronizing may take hours, so it does not wait."""
        self.validate()
        if not self.is_running:
            self.tls.prepare_start()
            self._require_aof()
            is_aof = must_load_aof(self.server)
            if self.server.uses_aof and not is_aof:
                is_aof = convert_snapshot(self.server, self.timeout_s / 3)
            self.server.start(self._is_responding, self.timeout_s / 2, is_aof=is_aof)
            with contextlib.suppress(NoAnswer, Rejected):
                wait_until(lambda: self._observe()["loading"] == "0", 1)
            self.history.must_convert = is_aof != self.server.uses_aof

        # A promotion may come before the first monitor, which reports any fault.
        with contextlib.suppress(ActionFailed):
            self._offer_tls()
        return self._check()

    def stop(self) -> int:
        """Stop the server. This succeeds as soon as its process is gone."""
        deadline_s = time.monotonic() + self.timeout_s * 0.8
        with contextlib.suppress(NoAnswer, Rejected):
            if self.is_running and not self._is_hung():
                self.history.write_note(self.server, self._observe())
                self._save_unless_persistent()

        self.server.stop(0 if self._is_hung() else deadline_s - time.monotonic())
        if self.info:
            self.history.write_note(self.server, self.info, has_exited=True)
        self.is_running = False
        self.cluster.withdraw()
        return ocf.OK

    def _save_unless_persistent(self) -> None:
        """Save a snapshot before a stop that could otherwise lose the newest copy of the data."""
        if self.info["aof_enabled"] == "1":
            return

        # A copy that no election has seen may be the only one.
        is_unknown = self.history.copy.keys > 0 and not self.history.copy.term
        is_volatile = not saves_at_shutdown(self.client)
        # With a successor, the data lives on, and the clients would wait for the snapshot.
        is_last = is_volatile and not self._has_successor()
        if not (is_last or is_unknown or self._lacks_aof()):
            return

        is_saved = save_snapshot(self.client, self.timeout_s * 0.6)
        self.history.progress_s = time.monotonic()
        if is_last and is_saved:
            self._record_saved_copy()

    def _has_successor(self) -> bool:
        """Return whether another node is the primary, or becomes it in this transition."""
        successors = set(get_parameter("CRM_meta_notify_promote_uname").split())
        with contextlib.suppress(ActionFailed):  # when in doubt, save
            successors.update(self._find_primaries())
        return bool(successors - {self.node})

    def _record_saved_copy(self) -> None:
        """Make the next election wait for this last primary, and not settle for an old snapshot."""
        with contextlib.suppress(ActionFailed):  # a failed stop would get the node fenced
            record, _ = self.cluster.read_record()
            if record.term and record.primary == self.node and self.node not in record.durable:
                updated = record._replace(durable=record.durable | {self.node})
                self.cluster.store_record(updated, replacing=record)

    def monitor(self) -> int:
        """Return the role, and report score and health. A probe leaves the server as it is."""
        if not self.is_running:
            self.cluster.withdraw()
            return ocf.NOT_RUNNING

        status = self._check(is_probe=ocf.is_probe())
        if not ocf.is_probe():
            self.cluster.publish_offset(self.info)
        return status

    def _check(self, *, is_probe: bool = False) -> int:
        try:
            is_primary = self._observe()["role"] == "master"
            if is_probe and not is_primary:
                if self.node in self._find_primaries():  # it was demoted by hand
                    self.cluster.withdraw()
                return ocf.OK  # it may be a stray server, for which an election must not wait

            if not is_probe:
                self._keep_data_on_disk()
            tls_fault = self._offer_tls() if not ocf.is_probe() else ""

            score, health = self._check_primary(is_probe) if is_primary else self._check_replica()
            health = health.plus(warning(tls_fault))

            if lockout := find_lockout(self.info, self.client):
                fault = critical(lockout) if is_primary else warning(lockout)
                health = health.plus(fault).with_replica({"serves": False})
            if score and not is_primary and (lockout or self.history.lacking_users):
                score = 1  # a failover prefers any other replica that has the same data

            if not is_probe:
                health = health.plus(self._prevent_other_starts(), self._describe_persistence())
            if is_primary and not ocf.is_probe():
                health = health.plus(self._guard_writes())

            self.history.write_note(self.server, self.info)
            self.cluster.report(score, health)
        except (NoAnswer, Rejected) as error:
            self._check_unavailable(error)
        except ActionFailed as error:
            if error.code == ocf.FAILED_PROMOTED:  # otherwise only the daemon does not answer
                raise

        return ocf.PROMOTED if self.history.copy.phase == "primary" else ocf.OK

    def _prevent_other_starts(self) -> AgentHealth:
        """Keep the server from restarting as a primary, with less data than its replicas have."""
        server = self.server
        history = self.history

        # pcsx 0.6 has left adopted servers in their units, and an administrator may start one.
        if not self.phase and time.monotonic() >= history.unit_due_s:
            history.unit_due_s = time.monotonic() + _UNIT_CHECK_S
            history.unit_fault = ""
            try:
                server.unit.take_out(server.pid)
            except (ActionFailed, OSError) as error:
                history.unit_fault = f"systemd may restart or stop it ({error})"
            self.cluster.remember(history.text())

        health = warning(history.unit_fault)
        if server.guard_other_starts():
            return health
        text = (
            f"{server.config} lacks `replicaof {' '.join(NOBODY)}`, so a start outside the "
            "cluster could overwrite the replicas"
        )
        return health.plus(warning(text))

    def _offer_tls(self) -> str:
        # A failed adoption must leave the server as it was.
        return "" if self.phase else self.tls.offer()

    def _guard_writes(self) -> AgentHealth:
        """Keep the process running that pauses writes if this primary is cut off."""
        if self.client.is_allowed("CLIENT", "PAUSE", "never") is False:
            return warning("would lose writes if it were cut off, because CLIENT PAUSE is disabled")

        def watch() -> None:
            client = LocalClient(self.server.settings, self.server.port)
            self.watcher.watch(
                client, self.server.port, lambda: self.cluster.confirm_primary(self.node)
            )

        interval_s = int(get_parameter("CRM_meta_interval")) / 1000
        try:
            self.watcher.renew(interval_s + _MONITOR_DELAY_S, watch)
        except OSError as error:  # the server itself is working, so this is no failure
            return warning(f"would lose writes if it were cut off, for lack of a watcher ({error})")
        return AgentHealth()

    def _require_aof(self) -> bool:
        """Turn the AOF on in the file if the resource calls for it; return whether it was off."""
        if get_parameter("persistence") != "aof" or self.server.uses_aof or self.phase:
            return False

        is_aof_current = self.info.get("aof_enabled") == "1"
        return (is_aof_current or note_snapshot(self.server)) and self.server.enable_aof()

    def _describe_persistence(self) -> AgentHealth:
        if get_parameter("persistence") != "aof" or self.server.uses_aof or self.phase:
            return AgentHealth()
        return warning(f"cannot add `appendonly yes` to {self.server.config}")

    def _lacks_aof(self) -> bool:
        return self.server.uses_aof and self.info["aof_enabled"] == self.info["loading"] == "0"

    def _keep_data_on_disk(self) -> None:
        """Apply the file's `appendonly`. If only a restart can, save snapshots until then."""
        history = self.history
        if self._require_aof():
            history.must_convert = True
            self.cluster.remember(history.text())

        with contextlib.suppress(Rejected):  # the health reports what INFO shows
            if history.must_convert and self.info["loading"] == "0":
                self.client.call("CONFIG", "SET", "appendonly", YES_NO[self.server.uses_aof])
                history.must_convert = False
                self._observe()
        # Where CONFIG works, an administrator has turned the AOF off, perhaps to spare the disk.
        is_renamed = "CONFIG" in renamed_commands(self.server.settings)
        if self._lacks_aof() and (is_renamed or not self.client.running_settings("appendonly")):
            pause_s = 10 * max(0.5, int(self.info["rdb_last_bgsave_time_sec"]))
            is_due = time.monotonic() - history.saved_s > pause_s
            if is_due and self.info["rdb_changes_since_last_save"] != "0":
                history.saved_s = time.monotonic()
                with contextlib.suppress(Rejected):
                    self.client.call("BGSAVE")

    def _check_unavailable(self, error: NoAnswer | Rejected) -> None:
        """Keep the role of a server that is busy or rejects the login. Fail if it hangs."""
        history = self.history
        ticks = self.server.cpu_ticks()
        copy = self.history.copy
        if isinstance(error, Rejected) or ticks != history.cpu_ticks:
            history.progress_s = time.monotonic()
            history.cpu_ticks = ticks
        is_primary = copy.phase == "primary"
        has_failed = self._is_hung() or not self.server.is_running()
        with contextlib.suppress(ActionFailed):
            former = self.cluster.read_copies().get(history.source)
            if former and former.phase == "detached":  # as in `_detach`
                copy = copy._replace(is_current=copy.has_same_data(former))
            self._publish(copy if is_primary else copy._replace(phase="unavailable"))
            score = _PRIMARY_SCORE if is_primary and not has_failed else None
            self.cluster.report(score, describe_error(error, self.server.config))
        if has_failed:
            raise ActionFailed(str(error), ocf.FAILED_PROMOTED if is_primary else ocf.FAILED)

    def _check_primary(self, is_probe: bool) -> tuple[int | None, AgentHealth]:
        record, _ = self.cluster.read_record()
        copy = self.history.copy

        # Without a record of our own, this is the primary that the stock agent has left running.
        is_recorded = record.primary == self.node and (copy.is_live or not record.term)
        is_record_lost = copy.phase == "primary" and copy.term > record.term
        is_known = is_recorded or is_record_lost or (self.phase == "adopting" and not record.term)

        if not (is_known or (is_probe and self._is_manual_successor())):
            # Its writes are not in the cluster's history, so its offset must not win an election.
            forget_note(self.server)
            self._publish(DataCopy(replid=copy.replid, keys=copy.keys))
            self.cluster.report(None, AgentHealth())
            raise ActionFailed("the cluster has not promoted this primary", ocf.FAILED_PROMOTED)

        # A manual successor begins a new term.
        term_min = record.term if is_known else record.term + 1
        term = max(copy.term, term_min, 1)
        self.history.copy = copy._replace(phase="primary", term=term, is_live=True, is_current=True)
        self.history.lacking_users = self.history.extra_users = ()
        self.cluster.remember(self.history.text())

        if not is_probe:  # a probe's result may be ignored, so no replica may act on it
            self._publish(self.history.copy)
            self._store_record(record, term)
            self.cluster.clear_choice()  # it would decide the next failover too

        # A test write would wait, and so delay the demotion.
        if self.watcher.is_pausing():
            health = critical("has paused writes, because it cannot reach its replicas")
            return _PRIMARY_SCORE, health.with_replica({"serves": False, "is_current": True})
        return _PRIMARY_SCORE, describe_server(self.info, self.client)

    def _is_manual_successor(self) -> bool:
        """Return whether someone has promoted it in maintenance mode, in place of the primary."""
        # Without `replicaof` in the file, it may merely have been started, with old data or none.
        is_deliberate = "replicaof" in self.server.settings
        return is_deliberate and wait_until(lambda: self._find_primaries().keys() <= {self.node}, 5)

    def _find_primaries(self) -> dict[str, DataCopy]:
        return {
            n: copy for n, copy in self.cluster.read_copies().items() if copy.phase == "primary"
        }

    def _store_record(self, record: PrimaryRecord, term: int, *, is_chosen: bool = False) -> None:
        known = {node: copy for node, copy in self.cluster.read_copies().items() if copy.replid}
        # A node stays listed as durable until a copy that it has published says otherwise.
        # An administrator who has chosen this node has given up the others.
        unreported = frozenset() if is_chosen else record.durable - known.keys()
        durable = unreported | {node for node, copy in known.items() if copy.is_durable}
        if (updated := PrimaryRecord(term, self.node, durable)) != record:
            self.cluster.store_record(updated, replacing=record)

    def _check_replica(self) -> tuple[int | None, AgentHealth]:
        """Follow the primary. If there is none, detach and take part in the election."""
        history = self.history
        copies = self._read_other_copies()
        info = self.info
        score = max(1, 200 - int(info["slave_priority"]))
        primaries = [node for node, copy in copies.items() if copy.phase == "primary"]
        # The primary's daemon may only be restarting. If its node is lost, a notification follows.
        has_silent_source = history.source != "" and history.source not in copies
        is_fed = info["master_link_status"] == "up" and has_silent_source

        if primaries and not ocf.is_probe():  # never while clients wait for a promotion
            compare_users(history, info, self.client)

        if info["loading"] == "1":
            self._publish(history.copy._replace(phase="loading", is_current=False))
        elif primaries:
            self._follow(primaries[0], copies[primaries[0]])
        elif is_fed:
            self._publish(history.copy._replace(phase="following"))
        else:
            self._detach()
            # Replicas that are about to detach are awaited only before the promotion.
            result = self._elect(waited_min_s=PEER_WAIT_S)
            return (score if result.is_allowed else None), self._explain(result)

        health = describe_server(self.info, self.client)
        copy = history.copy
        if not copy.is_current:
            health = health.plus(warning("" if health.severity else "is behind its primary"))
            health = health.with_replica({"is_current": False})
        health = health.plus(describe_users(history), self._explain_missing_link())
        is_promotable = copy.is_current and not copy.is_excluded
        return (score if is_promotable else None), health

    def _explain_missing_link(self) -> AgentHealth:
        """Point to the likely cause that `describe_server` cannot see without CONFIG."""
        info = self.info
        is_down = info["master_link_status"] != "up" and info["master_sync_in_progress"] == "0"
        if wants_tls() and not self.phase and info["master_port"] == self.server.port:
            return warning("still replicates in clear text; check the primary's TLS port")
        if wants_tls() and is_down:
            return AgentHealth("check that it can reach the primary's TLS port")

        is_suspect = is_down and not ocf.is_probe() and "masterauth" in self.server.settings
        if is_suspect and not self.client.running_settings("masterauth"):
            return AgentHealth("if masterauth was edited after its start, it needs a restart")
        return AgentHealth()

    def _read_other_copies(self) -> dict[str, DataCopy]:
        return {n: copy for n, copy in self.cluster.read_copies().items() if n != self.node}

    def _follow(self, node: str, primary: DataCopy) -> None:
        self.history.follow(node, primary, time.monotonic())
        info = self.info
        is_linked = info["master_host"] == node and info["master_link_status"] == "up"
        is_clear = (info["master_host"], info["master_port"]) == (node, self.server.port)

        if not wants_tls() or self.phase:
            if not is_clear:
                self._connect(node, self.tls.prepare_clear_link())
        elif is_clear and (is_linked or info["master_sync_in_progress"] == "1"):
            if is_linked:
                self._try_tls(node)
        elif not is_linked and (port := self.tls.prepare_encrypted_link(node)):
            self._connect(node, port)

        self.history.compare(primary, self.info, time.monotonic())
        self._publish(self.history.copy._replace(phase="following"))

    def _connect(self, node: str, port: str, wait_s: float = 0.1) -> None:
        if (self.info["master_host"], self.info["master_port"]) == (node, port):
            return

        self._publish(self.history.copy._replace(phase="following"))  # no longer final
        self.client.call("REPLICAOF", node, port)
        wait_until(lambda: self.client.info()["master_link_status"] == "up", wait_s)
        self._observe()

    def _try_tls(self, node: str) -> None:
        """Switch a working link to TLS, and back if a firewall would cost the replica."""
        history = self.history
        if time.monotonic() < history.tls_due_s:
            return
        if not (port := self.tls.prepare_encrypted_link(node)):
            return

        history.tls_due_s = time.monotonic() + _TLS_RETRY_S
        self._connect(node, port, _TLS_TRIAL_S)
        if self.info["master_link_status"] != "up" and self.info["master_sync_in_progress"] == "0":
            self._connect(node, self.tls.prepare_clear_link(), _TLS_TRIAL_S)

    def _detach(self) -> None:
        """Make the offset final. A primary that was demoted first gets to send the rest."""
        history = self.history
        deadline_s = time.monotonic() + self.timeout_s / 2
        former = self._read_other_copies().get(self.info["master_host"], DataCopy())
        is_demoted = former.phase == "detached" and former.is_live
        while is_demoted and history.copy.position < former.position:
            if time.monotonic() > deadline_s or not self._receives_more():
                break
        self.client.call("REPLICAOF", *NOBODY)
        self._observe()
        if history.copy.phase != "detached":
            history.detached_s = time.monotonic()
            history.source = ""
        # If the former primary stops now, only this shows that a promotion would lose writes.
        is_current = history.copy.has_same_data(former) if is_demoted else history.copy.is_current
        self._publish(history.copy._replace(phase="detached", is_current=is_current))

    def _receives_more(self) -> bool:
        before = self.history.copy.position
        return wait_until(lambda: self._observe() and self.history.copy.position > before, 1)

    def _elect(self, waited_min_s: float = 0) -> ElectionResult:
        record, chosen = self.cluster.read_record()
        copies = self.cluster.read_copies()
        waited_s = max(waited_min_s, time.monotonic() - self.history.detached_s)
        return elect(record, copies | {self.node: self.history.copy}, self.node, chosen, waited_s)

    def _await_election(self) -> ElectionResult:
        """Return the result once all final offsets are known. A loser withdraws its score."""
        wait_until(lambda: not self._elect().pending, PEER_WAIT_S)
        if not (result := self._elect()).is_allowed:
            self.cluster.report(None, self._explain(result))
        return result

    def _explain(self, result: ElectionResult) -> AgentHealth:
        if result.is_allowed or not result.best:
            text = ""
        elif awaited := result.pending or result.absent:
            text = f"is waiting for {' and '.join(awaited)}, which may have newer data"
            if not result.pending:
                text += (
                    f". To accept that loss: pcsx property set {self.cluster.choice}={result.best}"
                )
        else:
            text = f"leaves the promotion to {result.best}"
        health = describe_server(self.info | {"master_link_status": "up"}, self.client)
        return health.plus(warning(text)).with_replica({"is_current": result.is_allowed})

    def notify(self) -> int:
        """Follow a new primary, or detach. If the wrong replica is planned, the plan changes."""
        with contextlib.suppress(ActionFailed):  # the monitor reports a failed server
            if self.is_running:
                self._prepare_for_next_primary()
        return ocf.OK

    def _prepare_for_next_primary(self) -> None:
        has_primary = bool(self._find_primaries())
        try:
            if has_primary or not self._is_loaded_replica():
                self._check()
                return
            self._detach()
            # The other scores stay as they are, because each change would restart the transition.
            if get_parameter("CRM_meta_notify_type") == "pre" and _is_listed("promote", self.node):
                self._await_election()
        except (NoAnswer, Rejected) as error:
            self._check_unavailable(error)

    def _is_loaded_replica(self) -> bool:
        """Query the server; return whether it is a replica that has finished loading its data."""
        info = self._observe()
        return info["role"] == "slave" and info["loading"] == "0"

    def promote(self) -> int:
        """Become the primary, unless another server has more data."""
        if self._observe()["role"] != "master":
            self._detach()
            if not (result := self._await_election()).is_allowed:
                raise ActionFailed(f"cannot be promoted ({self._explain(result).text})")
            record, chosen = self.cluster.read_record()
            copies = self.cluster.read_copies()
            term = 1 + max(record.term, self.history.copy.term, *(c.term for c in copies.values()))
            # Recorded first, or a crash would leave the cluster trusting the previous primary.
            self._store_record(record, term, is_chosen=bool(chosen))
            self.client.call("REPLICAOF", "NO", "ONE")
            self.history.copy = self.history.copy._replace(phase="primary", term=term, is_live=True)
            self.cluster.remember(self.history.text())
        return ocf.OK if self._check() == ocf.PROMOTED else ocf.FAILED

    def demote(self) -> int:
        """Reject writes from now on. The replicas stay connected, and receive the last ones."""
        if not self.is_running:
            return self.stop()  # a failure would hide the crash, which the monitor reports

        try:
            wait_until(lambda: self._is_hung() or self._is_responding(), self.timeout_s / 5)
            drops_replicas = self.info.get("redis_version", "").startswith("6.")
            if drops_replicas:
                self._feed_replicas()
            self.client.call("REPLICAOF", *NOBODY)
            self._observe()
        except NoAnswer, Rejected:
            self.timeout_s /= 2
            self.stop()  # a shutdown needs no login, and also waits for the replicas
            return ocf.OK if _is_listed("stop", self.node) else self.start()

        with contextlib.suppress(ActionFailed):  # it is read-only, whatever else fails
            self._detach()
            for kind in ("normal", "pubsub"):  # so that they reconnect, to the next primary
                self.client.call("CLIENT", "KILL", "TYPE", kind)
        if drops_replicas:
            with contextlib.suppress(ActionFailed):  # the pause also ends at its timeout
                self.client.call("CLIENT", "UNPAUSE")
        return ocf.OK

    def _feed_replicas(self) -> None:
        """Hold back writes until the replicas have all, or have stopped making progress.

        Redis 6 disconnects them at the demotion, and one that is behind could not be promoted.
        """

        def read_lags() -> list[int]:
            info = self._observe()
            offsets = re.findall(r"state=online,offset=(\d+)", " ".join(info.values()))
            return [int(info["master_repl_offset"]) - int(offset) for offset in offsets]

        def catches_up() -> bool:
            lag = sum(read_lags())
            return lag > 0 and wait_until(lambda: sum(read_lags()) < lag, _ACKNOWLEDGE_S)

        with contextlib.suppress(Rejected):  # the election still protects the last writes
            pause_ms = self.timeout_s * 500  # half of the timeout
            self.client.call("CLIENT", "PAUSE", f"{pause_ms:.0f}", "WRITE")
            wait_until(lambda: not catches_up(), self.timeout_s / 3)


def _hand_over(agent: RedisAgent, action: str) -> int | None:
    """Run an action of a handover; return None for one that is as usual."""
    server = agent.server
    marker = agent.marker
    match action, agent.phase:
        case "inspect", _:
            with ocf.as_caller():  # imported late, because it would slow every monitor
                from .existing import describe_existing

            server.check_installed()
            print(json.dumps(describe_existing(server, agent.client)))
        case "adopt-begin", _:
            _forget_history(agent)
            marker.set("adopting")
        case "adopt-end", _:
            # Not earlier, because a failed adoption leaves the server as it was.
            if agent.is_running:
                server.unit.take_out(server.pid)
            marker.clear()
        case "release-check" | "release" | "handover-verify", _:
            _release(agent, action)
        case "demote" | "stop", _:
            if agent.phase == "adopting":
                with contextlib.suppress(OSError):  # a failed stop would get the node fenced
                    server.remove_guard()
                    marker.set("released")
                _forget_history(agent)
                marker.forget_records()
            agent.cluster.withdraw()
        case ("start", _) | ("promote", "released"):
            # With less data than before, it would overwrite the former manager's replicas.
            raise ActionFailed("the server is not started during a handover", ocf.NOT_INSTALLED)
        case _, "adopting":
            return None
        case "monitor", "released":
            return ocf.NOT_RUNNING
    return ocf.OK


def _spare_independent_data(agent: RedisAgent, action: str) -> int | None:
    """Answer for a node whose data is not the cluster's; return None if the action may run."""
    server = agent.server
    history = agent.history
    if is_claimed(server) or not (agent.is_running or action == "start"):
        return None

    is_managed = agent.is_running and history.run_id and history.process == server.identity
    try:
        is_spared = not is_managed and is_independent(
            server, agent.client, agent.cluster, agent.node
        )
    except ActionFailed:
        if action != "stop":
            raise
        return None  # a failed stop would get the node fenced, and the next start checks again

    if not is_spared:
        if action != "monitor" or not ocf.is_probe():  # a probe changes nothing
            claim_data(server)
        return None

    if action in ("start", "promote"):
        raise ActionFailed(
            f"{server.data} has data that is not the cluster's. To make this node a replica, stop "
            "any server there, move the files aside, and run pcsx resource cleanup",
            ocf.NOT_INSTALLED,
        )
    agent.cluster.withdraw()
    return ocf.NOT_RUNNING if action == "monitor" else ocf.OK


def _forget_history(agent: RedisAgent) -> None:
    """Forget the terms of this cluster, which would outrank those after a later adoption."""
    disown_data(agent.server)
    agent.cluster.remember("")


def _release(agent: RedisAgent, action: str) -> None:
    """Run one of the actions of a release."""
    with ocf.as_caller():  # imported late, because it would slow every monitor
        from .release import RedisRelease

    release = RedisRelease(agent.server, agent.client, agent.tls, agent.node, agent.timeout_s)
    if action == "release-check":
        if agent.marker.read_phase() != "released":  # an interrupted release leaves it read-only
            release.check()
        print(json.dumps(ReleasedServer(unit=release.find_unit(), fault="")))
    elif action == "release":
        agent.marker.set("released")
        print(json.dumps(release.release()))
        _forget_history(agent)
    else:
        await_success(release.verify, min(VERIFY_S, agent.timeout_s / 2))


def _kill() -> None:
    """Kill the server. The next start loads what it has written to its files, as after a crash."""
    agent = RedisAgent()
    agent.marker.refuse_kill()
    if not agent.is_running:
        return

    # Only the daemon could tell whether such a server is the cluster's.
    if not is_claimed(agent.server) and agent.history.process != agent.server.identity:
        raise ActionFailed("this server was started outside of the cluster")
    agent.server.kill()


def main(action: str) -> int:
    """Run *action*, and return the exit code."""
    return run_killable(action, _perform, _kill)


def _perform(action: str) -> int:
    actions = {name: partial(_dispatch, name) for name in (*_ACTIONS, *HANDOVER_ACTIONS)}
    return ocf.run_action(action, actions, os.path.dirname(__file__))


def _dispatch(action: str) -> int:
    agent = RedisAgent()
    if action not in ("validate-all", *HANDOVER_ACTIONS):
        agent.phase = agent.marker.read_phase()

    code = None
    if agent.phase or action in HANDOVER_ACTIONS:
        code = _hand_over(agent, action)
    elif action != "validate-all":
        code = _spare_independent_data(agent, action)
    if code is not None:
        return code

    return int(getattr(agent, _ACTIONS[action])())
