"""Searches in child processes have a time limit, and do not delay other users."""

import asyncio
import os

from lxml import etree

from pcsx.daemon.effects import Search
from pcsx.daemon.io import searches
from pcsx.daemon.io.searches import Searches
from pcsx.errors import Failed, InternalError
from pcsx.tools.local import limits


def result_of(work):
    return asyncio.run(Searches().run(Search(2, "alice", work))).result


def test_a_search_returns_its_result_from_another_process():
    assert result_of(os.getppid) == os.getpid()
    assert result_of(lambda: b"x" * (1 << 20)) == b"x" * (1 << 20)


def test_an_endless_xpath_is_ended(monkeypatch):
    monkeypatch.setattr(limits, "PROCESSOR_S", 0.1)
    tree = etree.fromstring(f"<a>{'<b/>' * 1000}</a>")
    result = result_of(lambda: len(tree.xpath("//*[count(//*[count(//*[count(//*)])])]")))
    assert isinstance(result, Failed)
    assert "aborted after 0.1 s" in str(result)


def test_a_bug_or_a_crash_ends_only_the_search():
    assert isinstance(result_of(lambda: {}["secret"]), InternalError)
    assert "secret" not in str(result_of(lambda: {}["secret"]))
    assert "too much memory" in str(result_of(lambda: bytes(1 << 40)))
    assert "status -9" in str(result_of(lambda: os.kill(os.getpid(), 9)))


def test_one_user_takes_no_place_of_another(monkeypatch, tmp_path):
    monkeypatch.setattr(searches, "WAITING_MAX", 3)
    os.mkfifo(tmp_path / "pipe")

    async def act() -> None:
        places = Searches()
        wait = (tmp_path / "pipe").read_bytes
        slow = [asyncio.create_task(places.run(Search(n, "bob", wait))) for n in range(2)]
        slow.append(asyncio.create_task(places.run(Search(2, "bob", bytes))))
        await asyncio.sleep(0)
        assert "busy" in str((await places.run(Search(3, "bob", bytes))).result)
        assert (await places.run(Search(4, "root", bytes))).result == b""
        assert not any(task.done() for task in slow)
        while not all(task.done() for task in slow):
            os.close(os.open(tmp_path / "pipe", os.O_RDWR))
            await asyncio.sleep(0.01)
        assert [task.result().result for task in slow] == [b""] * 3

    asyncio.run(act())
