"""What the volume agent finds on a simulated machine, in place of its storage tools."""

import contextlib
import os
import pkgutil
from collections.abc import Iterator
from dataclasses import dataclass, field
from importlib import import_module
from types import SimpleNamespace
from typing import Final

from pcsx.daemon.requests.tools import facts_of
from pcsx.protocol import Tool
from pcsx.services.filesystem.probe import WriteProbe, WriteState
from pcsx.services.ocf import tools
from pcsx.services.ocf.call import FAILED, OK, ActionFailed
from pcsx.services.volume import agent
from pcsx.services.volume.agent.backing import Disks
from pcsx.services.volume.agent.mounts import Space
from pcsx.services.volume.decisions import DiskState, LocalCopy, MirrorState
from pcsx.tools.call import ToolCall, answer
from pcsx.tools.exits import DISCONNECTED
from tests.sim.drbd import BackingDisk
from tests.sim.programs import Program
lazy from tests.sim.volumes import Volumes

SIZE: Final = 1 << 30
FLUSHER: Final = "flusher"
"""Set in `VolumeFiles.run` while the process that increments the counter is running."""
_EPOCH_S: Final = 1_800_000_000
_TOOL_MS: Final = 60_000
_QUERIES: Final = {"--query", "--partition", "--quorum", "nodelist", "totem.cluster_name"}
_MODULES: Final = [
    import_module(f"{agent.__name__}.{name}")
    for _, name, _ in pkgutil.iter_modules(agent.__path__)
    if name != "__main__"
]


@dataclass
class VolumeFiles:
    """One machine's files. A power cut erases `run`, `mounts` and `cleanup`."""

    local: LocalCopy = field(default_factory=LocalCopy)
    backing: BackingDisk = field(default_factory=BackingDisk)
    set_aside: list[BackingDisk] = field(default_factory=list)
    restores: int = 0
    """How often a backup has replaced the files."""
    pending_blocks: dict[int, bytes] = field(default_factory=dict)
    kept_blocks: dict[int, bytes] = field(default_factory=dict)
    has_original: bool = False
    """Whether the directory had files before there was a volume."""
    run: dict[str, str] = field(default_factory=dict)
    mounts: list[str] = field(default_factory=list)
    cleanup: dict[str, str] | None = None
    """The variables of the stop that is running in the background after a kill."""


def _ignore(*methods: str, **attributes: object) -> SimpleNamespace:
    """Return an object whose *methods* do nothing."""
    return SimpleNamespace(**dict.fromkeys(methods, lambda *_: None), **attributes)


