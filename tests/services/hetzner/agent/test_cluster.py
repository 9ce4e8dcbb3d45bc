"""The lock for alias IPs, with a script in the place of `pcsx lock run`."""

import fcntl

import pytest

from pcsx.services.hetzner.agent import cluster

GRANTS = 'echo "Warning: noise" >&2; while [ "$1" != -- ]; do shift; done; shift; exec "$@"'
REFUSES = 'echo "Error: locks require quorum" >&2; echo "Run pcsx status." >&2; exit 1'


@pytest.mark.parametrize(
    ("script", "refusal"),
    [(GRANTS, ""), (REFUSES, "locks require quorum"), ("exit 1", "pcsx lock has exited")],
)
def test_lock_yields_its_refusal_and_always_excludes_this_node(
    tmp_path, monkeypatch, script, refusal
):
    monkeypatch.setenv("PCSX_RUN_DIR", str(tmp_path))
    monkeypatch.setattr(cluster, "python_command", lambda: ["/bin/sh", "-c", script, "sh"])

    with cluster.alias_lock() as result, (tmp_path / "agents/hetzner-aliases.lock").open() as rival:
        assert result == refusal
        with pytest.raises(BlockingIOError):
            fcntl.flock(rival, fcntl.LOCK_EX | fcntl.LOCK_NB)
