"""Playbooks as users run them, with real daemons on loopback: from nothing to a service."""

import json
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Any

import pytest

from tests.ansible.collection import ROOT, Collection
from tests.ansible.newest import newest_ansible
from tests.loopback.conftest import Daemons, daemons

__all__ = ["daemons"]

PYTHON = "/usr/bin/python3" if Path("/usr/bin/python3").exists() else sys.executable
PLAYBOOK = shutil.which("ansible-playbook")
pytestmark = pytest.mark.skipif(PLAYBOOK is None, reason="ansible-playbook is not installed")

SITE = """\
- hosts: all
  gather_facts: false
  module_defaults:
    group/pcsx.cluster.cluster:
      executable: "{{ program }}"
  roles:
    - role: pcsx.cluster.nodes
      vars: {pcsx_cluster: web, pcsx_address: "{{ address }}"}
  tasks:
    - name: Define the service
      pcsx.cluster.config:
        content: |
          property stonith-enabled=false unfenced-takeover=never
          primitive hello ocf:pcsx:dummy op monitor interval=10s
          location home hello 50: n1
        owner: hello
        prune: true
        wait: 60
      run_once: true
    - name: Every node says where it is
      pcsx.cluster.node:
        attributes: {rack: "{{ inventory_hostname }}"}
    - name: The service runs
      pcsx.cluster.info:
      register: state
      until: state.resources and state.resources[0].active
      retries: 10
      delay: 1
      run_once: true
      when: not ansible_check_mode
"""
ON_ALL_HOSTS = """\
- hosts: all
  gather_facts: false
  module_defaults:
    group/pcsx.cluster.cluster:
      executable: "{{ program }}"
  tasks:
    - pcsx.cluster.resource: {id: cache, agent: "ocf:pcsx:dummy", group: g, wait: 120}
    - pcsx.cluster.resource: {id: "of-{{ inventory_hostname }}", agent: "ocf:pcsx:dummy", group: g}
    - pcsx.cluster.constraint: {kind: order, resources: [g, hello], wait: 120}
    - pcsx.cluster.resource:
        id: locked
        agent: ocf:pcsx:dummy
        params: {state: /nowhere/shown, password: hunter22}
        meta: {target-role: Stopped}
        force: true
    - pcsx.cluster.config:
        content: primitive text ocf:pcsx:dummy params password=hunter22
        owner: other
        prune: true
        force: true
        wait: 120
    - pcsx.cluster.fence_test:
      when: ansible_check_mode
    - ansible.builtin.debug: {msg: "seen /nowhere/shown"}
"""


