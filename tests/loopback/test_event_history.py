"""With real daemons: the loss of the DC in history, mail, webhook and `/runs/ID`."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPConnection
from urllib.parse import urlsplit

import pytest

from pcsx.agents.bundled.fence_pcsx_demo import processes
from tests.loopback.conftest import Daemons
from tests.rigs.receivers import Hook, Smtp, receiving
from tests.waiting import until

pytestmark = [pytest.mark.gate, pytest.mark.slow]


def must(daemons: Daemons, at: str, line: str) -> str:
    ran = daemons.run(at, *line.split())
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout


@contextmanager
def exporter(daemons: Daemons, at: str) -> Iterator[str]:
    words = [sys.executable, "-m", "pcsx", "metrics", "--listen=127.0.0.1:0"]
    env = {**os.environ, "PCSX_SOCKET": daemons[at].socket}
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True, env=env) as program:
        try:
            assert program.stdout is not None
            yield urlsplit(program.stdout.readline().strip()).netloc
        finally:
            program.terminate()


def status(place: str, path: str, method: str = "GET") -> int:
    connection = HTTPConnection(place, timeout=60)
    try:
        connection.request(method, path)
        return connection.getresponse().status
    finally:
        connection.close()


def signal_all(pids: list[int], number: int) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def with_web_on_the_dc(daemons: Daemons) -> tuple[str, str, str]:
    dc = daemons.json("n1", "status")["cluster"]["dc"]
    one, two = sorted({"n1", "n2", "n3"} - {dc})
    must(daemons, one, "property set stonith-enabled=false")
    must(daemons, one, "resource create web ocf:pcsx:dummy --disabled")
    must(daemons, one, f"constraint location web prefers {dc}=10")
    must(daemons, one, "resource enable web --wait=120")
    return dc, one, two


def test_the_loss_of_the_dc_is_in_each_history_and_gives_one_message(cluster: Daemons):
    dc, one, two = with_web_on_the_dc(cluster)
    with receiving(Smtp) as mail, receiving(Hook) as hook:
        url = f"http://{hook.place}/hush"
        must(cluster, one, f"alert create path=pcsx:mail id=ops options server={mail.place}")
        assert cluster.run(one, "alert", "test", "ops").returncode == 1
        fault = f"Alert ops is failing on {one}"
        until(lambda: fault in must(cluster, two, "status"), 60, "the fault")
        must(cluster, one, "alert recipient add ops value=ops@example.com")
        must(cluster, one, f"alert create path=pcsx:webhook id=chat options secret_url={url}")
        must(cluster, one, "alert test chat")
        assert "Alert ops" not in must(cluster, two, "status")
        assert hook.received.pop()[2]["title"].startswith("TEST")
        must(cluster, one, "quorum update profile=vm")
        cluster.nodes.strike(cluster[dc])
        recovered = "web was back up"
        until(lambda: recovered in str([m["Subject"] for _, m in mail.received]), 240, "mail")
        until(lambda: len(hook.received) == len(mail.received), 60, "the webhook")
    assert sum(f"{dc} is lost" in each["Subject"] for _, each in mail.received) == 1
    print(mail.received[-1][1].get_content())
    history = must(cluster, one, "history --all")
    print(history)
    assert history == must(cluster, two, "history --all") and "hush" not in history
    for words in (f"{dc} is lost", f"move web: {dc} -> ", "down for", "quorum update profile=vm"):
        assert words in history
    assert f"move web: {dc} -> " in must(cluster, two, "why --moved web")
    piped = cluster.run(one, "history")
    assert "is lost" not in piped.stdout and "--all" in piped.stderr


def test_runs_is_200_only_where_it_runs_and_never_from_old_knowledge(cluster: Daemons):
    dc, one, two = with_web_on_the_dc(cluster)
    must(cluster, one, "resource create db ocf:pcsx:stateful promotable --wait=120")
    with exporter(cluster, dc) as here, exporter(cluster, one) as there:
        for method in ("GET", "HEAD", "OPTIONS"):
            until(lambda m=method: status(here, "/runs/web", m) == 200, 60, "web runs")
        until(lambda: status(there, "/runs/db") == 200, 60, "db runs")
        assert status(there, "/runs/web") == status(here, "/runs/unknown") == 503
        assert status(here, "/promoted/web") == 503
        must(cluster, one, f"resource move db-clone {dc} --promoted --wait=120")
        until(lambda: status(here, "/promoted/db") == 200, 60, "db is promoted")
        assert status(there, "/promoted/db") == 503
        must(cluster, one, "resource disable db --wait=120")
        assert status(here, "/runs/db") == 503
        must(cluster, one, "property set no-quorum-policy=freeze")
        paused = processes([("run", str(cluster[dc].run_dir))])
        signal_all(paused, signal.SIGSTOP)
        try:
            assert status(here, "/runs/web") == 503
        finally:
            signal_all(paused, signal.SIGCONT)
        for name in (one, two):
            cluster.nodes.strike(cluster[name])
        until(lambda: not cluster.json(dc, "status")["cluster"]["quorate"], 60, "no quorum")
        assert status(here, "/runs/web") == 503
