"""The queries about a machine, which the daemon and the agent `facts` both run."""

import os
from pathlib import Path

import pytest

from pcsx.agents.bundled import facts
from pcsx.agents.invoke import Host
from pcsx.tools.local.local_facts import facts_of_host


@pytest.mark.parametrize("asker", ["daemon", "agent"])
@pytest.mark.parametrize(("fstype", "drops"), [("ocfs2", [os.POSIX_FADV_DONTNEED]), ("ext4", [])])
def test_probe_of_an_ocfs2_leaves_no_block_in_the_cache(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, asker: str, fstype: str, drops: list[int]
):
    blkid = tmp_path / "blkid"
    device = tmp_path / "disk"
    advice = []
    blkid.write_text(f"#!/bin/sh\necho TYPE={fstype}\n")
    blkid.chmod(0o755)
    device.touch()
    monkeypatch.setattr(os, "posix_fadvise", lambda *words: advice.append(words[-1]))
    monkeypatch.setattr(facts, "PATH", str(tmp_path))
    if asker == "daemon":
        host = Host(node="n1", run_dir=str(tmp_path), path=str(tmp_path))
        output = facts_of_host(host).query("file-system", str(device)).out
    else:
        output = facts.query(f"file-system {device}")["out"]
    assert (output, advice) == (f"TYPE={fstype}\n", drops)
