"""The search for local data, with a real process and real files."""

import os
import re
import subprocess
import time
from dataclasses import replace
from types import SimpleNamespace

import pytest

from pcsx.daemon.io import local_data
from pcsx.readiness.machine import data_files
from pcsx.readiness.start_checks import Activity, StartCheck

CHECK = StartCheck("shop", ("systemd", "", "pcsx-test-shop"))
RUNNING = Activity(running=frozenset({"shop"}))


@pytest.fixture
def home(tmp_path, monkeypatch):
    """The program's working directory. It counts as a disk, although it is below /tmp."""
    monkeypatch.setattr(data_files, "_VOLATILE_DIRECTORIES", re.compile("/(dev|proc)"))
    can_hold_data = data_files.can_hold_data
    monkeypatch.setattr(
        data_files, "can_hold_data", lambda path: can_hold_data(path.removeprefix(str(tmp_path)))
    )
    (tmp_path / "shop").mkdir()
    return tmp_path / "shop"


@pytest.fixture
def search(home, monkeypatch):
    """Return a function that starts a program with the *files* open, and searches its data."""
    cgroup = home.parent / "cgroup"
    cgroup.mkdir()
    monkeypatch.setattr(local_data, "_CGROUP_ROOTS", (str(home.parent),))
    unit = {
        "ControlGroup": "/cgroup",
        "InactiveExitTimestampMonotonic": str(int((time.monotonic() - 1) * 1e6)),
    }
    node = SimpleNamespace(lines=lambda _path: [], unit_properties=lambda *_: unit)

    def run(check=CHECK, activity=RUNNING, previous=None, files=()):
        descriptors = [file.fileno() for file in files]
        with subprocess.Popen(
            ["/bin/cat"], cwd=home, env={}, stdin=subprocess.PIPE, pass_fds=descriptors
        ) as program:
            (cgroup / "cgroup.procs").write_text(f"{program.pid}\n")
            return local_data.find_local_data([check], node, activity, previous or {})

    return run


def write(path, *, is_old=False):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("3 orders")
    if is_old:
        os.utime(path, (1000, 1000))
    return path


def directories(evidence):
    return [*evidence["shop"].files] if evidence else []


def test_only_a_file_that_is_open_for_writing_is_data(home, search):
    path = write(home.parent / "elsewhere/shop.db", is_old=True)
    with path.open() as file:
        assert not search(files=[file])
    with path.open("a") as file:
        assert directories(search(files=[file])) == [str(path.parent)]


def test_file_that_changed_since_the_start_is_data(home, search):
    write(home / "prices.csv", is_old=True)
    for name in ("serve.py", "shop.yaml", "shop.log", "cache/page", ".git/index"):
        write(home / name)
    assert not search()

    write(home / "uploads/2027/photo.jpg")
    assert directories(search()) == [str(home / "uploads")]


def test_old_file_in_a_state_directory_is_data(home, search, monkeypatch):
    monkeypatch.setattr(data_files, "is_state_directory", lambda path: path == str(home))
    write(home / "pki/root.key", is_old=True)
    assert directories(search()) == [str(home)]
    assert not search(replace(CHECK, mounts=("/srv/shared",)))


@pytest.mark.parametrize("exemption", ["declared", "clone", "mounted", "stopped"])
def test_exempt_program_has_no_local_data(home, search, exemption):
    write(home / "data/orders")
    arguments = {
        "declared": {"check": replace(CHECK, meta=(("pcsx-data", "none"),))},
        "clone": {"check": replace(CHECK, is_clone=True)},
        "mounted": {"check": replace(CHECK, mounts=(str(home / "data"),))},
        "stopped": {"activity": Activity()},
    }
    assert search() and not search(**arguments[exemption])


def test_evidence_outlasts_a_move_but_not_its_file(home, search):
    path = write(home / "orders")
    evidence = search()
    assert directories(search(activity=Activity(), previous=evidence)) == [str(home)]
    path.unlink()
    assert not search(activity=Activity(), previous=evidence)


def test_search_is_bounded(home, search, monkeypatch):
    write(home / "a/b/c/orders")
    monkeypatch.setattr(local_data, "ENTRIES_MAX", 3)
    assert not search()