class Site:
    """The playbook and its inventory."""

    def __init__(self, daemons: Daemons, place: Path, programs: Path) -> None:
        self.place = place
        self.programs = programs
        home = place / "collections/ansible_collections/pcsx"
        home.mkdir(parents=True)
        (home / "cluster").symlink_to(ROOT)
        program = Collection(place).program
        hosts = {}
        for node in daemons.nodes.nodes:  # a task for another host finds that host's daemon by this
            python = place / f"python-{node.name}"
            python.write_text(f'#!/bin/sh\nPCSX_SOCKET={node.socket} exec {PYTHON} "$@"\n')
            python.chmod(0o755)
            hosts[node.name] = {"address": node.address, "ansible_python_interpreter": str(python)}
        values = {"ansible_connection": "local", "program": str(program)}
        inventory = {"all": {"hosts": hosts, "vars": values}}
        (place / "hosts.json").write_text(json.dumps(inventory))
        (place / "site.yml").write_text(SITE)

    def run(self, program: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Run one of Ansible's programs with the collection."""
        return subprocess.run(
            [self.programs / program, *words],
            cwd=self.place,
            capture_output=True,
            text=True,
            timeout=600,
            check=False,
            env={
                **os.environ,
                "ANSIBLE_COLLECTIONS_PATH": str(self.place / "collections"),
                "ANSIBLE_HOME": str(self.place / "home"),
                "LC_ALL": "C.UTF-8",
                "ANSIBLE_NOCOLOR": "1",
                "ANSIBLE_REMOTE_TMP": str(self.place / "remote"),
            },
        )

    def inventory(self, socket: str) -> dict[str, Any]:
        """Return what the inventory plugin reads from the member at *socket*."""
        source = {
            "plugin": "pcsx.cluster.pcsx",
            "members": ["localhost"],
            "command": f"env PCSX_SOCKET={socket} {self.place / 'pcsx'}",
            "keyed_groups": [{"key": "pcsx.type", "prefix": "pcsx"}],
        }
        (self.place / "web.pcsx.yml").write_text(json.dumps(source))
        ran = self.run("ansible-inventory", "-i", "web.pcsx.yml", "--list")
        assert ran.returncode == 0, ran.stderr
        # Since 2.19, a text that is not a template is wrapped.
        return json.loads(ran.stdout, object_hook=lambda each: each.get("__ansible_unsafe", each))

    def play(self, *options: str, fails: bool = False) -> tuple[dict[str, Any], str]:
        """Run the playbook; return how many tasks changed at each host, and the output."""
        ran = self.run("ansible-playbook", "-i", "hosts.json", "site.yml", *options)
        assert (ran.returncode != 0) is fails, ran.stdout + ran.stderr
        recap = ran.stdout.partition("PLAY RECAP")[2].splitlines()[1:]
        lines = [line.split() for line in recap if "changed=" in line]
        return {words[0]: int(words[3].partition("=")[2]) for words in lines}, ran.stdout


@pytest.fixture(scope="module", params=["installed", "newest"])
def programs(request, tmp_path_factory) -> Path:
    """Return the folder with Ansible's programs: those of this machine, and the newest."""
    if request.param == "installed":
        return Path(PLAYBOOK or "").parent
    return newest_ansible(tmp_path_factory.mktemp("ansible"))


@pytest.mark.slow
def test_tasks_on_all_hosts_at_once(daemons: Daemons, tmp_path: Path, programs: Path):
    daemons.start()
    site = Site(daemons, tmp_path, programs)
    site.play()
    (tmp_path / "site.yml").write_text(ON_ALL_HOSTS)
    changed, _ = site.play("--check")
    assert all(changed.values())
    _, out = site.play("--diff", "-vvv")
    assert "hunter22" not in out
    for shown in (
        'state="/nowhere/shown"',
        "+primitive text ocf:pcsx:dummy",
        "seen /nowhere/shown",
    ):
        assert shown in out
    members = daemons.json("n1", "resource", "group", "list")["g"]
    assert sorted(members) == ["cache", "of-n1", "of-n2", "of-n3"]
    changed, out = site.play()
    assert not any(changed.values()), out


@pytest.mark.slow
def test_a_cluster_from_nothing(daemons: Daemons, tmp_path: Path, programs: Path):
    daemons.start()
    site = Site(daemons, tmp_path, programs)
    changed, _ = site.play("--check")
    assert sum(changed.values()) > 0
    assert daemons.json("n1", "cluster", "info")["cluster"] == ""
    changed, _ = site.play()
    assert all(changed.values())
    changed, out = site.play()
    assert not any(changed.values()), out
    changed, out = site.play("--check", "--diff")
    assert not any(changed.values()), out

    lost = daemons["n3"]  # its disk, too
    lost.kill()
    shutil.rmtree(lost.place)
    daemons.until_online("n1", 2)
    daemons.start("n3")
    _, out = site.play(fails=True)  # without fencing, the machine may still be on
    assert "n3 might still be running services" in out and "pcsx stonith confirm n3" in out
    assert "n3" in daemons.json("n1", "cluster", "info")["nodes"]
    assert daemons.run("n1", "stonith", "confirm", "n3", "--force").returncode == 0
    changed, out = site.play()
    assert changed["n3"], out
    assert sorted(daemons.json("n3", "cluster", "info")["nodes"]) == ["n1", "n2", "n3"]
    changed, out = site.play()
    assert not any(changed.values()), out

    found = site.inventory(daemons["n2"].socket)
    everyone = {node.name: node.address for node in daemons.nodes.nodes}
    hosts = found["_meta"]["hostvars"]
    assert {name: facts["ansible_host"] for name, facts in hosts.items()} == everyone
    for group in ("pcsx_online", "pcsx_member"):
        assert sorted(found[group]["hosts"]) == [*everyone], group
    assert found["runs_hello"]["hosts"] == ["n1"] and len(found["pcsx_dc"]["hosts"]) == 1


@pytest.mark.slow
def test_the_role_install_has_a_check_mode(daemons: Daemons, tmp_path: Path, programs: Path):
    site = Site(daemons, tmp_path, programs)
    (tmp_path / "pcsx.deb").touch()
    role = {"role": "pcsx.cluster.install", "pcsx_package": "pcsx.deb"}
    play = {"hosts": "n1", "gather_facts": False, "roles": [role]}
    (tmp_path / "site.yml").write_text(json.dumps([play]))
    assert site.play("--check")[0]["n1"] > 0


def test_the_collection_builds(tmp_path: Path):
    ran = subprocess.run(
        [
            shutil.which("ansible-galaxy") or "",
            "collection",
            "build",
            str(ROOT),
            "--output-path",
            str(tmp_path),
        ],
        env={**os.environ, "ANSIBLE_HOME": str(tmp_path / "home"), "LC_ALL": "C.UTF-8"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr
    (built,) = tmp_path.glob("pcsx-cluster-*.tar.gz")
    with tarfile.open(built) as archive:
        names = set(archive.getnames())
    modules = {f"plugins/modules/{path.name}" for path in ROOT.glob("plugins/modules/*.py")}
    assert modules | {"README.md", "MANIFEST.json", "roles/nodes/tasks/join.yml"} <= names
