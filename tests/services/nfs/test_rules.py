"""An NFS export that would break its server is refused, whether or not the nodes answer."""

import json

import pytest

from tests.shell.support import shell

__all__ = ["shell"]

AGENTS = ("ocf:heartbeat:exportfs", "ocf:heartbeat:Filesystem", "ocf:pcsx:nfsstate")
CREATE = "resource create {} ocf:heartbeat:exportfs directory=/srv/{} fsid={} clientspec={} --group"


@pytest.fixture
def served(shell, monkeypatch):
    names = ("directory", "fsid", "clientspec")
    agent = {"parameters": {name: {"type": "string"} for name in names}}
    agents = shell.path.with_name("exports.json")
    agents.write_text(json.dumps(dict.fromkeys(AGENTS, agent)))
    monkeypatch.setenv("PCSX_AGENT_METADATA", str(agents))
    shell.must(CREATE.format("one", "one", 0, "192.0.2.0/24") + " files")
    return shell


@pytest.mark.parametrize("fsid", ["0", "root"])
def test_two_directories_of_one_server_need_different_ids(served, fsid):
    line = CREATE.format("two", "two", fsid, "192.0.2.0/24") + " files"
    ran = served(line)
    assert ran.status == 1 and "/srv/one and /srv/two are both exported" in ran.err
    served.must(f"--force {line}")
    served.must("resource update two clientspec=192.0.2.7")


def test_an_id_may_be_repeated_for_other_clients_and_on_other_servers(served):
    served.must(CREATE.format("more", "one/", 0, "198.51.100.0/24") + " files")
    served.must(CREATE.format("two", "two", 0, "192.0.2.0/24") + " others")


def test_two_networks_in_one_export_are_refused(served):
    ran = served("resource update one", "clientspec=192.0.2.0/24 198.51.100.0/24")
    assert ran.status == 1 and "takes one network or host" in ran.err


@pytest.mark.parametrize("change", ["disk directory=/srv/on", "one directory=/home"])
def test_the_recipes_directories_stay_on_its_disk(served, change):
    served.must("resource create disk ocf:heartbeat:Filesystem directory=/srv/ --group files")
    served.must("resource create state ocf:pcsx:nfsstate directory=/srv/.nfsinfo --group files")
    ran = served(f"resource update {change}")
    assert ran.status == 1 and "not on a file system of files" in ran.err
