"""The check before a switchover of a PostgreSQL database."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from pcsx.common.health import AgentHealth, warning
from pcsx.errors import Failed
from pcsx.services.postgresql.agent.replica import SCORE, SCORE_LAGGING, SCORE_PAUSED
from pcsx.shell.services.databases import switchover
from pcsx.shell.services.databases.switchover import require_promotable
from pcsx.shell.services.postgresql.commands.database import ServerStatus
from pcsx.values import INFINITY

REPLICA = ServerStatus("n2", False, warning("its reason"))
SERVERS = [ServerStatus("n1", True, AgentHealth("primary")), REPLICA]


@pytest.mark.parametrize("score", [SCORE_LAGGING, SCORE_PAUSED, 0, -INFINITY])
def test_switchover_to_a_replica_with_a_low_score_is_refused(score):
    with pytest.raises(Failed, match=r"n2 is not ready for a switchover \(its reason\)") as refusal:
        require_promotable(SERVERS, "n2", score)
    assert ("--force" in refusal.value.hint) == (score > 0)
    require_promotable([REPLICA], "n2", score)  # without a primary, nothing is lost by trying


def test_switchover_needs_a_running_server():
    require_promotable(SERVERS, "n2", SCORE)
    with pytest.raises(Failed, match="not running"):
        require_promotable(SERVERS, "n3", 0)


@pytest.mark.parametrize("serves", [True, False])
def test_redis_replica_must_serve_whatever_its_priority(monkeypatch, serves):
    servers = [SERVERS[0], ServerStatus("n2", False, AgentHealth(replica={"serves": serves}))]
    monkeypatch.setattr(switchover.read, "agents_everywhere", lambda _: [("kv", "ocf:pcsx:redis")])
    monkeypatch.setattr(switchover, "outermost", lambda *_: "cache")
    monkeypatch.setattr(switchover, "read_servers", lambda *_: servers)
    monkeypatch.setattr(switchover, "transient_attributes", lambda *_: {"master-kv": "5"})
    with nullcontext() if serves else pytest.raises(Failed, match="not ready"):
        switchover.check_switchover(Mock(), "cache", "n2")
