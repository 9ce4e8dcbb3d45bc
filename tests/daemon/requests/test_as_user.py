"""`CIB_user` lowers the rights of a privileged caller, and never raises anyone's."""

import os
import subprocess
import sys

import pytest

from pcsx.daemon.events import Caller
from pcsx.daemon.requests.as_user import unwrap_request
from pcsx.system.acting_user import ActingUser
from tests.loopback.conftest import Daemons
from tests.tools.peer_names import peer, primitive

__all__ = ["peer"]

ACLS = """<acls>
<acl_role id='observer'><acl_permission id='all' kind='read' xpath='/cib'/></acl_role>
<acl_role id='operator'><acl_permission id='own' kind='write' reference='web'/></acl_role>
<acl_target id='reader'><role id='observer'/></acl_target>
<acl_target id='webmaster'><role id='operator'/></acl_target></acls>"""
CHANGES = [
    "crm_resource -r web --meta -p target-role -v Stopped",
    "pcs resource disable web",
    "crm resource stop web",
]
REQUEST = {"do": "cib"}


@pytest.fixture
def guarded(peer):
    enabled = "<nvpair id='acl' name='enable-acl' value='true'/>"
    peer.write(primitive("web") + primitive("db"), sections=ACLS, properties=enabled)
    return peer


@pytest.mark.parametrize("line", [*CHANGES, "crm_attribute -N n1 -l reboot -n load -v 1"])
def test_reader_cannot_change_a_file(guarded, monkeypatch, line):
    monkeypatch.setenv("CIB_user", "reader")
    before = guarded.path.read_text()
    assert guarded(line).status == 4
    assert guarded.path.read_text() == before


@pytest.mark.parametrize("line", CHANGES)
def test_permitted_change_keeps_the_hidden_part_of_a_file(guarded, monkeypatch, line):
    monkeypatch.setenv("CIB_user", "webmaster")
    guarded.must(line)
    assert guarded.owners("target-role") == {"web": "Stopped"}
    assert guarded.select("//primitive/@id") == ["web", "db"]
    assert '"db"' not in guarded.must("cibadmin -Q")


@pytest.mark.parametrize("line", ["cibadmin -Q", "crm_mon -1", "pcs config", "crm configure show"])
def test_user_without_a_role_reads_nothing(guarded, monkeypatch, line):
    monkeypatch.setenv("CIB_user", "stranger")
    ran = guarded(line)
    assert (ran.status, ran.out) == (4, "")


@pytest.mark.parametrize(
    ("caller", "named", "effective"),
    [
        ("root", "reader", "reader"),
        ("hacluster", "reader", "reader"),
        ("hacluster", "root", "hacluster"),
        ("reader", "root", "reader"),
        ("reader", "webmaster", "reader"),
        ("pcsx", "webmaster", "pcsx"),
    ],
)
def test_daemon_only_lowers_rights(caller, named, effective):
    message = ActingUser(named, ()).wrap(REQUEST) | {"groups": ["admins"]}
    request, lowered = unwrap_request(message, Caller(1, 1, 1, caller))
    assert (request, lowered.user) == (REQUEST, effective)
    assert lowered.groups == (() if effective == caller else ("admins",))


@pytest.mark.parametrize(
    "fault", [{"user": "root:"}, {"user": 5}, {"groups": ["a,b"]}, {"groups": 1}, {"request": 1}]
)
def test_daemon_refuses_an_invalid_user(fault):
    message = ActingUser("reader", ()).wrap(REQUEST) | {"groups": []} | fault
    with pytest.raises(ValueError, match="user"):
        unwrap_request(message, Caller(0, 0, 1, "root"))


@pytest.mark.live
@pytest.mark.skipif(os.geteuid() != 0, reason="only root can take on the rights of another user")
def test_reader_cannot_change_a_running_cluster():
    daemons = Daemons(1)
    try:
        daemons.start()
        for words in (
            ("cluster", "setup", "prod", *daemons.words("n1")),
            ("acl", "role", "create", "observer", "read", "xpath", "/cib"),
            ("acl", "user", "create", "reader", "observer"),
            ("acl", "enable"),
        ):
            ran = daemons.run("n1", *words)
            assert ran.returncode == 0, ran.stderr

        def status(user, line):
            module = "pcsx" if line.startswith(("property", "status")) else "pcsx.tool_main"
            env = {**os.environ, "CIB_user": user, "PCSX_SOCKET": str(daemons["n1"].socket)}
            words = [sys.executable, "-m", module, *line.split()]
            return subprocess.run(words, env=env, capture_output=True, check=False).returncode

        for line in ("cibadmin -Q", "crm_mon -1", "status"):
            assert (status("reader", line), status("stranger", line)) == (0, 4), line
        for line in (
            "crm_attribute -n batch-limit -v 7",
            "attrd_updater -n load -U 1",
            "crm configure property batch-limit=8",
            "property set batch-limit=9",
        ):
            assert (status("reader", line), status("root", line)) == (4, 0), line
    finally:
        daemons.nodes.clear()
