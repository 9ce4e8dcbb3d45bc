"""Helpers that `test_playbook.py` shares with other tests."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from tests.machines.cluster import ROOT
from tests.machines.rig import NET, Machines

PLAYBOOK = shutil.which("ansible-playbook")

COLLECTION = ROOT / "contrib/ansible/pcsx/cluster"
FILES = {"site.yml": "yaml", "templates/web.crm.j2": "jinja", "hosts.ini": "ini"}
"""The files that the collection's README shows, each as its first block in that language."""


class Site:
    """The playbook, template and inventory of the collection's README."""

    def __init__(self, machines: Machines, package: Path, place: Path) -> None:
        self.machines = machines
        self.place = place
        text = (COLLECTION / "README.md").read_text()
        blocks = re.findall(r"^```(\w+)\n(.*?)^```", text, re.S | re.M)
        files = {name: next(b for b in blocks if b[0] == kind)[1] for name, kind in FILES.items()}
        assert all(f"`{name}`" in text for name in files)
        for name, content in files.items():
            (place / name).parent.mkdir(exist_ok=True)
            (place / name).write_text(content.replace("192.0.2.", f"{NET}."))
        (place / "files").mkdir()
        shutil.copy(package, place / "files/pcsx.deb")
        home = place / "collections/ansible_collections/pcsx"
        home.mkdir(parents=True)
        (home / "cluster").symlink_to(COLLECTION)

    def play(self, *options: str) -> tuple[dict[str, int], str]:
        """Run the playbook; return how many tasks changed at each machine, and the output."""
        ran = subprocess.run(
            [
                "ip",
                "netns",
                "exec",
                self.machines.space,
                PLAYBOOK or "",
                "-i",
                "hosts.ini",
                "site.yml",
                *options,
            ],
            cwd=self.place,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
            env={
                **os.environ,
                "LC_ALL": "C.UTF-8",
                "MACHINES_DIR": str(self.machines.place),
                "ANSIBLE_COLLECTIONS_PATH": str(self.place / "collections"),
                "ANSIBLE_CONNECTION_PLUGINS": str(Path(__file__).parent / "connection"),
                "ANSIBLE_GATHERING": "explicit",
                "ANSIBLE_HOME": str(self.place / "home"),
                "ANSIBLE_NOCOLOR": "1",
                "ANSIBLE_PIPELINING": "1",
                "ANSIBLE_REMOTE_USER": "root",
                "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3",
                "ANSIBLE_TRANSPORT": "machine",
            },
        )
        assert ran.returncode == 0, ran.stdout + ran.stderr
        recap = re.findall(r"^(\w+) +: ok=\d+ +changed=(\d+)", ran.stdout, re.M)
        return {name: int(changed) for name, changed in recap}, ran.stdout
