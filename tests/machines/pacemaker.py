"""Debian's Corosync and Pacemaker on three machines, which have this checkout as `pcsx`."""

import json
import re
import shlex
import shutil
from typing import Any, Final

from tests.machines.rig import Machines, until
from tests.packaging.builds import current_build
from tests.shell.pacemaker.cibs import configuration

PACKAGES: Final = (
    "pacemaker pacemaker-cli-utils pacemaker-resource-agents corosync corosync-qdevice "
    "corosync-qnetd sbd"
)
PAIR: Final = ("n1", "n3")
QDEVICE: Final = "device {\nmodel: net\nvotes: 1\nnet {\ntls: off\nhost: 10.77.0.2\n}\n}"
OPTIONS: Final = "dc-deadtime=2s stonith-max-attempts=1"
FILES: Final = {
    "/usr/bin/pcsx": """#!/shared/runtime/bin/python3 -I
from pcsx.__main__ import program
program()
""",
    # The tests cut the power, and this agent only confirms that the machine no longer answers.
    "/usr/sbin/fence_test": """#!/bin/bash
input="$(cat) action=$2"
case $input in
*action=metadata*) echo '<resource-agent name="fence_test"><parameters><parameter name="port"/>
    </parameters><actions><action name="off"/><action name="reboot"/></actions></resource-agent>' ;;
*action=off*|*action=reboot*)
    [[ $input =~ port=(n.) ]] && ! timeout 1 bash -c "exec 3<>/dev/tcp/${BASH_REMATCH[1]}/7000" ;;
esac
""",
    "/etc/default/corosync-qnetd": 'COROSYNC_QNETD_OPTIONS="-s off"\n',
}
_STATE_FILES: Final = "/run/Dummy-*.state /run/Stateful-*.state"


class PacemakerSite:
    """Commands run on n1. A two-node cluster is n1 and n3, and has n2 for its quorum device."""

    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        self.nodes = ()
        self._conf = ""
        shutil.copytree(current_build() / "runtime", machines.place / ".shared/runtime")
        machines.everywhere("systemctl disable sbd")
        for path, text in FILES.items():
            self.write(path, text)

    def write(self, path: str, text: str) -> None:
        self.machines.everywhere(f"printf %s {shlex.quote(text)} >{path} && chmod +x {path}")

    def run(self, line: str, node: str = "n1", *, check: bool = True) -> str:
        return self.machines.run(node, line, check=check).out

    def ask(self, words: str, node: str = "n1") -> Any:
        answer = json.loads(self.run(f"pcsx --pacemaker {words} --json", node, check=False))
        assert answer["ok"], answer
        return answer

    def start(self, conf: str) -> None:
        """Have an empty cluster with this corosync.conf running, if possible the previous one."""
        if not self.machines.is_on("n3"):
            self.run("stonith_admin --confirm n3", check=False)
            self.machines.power_on("n3")
            until(lambda: self.run("echo on", "n3", check=False) == "on\n", 120, "n3 is on")
        if conf != self._conf:
            self.nodes = tuple(re.findall(r"\nname: (\w+)", conf))
            self._conf = conf
            self._reset()
        units = "pacemaker corosync-qdevice" if QDEVICE in conf else "pacemaker"
        self.run("systemctl start corosync-qnetd", "n2")
        self.machines.everywhere(f"systemctl start {units}", self.nodes)
        until(lambda: self.online() == {*self.nodes}, 180, "all nodes are online", 1)
        self.configure(resources="", constraints="", options="stonith-enabled=false")
        if QDEVICE in conf:
            self.wait_for_votes(3)

    def _reset(self) -> None:
        self.write("/etc/corosync/corosync.conf", self._conf)
        empty = configuration("", "", f"{OPTIONS} stonith-enabled=false", self.nodes)
        root = 'validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"'
        self.machines.everywhere(
            "systemctl stop --no-block pacemaker; systemctl kill -s KILL pacemaker; "
            "systemctl stop pacemaker corosync-qdevice corosync; systemctl reset-failed; "
            f"cd /var/lib/pacemaker/cib && rm -f ./* {_STATE_FILES} && "
            f"echo '<cib {root}>{empty}<status/></cib>' >cib.xml && chown hacluster: cib.xml"
        )

    def configure(self, options: str = "", **parts: str) -> None:
        text = configuration(options=f"{OPTIONS} {options}", nodes=self.nodes, **parts)
        version = self.run("crm_attribute -n dc-version -Gq").strip()
        self.run(f"cibadmin --replace --scope configuration --xml-text {shlex.quote(text)}")
        self.run(f"crm_attribute -n dc-version -v {version}")
        self.wait_until_idle()

    def wait_for_votes(self, count: int) -> None:
        line = f"corosync-quorumtool -s | grep 'Total votes: *{count}'"
        until(lambda: self.run(line, check=False), 120, f"there are {count} votes", 1)

    def online(self) -> set[str]:
        text = self.run("crm_mon -1 --output-as=xml", check=False)
        names = re.findall(r'<node name="(\w+)"[^>]* online="true"[^>]* pending="false"', text)
        return {*names} if 'current_dc present="true"' in text else set()

    def dc(self) -> str:
        return self.run("crmadmin -Dq -t 5s", check=False).strip()

    def wait_until_idle(self) -> None:
        """Wait until the DC has had nothing to do for three queries in a row."""
        states = []

        def is_idle() -> bool:
            states.append(self.run("crmadmin -q -t 5s -S $(crmadmin -Dq -t 5s)", check=False))
            return states[-3:] == ["S_IDLE\n"] * 3

        until(is_idle, 240, "the DC is idle", 0.7)

    def services(self) -> dict[str, str]:
        """Return the node of each service and primary, according to the services' own files."""
        places = {}
        for node in filter(self.machines.is_on, self.nodes):
            text = self.run(f"ls {_STATE_FILES}; cat /run/Stateful-db.state", node, check=False)
            places |= dict.fromkeys(re.findall(r"Dummy-(\w+)", text), node)
            if re.search(r"(?im)^(master|promoted)$", text):
                places["db-clone"] = node
        return places