class Surroundings:
    """The system, as one process of the agent sees it. Each change takes a little time."""

    def __init__(self, volumes: Volumes, program: Program, env: dict[str, str]) -> None:
        self._volumes = volumes
        self._cluster = volumes.cluster
        self._program = program
        self._machine = program.machine
        self._files = volumes.files[program.machine.id]
        self._env = env
        self._limit_ms: int | None = None
        self.exit_reason = ""

        replacements = self._replacements()
        self._patches = [(os, "environ", env), (tools, "_call", self._call_tool)]
        self._patches += [
            (module, name, value)
            for module in _MODULES
            for name, value in replacements.items()
            if name in vars(module)
        ]

    @contextlib.contextmanager
    def installed(self) -> Iterator[None]:
        originals = [(owner, name, getattr(owner, name)) for owner, name, _ in self._patches]
        for owner, name, value in self._patches:
            setattr(owner, name, value)
        try:
            yield
        finally:
            for owner, name, value in originals:
                setattr(owner, name, value)

    def _replacements(self) -> dict[str, object]:
        files = self._files
        return {
            "Backing": lambda settings: self._backing(),
            "Mirror": lambda name: self._mirror(),
            "RunState": lambda name: SimpleNamespace(
                directory="/run", get=lambda key: files.run.get(key, ""), set=self._remember
            ),
            "mounts": SimpleNamespace(
                create_file_system=self._work,
                grow_file_system=self._work,
                mount=self._mount,
                mount_points=lambda device: files.mounts,
                measure=lambda root: Space(SIZE, SIZE, 100),
                unmount_all=self._unmount,
                end_users=self._work,
            ),
            "VolumeMapping": lambda name, mirror: _ignore(
                "count_sectors", "create", "remove", "tend", device=mirror
            ),
            "DataSets": lambda name: _ignore("forget_copied_files", "settle"),
            "steady_mounts": contextlib.nullcontext,
            "package_scripts": _ignore("register", "unregister", "is_dpkg_running"),
            "time": SimpleNamespace(
                time=lambda: _EPOCH_S + self._cluster.now_ms / 1000,
                monotonic=lambda: self._cluster.now_ms / 1000,
                sleep=lambda duration_s: self._program.sleep(int(duration_s * 1000)),
            ),
            "ReplacedBlocks": lambda name: self._replaced_blocks(),
            "read_counter": lambda device: files.backing.counter,
            "find_marked_blocks": lambda *_: iter(sorted(files.backing.marked)),
            "read_blocks": lambda device, numbers: {
                number: b"written" if number in files.backing.writes else b"" for number in numbers
            },
            "keep_flushing": lambda *_: self._remember(FLUSHER),
            "bind": lambda root, directory: files.mounts.append(directory),
            "probe_writes": lambda *_, **__: WriteProbe(WriteState.WRITABLE),
            "create_token": self._volumes.create_token,
            "print_exit_reason": self._note_exit_reason,
            "_time_limit": self._time_limit,
            "run_killable": self._run_killable,
            "move_in": self._work,
            "has_files": lambda directory: files.has_original,
            **dict.fromkeys(_WITHOUT_EFFECT, lambda *_, **__: None),
        }

    def _run_killable(self, action: str, perform, kill) -> int:
        """Stand in for the function of that name, which locks a file and forks."""
        files = self._files
        if action != "stop" or self._env.get("PCSX_KILL") != "1":
            while files.cleanup is not None and files.cleanup is not self._env:
                self._program.sleep(50)
            return perform(action)

        try:
            kill()
        except ActionFailed as failure:
            self._note_exit_reason(failure)
            return FAILED

        if files.cleanup is None:
            self._volumes.clean_up(self._machine, self._env)
        return OK

    def _work(self, *_: object) -> None:
        self._program.sleep(self._volumes.chance.choice((5, 5, 5, 20, 300)))

    def _note_exit_reason(self, reason: object) -> None:
        self.exit_reason = str(reason)

    def _remember(self, key: str, value: str = "yes") -> None:
        self._program.check_alive()
        self._files.run[key] = value

    # The cluster

    @contextlib.contextmanager
    def _time_limit(self, seconds: int) -> Iterator[None]:
        self._limit_ms = self._cluster.now_ms + 1000 * seconds
        try:
            yield
        finally:
            self._limit_ms = None

    def _call_tool(self, _: str, name: str, words: tuple[str, ...]) -> tuple[int, str, str]:
        self._program.check_alive()
        machine = self._machine
        if machine.member is None:
            return DISCONNECTED, "", "no daemon"

        # Most calls are queries, and sending them through the daemon would triple a seed's time.
        if not _QUERIES.isdisjoint(words):
            result = answer(ToolCall(name, words, self._env, facts_of(machine.member)))
            if name == "crm_attribute" and self._volumes.chance.random() < 0.1:
                self._work()
            return result.status, result.stdout, result.stderr

        boots = machine.boots
        until_ms = self._limit_ms or self._cluster.now_ms + _TOOL_MS
        call = self._cluster.ask(machine.id, Tool(name, words, (("PCSX_NODE", machine.name),)))
        pause_ms = 5
        while not call.done and machine.boots == boots and self._cluster.now_ms < until_ms:
            self._program.sleep(pause_ms)
            pause_ms = min(2 * pause_ms, 200)

        if call.ok is None:
            return DISCONNECTED, "", "the call has failed"
        return call.ok["status"], call.ok["stdout"], call.ok["stderr"]

    # The disk

    def _backing(self) -> SimpleNamespace:
        files = self._files

        def prepare(needed_bytes: int, *, keeps_old: bool) -> None:
            self._work()
            old = files.backing
            files.local = LocalCopy()
            files.backing = BackingDisk(changes=old.changes + 1)
            if keeps_old:
                files.set_aside.append(old)
            else:
                files.backing.writes = set(old.writes)
                files.backing.counter = old.counter

        def set_token(token: str) -> None:
            self._work()
            files.local = LocalCopy(token)

        def save(record) -> None:
            self._work()
            old = files.local.saved
            if old is None or old.origin != record.origin or old.revision < record.revision:
                files.local = files.local._replace(saved=record)

        return SimpleNamespace(
            file_system_id="",
            read_copy=lambda: files.local,
            disks=lambda: None,
            attach=lambda: Disks("data", "metadata"),
            fingerprint=lambda: f"{files.local.token}-{files.backing.changes}",
            create_canary=lambda: None,
            identify_files=lambda: str(files.restores),
            capacity_bytes=lambda: SIZE,
            find_obstacle=lambda *_, **__: "",
            reserve_space=lambda: None,
            prepare=prepare,
            set_token=set_token,
            save=save,
        )

    def _replaced_blocks(self) -> SimpleNamespace:
        files = self._files

        def keep(blocks) -> None:
            self._work()
            files.pending_blocks = blocks | files.pending_blocks

        def conclude(differing) -> None:
            files.kept_blocks |= {number: files.pending_blocks[number] for number in differing}
            files.pending_blocks = {}

        return SimpleNamespace(
            directory="/replaced",
            is_pending=lambda: bool(files.pending_blocks),
            read_pending=lambda: files.pending_blocks,
            keep=keep,
            conclude=conclude,
        )

    def _mount(self, device: str, root: str) -> None:
        self._await_storage()
        self._files.mounts.append(root)
        self._volumes.check_data(self._machine)

    def _unmount(self, device: str) -> None:
        if self._files.mounts:
            self._await_storage()
        self._files.mounts.clear()
        self._files.run[FLUSHER] = ""

    def _await_storage(self) -> None:
        self._work()
        while self._volumes.is_suspended(self._machine):
            self._program.sleep(200)

    # DRBD

    def _mirror(self) -> SimpleNamespace:
        drbd = self._volumes.drbd
        id = self._machine.id
        run = self._files.run

        def step(act):
            def after_a_while(*arguments, **options):
                self._work()
                return act(*arguments, **options)

            return after_a_while

        def connect(connection, options) -> None:
            run["connection"] = " ".join(connection)
            drbd.devices[id].wanted = connection

        def disconnect() -> None:
            if id in drbd.devices:
                drbd.disconnect(drbd.devices[id])
            run["connection"] = ""

        def promote(*, is_forced: bool = False) -> None:
            if not drbd.promote(drbd.devices[id], is_forced=is_forced, ask_handler=ask_handler):
                raise ActionFailed("DRBD refuses the promotion")

        def ask_handler() -> bool:
            results: list[bool] = []
            self._volumes.call_handler(drbd.devices[id], results.append)
            while not results:
                self._program.sleep(20)
            return results[0]

        return SimpleNamespace(
            resource="volume",
            handler="fence-peer",
            observe=lambda: drbd.devices[id].state() if id in drbd.devices else MirrorState(),
            device=lambda: "",
            is_set_up_for=lambda wanted: run.get("connection", "") == " ".join(wanted or ()),
            has_split_brain=lambda: id in drbd.split_brains,
            forget_split_brain=lambda: None,
            configure=lambda *_: None,
            create_metadata=self._work,
            grow=step(lambda **_: None),
            adjust=lambda options: None,
            verify=step(lambda rate_kib, resumes: drbd.verify(drbd.devices[id])),
            stop_verifying=step(lambda: drbd.verify(drbd.devices[id], 0)),
            lift_rate_limit=self._work,
            bring_up=step(lambda minor: drbd.attach(id, self._files.backing)),
            connect=step(connect),
            disconnect=step(disconnect),
            promote=step(promote),
            demote=step(lambda: drbd.demote(drbd.devices[id])),
            resume_writes=step(lambda: drbd.resume(drbd.devices[id])),
            take_down=step(lambda: drbd.remove(id)),
            kill_handlers=lambda: self._volumes.kill_handlers(id),
            suspend_writes=lambda: setattr(drbd.devices[id], "is_suspended", True),
            has_disk_requests=lambda: False,
            force_detach=step(lambda: drbd.devices[id].set_disk(DiskState.MISSING)),
            is_diskless=lambda: drbd.devices[id].disk is DiskState.MISSING,
        )


_WITHOUT_EFFECT: Final = (
    "seal",
    "detach_files",
    "load_module",
    "_validate",
    "unprotect",
    "read_flush_error",
)
