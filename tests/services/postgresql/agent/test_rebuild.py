"""A rewind or a copy begins only if the server has stayed a standby since it was judged."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.postgresql.agent import own_files
from pcsx.services.postgresql.agent.divergence import KEEP, SAVE
from pcsx.services.postgresql.agent.evidence import DataEvidence
from pcsx.services.postgresql.agent.rebuild import Rebuild, Rewind
from pcsx.services.postgresql.agent.wal import WalPoint
from tests.services.postgresql.agent.fakes import FakePeers, World, without_waits  # noqa: F401


@pytest.mark.parametrize("verdict", [KEEP, SAVE])
@pytest.mark.parametrize(
    ("has_signal_file", "state", "is_rewound"),
    [
        (True, "shut down in recovery", True),
        (False, "in archive recovery", False),  # killed in the middle of its promotion
        (True, "shut down", False),  # a demote has written standby.signal since
    ],
)
def test_server_that_was_promoted_since_its_verdict_is_not_rewound(
    tmp_path, verdict, has_signal_file, state, is_rewound
):
    world = World(tmp_path, 2)
    steps = []
    server = world["n2"]
    source = world["n1"].standing()
    rewind = Rewind(server.standing(), WalPoint(source.timeline, 9), verdict)
    server.stop = lambda _: setattr(server, "is_standby", has_signal_file)
    server.control = lambda: {"Database cluster state": state}
    server.start = lambda _: steps.append("start")
    server.is_blank = lambda: False
    rebuild = Rebuild(server, FakePeers(world, "n2"))
    rebuild._job.start = lambda work: work()
    rebuild._count_commits = lambda _: 0
    rebuild._rewind = lambda *_: steps.append("rewind")

    rebuild.begin("n1", source, rewind)

    assert steps == (["rewind", "start"] if is_rewound else ["start"])
    assert DataEvidence(server).is_unordered() != is_rewound and not rebuild.is_unfinished()


def test_reason_for_a_copy_in_place_of_a_rewind_is_shown_while_the_old_data_exists(tmp_path):
    world = World(tmp_path, 2)
    server = world["n2"]
    source = world["n1"].standing()

    def fail(*_):
        raise ActionFailed("pg_rewind: error: no space")

    server.start = lambda _: None
    old = tmp_path / "n2.old-1"
    rebuild = Rebuild(server, FakePeers(world, "n2"))
    rebuild._job.start = lambda work: work()
    rebuild._stop = lambda _: None
    rebuild._rewind = fail
    rebuild._take_base_backup = lambda *_: old.mkdir()

    rebuild.begin("n1", source, Rewind(server.standing(), WalPoint(source.timeline, 9), SAVE))

    assert "could not be rewound (pg_rewind: error: no space)" in rebuild.notes()[-1]
    old.rmdir()
    assert not rebuild.notes()


@pytest.mark.parametrize(
    ("stored", "is_retried"), [("warning: cannot copy from n1", False), ("copying from n1", True)]
)
def test_rebuild_that_has_just_failed_is_not_retried_at_once(tmp_path, stored, is_retried):
    world = World(tmp_path, 2)
    jobs = []
    Path(world["n2"].state_dir, "rebuild").write_text(stored)
    rebuild = Rebuild(world["n2"], FakePeers(world, "n2"))
    rebuild._job.start = jobs.append
    rebuild.begin("n1", world["n1"].standing())
    assert bool(jobs) == is_retried


OWN_FILES = ("postgresql.auto.conf", "postgresql.conf", "server.key", "conf.d/local.conf")
DATA_FILES = ("PG_VERSION", "pg_wal/1", "extension_data/1")


def fill(directory: Path, text: str, *names: str) -> None:
    for name in names:
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


@pytest.mark.parametrize("tool", ["pg_rewind", "pg_basebackup"])
def test_rebuild_keeps_the_own_files_and_links_of_the_node(tmp_path, tool):
    data = tmp_path / "db"
    links = {"pg_hba.conf": "../hba.conf", "certs": "/nowhere"}
    server = SimpleNamespace(data=str(data), state_dir=f"{data}.pcsx", is_blank=lambda: False)
    for name in ("db", "wal"):
        (tmp_path / name).mkdir()
    for name, target in {**links, "pg_wal": "../wal"}.items():
        (data / name).symlink_to(target)
    fill(data, "own", *OWN_FILES, *DATA_FILES)

    result = data if tool == "pg_rewind" else tmp_path / "copy"
    if tool == "pg_rewind":
        own_files.set_aside(server)
        assert [path.name for path in data.iterdir() if path.is_symlink()] == ["pg_wal"]
    fill(result, "primary", *OWN_FILES, *DATA_FILES, "pg_hba.conf", "certs/1")
    if tool == "pg_rewind":
        own_files.put_back(server)
    else:
        own_files.copy_own_files(str(data), str(result))

    assert {(result / name).read_text() for name in OWN_FILES} == {"own"}
    assert {(result / name).read_text() for name in DATA_FILES} == {"primary"}
    assert {name: str((result / name).readlink()) for name in links} == links
