"""A stand-in for the tools of a running Pacemaker."""

import pytest

from pcsx.shell.pacemaker import local, tools
from tests.patching import patch_with_importers
from tests.shell.pacemaker.cibs import HISTORY_QUERY, PAIR, QDEVICE, corosync_conf, running


@pytest.fixture
def answers(monkeypatch, tmp_path):
    """What Pacemaker's tools answer, by command line. Any other call fails the test."""
    answers = {
        "cibadmin --query": running(PAIR).to_bytes().decode(),
        "crm_node --name": "elsewhere\n",
        "corosync-quorumtool -s": "Expected votes:   3\nTotal votes:      3\nQuorum:    2  \n",
        HISTORY_QUERY: "<pacemaker-result/>",
    }

    def call(*words):
        return answers[" ".join(words)]

    (tmp_path / "corosync.conf").write_text(corosync_conf(QDEVICE, PAIR))
    patch_with_importers(
        monkeypatch, "pcsx.shell.pacemaker.tools.COROSYNC_CONF", str(tmp_path / "corosync.conf")
    )
    monkeypatch.setattr(tools, "call", call)
    monkeypatch.setattr(local, "SBD_CONFIGS", ())
    monkeypatch.setattr("subprocess.Popen", None)
    monkeypatch.delenv("PCSX_AGENT_METADATA")
    return answers
