"""`volume release`: turn a volume back into plain directories.

The service and the volume are stopped by temporary changes, and the volume is not written to. So
if the command dies before its one lasting commit, the cluster starts both again as they were.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from posixpath import dirname
from typing import Final

from pcsx.catalog.volume import AGENT
from pcsx.change.intent import Intent
from pcsx.cib.changes.equivalence import without
from pcsx.cib.document import Cib
from pcsx.cib.edit import read, resources
from pcsx.cib.edit.confinement import confine
from pcsx.cib.edit.delete import delete
from pcsx.cib.edit.properties import set_properties
from pcsx.errors import Failed, Finding, PcsxError
from pcsx.protocol import GetStatus
from pcsx.services.volume.configured import ConfiguredVolume, find_services, format_size
from pcsx.services.volume.integrity import integrity_name
from pcsx.services.volume.record import record_name
from pcsx.services.volume.settings import storage_directory
from pcsx.services.volume.suitability import HEADROOM_BYTES, inspect_node
from pcsx.shell.agents.machine_facts import facts_of
from pcsx.shell.change.temporary import STOPPED, commit_step, temporary_change
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.output.running import nodes_of, primitives_of, read_now
from pcsx.shell.procedures.blockers import Blocker
from pcsx.shell.procedures.session import ProcedureSession, require
from pcsx.shell.services.databases.handover import AgentCaller, failure_of
from pcsx.shell.services.volume.commands.lookup import find_primary, find_volume, read_instances
from pcsx.text.listing import listed

RENEW_S: Final = 1.0
_STEP_S: Final = 600
_COPY_S: Final = 24 * 3600
_UNCHANGED: Final = "The data stays on the volume, and the service starts again."


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("release", usage="[ID]", intent=Intent.WAITS_ITSELF | Intent.STOPS)(release)


def release(run: Run, words: list[str]) -> None:
    """Turn a volume back into plain directories, on the node where it is mounted.

    The service is stopped while its data is copied, and then runs only on that node. The other
    nodes get empty directories. The volume's files are kept until you delete them. If the command
    is interrupted, the service starts on the volume again.

    \b
    Example:
        pcsx volume release shop
    """
    VolumeRelease(run, find_volume(run.cib(), *words)).carry_out()


class VolumeRelease:
    """The release of a *volume*. Creating it raises `Failed` if it could not succeed."""

    def __init__(self, run: Run, volume: ConfiguredVolume) -> None:
        self._run = run
        self._volume = volume
        self._session = ProcedureSession(run, is_procedure=False)
        self._services = find_services(run.cib(), volume, datetime.now(UTC))

        params = {"name": volume.name, "directories": ",".join(volume.moved_in)}
        self._caller = AgentCaller(AGENT.name, volume.primitive, params)

        instances = read_instances(run, volume)
        self._node = find_primary(instances)
        self._check_state()

        state = instances[self._node].state
        if state and state["size_bytes"] and state["free_bytes"] is not None:
            self._check_space(state["size_bytes"] - state["free_bytes"])

    def _check_state(self) -> None:
        volume = self._volume
        if self._run.confirm_s:
            raise Failed("--confirmed does not apply, because a release cannot be undone")
        if not volume.moved_in and volume.record is not None:
            hint = f"To remove it, run: pcsx resource delete {volume.id}"
            raise Failed(f"no data has been moved onto {volume.id}", hint)
        if not self._node:
            hint = f"It must be running. To see why it is not, run: pcsx why {volume.id}"
            raise Failed(f"{volume.id} is not mounted on any node", hint)

        work = read_now(self._run.cib())
        for id in (*self._services, volume.id):
            if not all(primitive.managed for primitive in primitives_of(work, id)):
                raise Failed(f"{id} is unmanaged or in maintenance, so it cannot be stopped")

    def _check_space(self, used_bytes: int) -> None:
        parents = sorted({dirname(path) for path in self._volume.moved_in})
        inspection = inspect_node(facts_of(self._node), parents)

        parent = max(parents, key=lambda path: inspection["directories"][path]["free_bytes"])
        free_bytes = inspection["directories"][parent]["free_bytes"]
        if free_bytes < used_bytes + HEADROOM_BYTES:
            text = (
                f"the data needs {format_size(used_bytes + HEADROOM_BYTES)} on {self._node}, but "
                f"{format_size(free_bytes)} is free in {parent}"
            )
            error = Finding.error("volume-size", self._volume.id, text, force="volume-size")
            self._run.judge([error])

    def carry_out(self) -> None:
        """Copy the data out, delete the volume's resources, and report what is left."""
        run = self._run
        volume = self._volume
        run.give({"id": volume.id, "node": self._node, "directories": volume.moved_in})
        if not run.acts(f"copy {listed(volume.moved_in)} to the own disk of {self._node}"):
            return

        work = read_now(run.cib())
        running = [
            id for id in self._services if any(rsc.active for rsc in primitives_of(work, id))
        ]

        with temporary_change(run, self._stop_services, _COPY_S + 4 * _STEP_S):
            self._await_stop(self._services)
            self._session.report(f"Copying the data on {self._node} ...")
            self._call("release-copy", _COPY_S)

            with temporary_change(run, self._stop_volume, 3 * _STEP_S):
                self._await_stop([volume.id])
                self._call("release-finish", _STEP_S)
                commit_step(run, self._delete_volume, force=("*",))

            sealed = self._unseal_others()

        self._report(sealed)
        self._session.settle(_STEP_S)
        for id in running:
            if not nodes_of(self._session.cib(), id):
                raise Failed(f"the data has been released, but {id} has not started", "pcsx status")

    def _stop_services(self, cib: Cib) -> Cib:
        return resources.disable(cib, self._services, spelling=STOPPED)

    def _stop_volume(self, cib: Cib) -> Cib:
        return resources.disable(cib, [self._volume.id], spelling=STOPPED)

    def _await_stop(self, ids: list[str]) -> None:
        def find_active() -> Blocker | None:
            cib = self._session.cib()
            for id in ids:
                if nodes := nodes_of(cib, id):
                    return Blocker(f"{id} is still running on {nodes[0]}", _UNCHANGED)
            return None

        require(find_active, _STEP_S)

    def _call(self, action: str, limit_s: int) -> None:
        with self._keeping_lease():
            reply = self._caller.call(action, self._node, limit_s)
        if reason := failure_of(reply):
            raise Failed(f"on {self._node}, {reason}", _UNCHANGED)

    @contextmanager
    def _keeping_lease(self) -> Iterator[None]:
        """Keep sending requests. Without any, the cluster would soon start the service again."""
        is_over = threading.Event()

        def renew() -> None:
            while not is_over.wait(RENEW_S):
                with suppress(PcsxError):  # `_delete_volume` notices a lease that has ended
                    self._run.source.call(GetStatus())

        thread = threading.Thread(target=renew, daemon=True)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()

    def _delete_volume(self, cib: Cib) -> Cib:
        # A service that has run again has written to the volume, and the copy lacks that.
        for id in (*self._services, self._volume.id):
            if read.meta(cib, id).get("target-role") != STOPPED:
                raise Failed(f"{id} was enabled during the release", _UNCHANGED)

        # The recipe's `nodes=` is this constraint, so a later update can replace it.
        for id in self._services:
            cib = without(cib, [f"{id}-nodes"])
            cib = confine(cib, f"{id}-nodes", id, self._node, only_promoted=False)

        cib = delete(cib, self._volume.id).cib
        record_names = (record_name(self._volume.name), integrity_name(self._volume.name))
        return set_properties(cib, dict.fromkeys(record_names, ""))

    def _unseal_others(self) -> list[str]:
        """Unseal the directories on the other nodes; return those where that has failed."""
        sealed = []
        for node in sorted({*read.node_names(self._session.cib())} - {self._node}):
            try:
                if failure_of(self._caller.call("release-unseal", node)):
                    sealed.append(node)
            except PcsxError:
                sealed.append(node)
        return sealed

    def _report(self, sealed: list[str]) -> None:
        run = self._run
        volume = self._volume
        run.print(f"The data is in {listed(volume.moved_in)} on {self._node}, without a mirror.")
        for id in self._services:
            run.print(f"{id} can now run only there, as with nodes={self._node}.")

        place = volume.device or storage_directory(volume.name)
        holders = sorted(volume.record.nodes) if volume.record else [self._node]
        run.print(f"The volume's copies are kept in {place} on {listed(holders)}.")

        if sealed:
            paths = " ".join(volume.moved_in)
            text = f"the directories may still be sealed on {listed(sealed)}"
            run.warn(text, subject=volume.id, hint=f"To unseal them, run there: chattr -i {paths}")
