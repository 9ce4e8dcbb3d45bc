"""The agents `ocf:pacemaker:ping` and `controld` on a machine without Pacemaker.

Programs that they call are scripts here. tests/machines runs the real lock manager.
"""

import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.agents.bundled import SUBSTITUTES
from pcsx.agents.find import InstalledAgents
from pcsx.agents.invoke import Call, Host, invocation_of, metadata_invocation
from pcsx.agents.metadata import parse_metadata
from pcsx.agents.names import AgentName
from pcsx.agents.outcome import outcome_of
from tests.agents.running import run
from tests.waiting import until

PACEMAKERS = Path("/usr/lib/ocf/resource.d/pacemaker")


class Machine:
    """A machine with an empty directory of agents, and a directory of programs."""

    def __init__(self, place: Path) -> None:
        self.place = place
        self.programs = place / "bin"
        self.kernel = place / "kernel"
        self.programs.mkdir()
        self.host = Host(
            node="n1",
            ocf_root=str(place / "ocf"),
            var_run=str(place),
            compat_dir=str(self.programs),
            extra=(("PCSX_KERNEL_DIR", str(self.kernel)),),
        )
        for name in ("attrd_updater", "stonith_admin"):
            self.program(name, f'echo {name} "$@" >>{place}/calls')
        self.program("crm_node", "echo n1")

    def program(self, name: str, text: str) -> None:
        file = self.programs / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"#!/bin/sh\n{text}\n")
        file.chmod(0o755)

    def call(self, type_: str, task: str, **params: str):
        call = Call(("ocf", "pacemaker", type_), task, "r", tuple(params.items()))
        return outcome_of("ocf", task, run(invocation_of(call, self.host)))

    def last_call(self) -> str:
        calls = self.place / "calls"
        return calls.read_text().splitlines()[-1] if calls.exists() else ""


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


def parameters(type_: str, host: Host) -> set[str]:
    invocation = metadata_invocation(AgentName("ocf", "pacemaker", type_), host)
    return {each.name for each in parse_metadata(run(invocation).stdout).parameters}


@pytest.mark.parametrize("type_", SUBSTITUTES)
def test_the_agent_is_listed_without_pacemaker(type_: str, machine: Machine):
    agents = InstalledAgents(machine.host, ())
    assert AgentName("ocf", "pacemaker", type_) in agents.agents()


@pytest.mark.parametrize("type_", SUBSTITUTES)
def test_it_has_the_parameters_of_pacemakers(type_: str, machine: Machine):
    if not (PACEMAKERS / type_).exists():
        pytest.skip("needs Pacemaker")
    theirs = replace(machine.host, ocf_root="/usr/lib/ocf")
    assert parameters(type_, machine.host) == parameters(type_, theirs)


@pytest.mark.parametrize("type_", SUBSTITUTES)
def test_an_installed_agent_goes_first(type_: str, machine: Machine):
    machine.program(f"../ocf/resource.d/pacemaker/{type_}", '[ "$1" = monitor ] && exit 8')
    assert machine.call(type_, "monitor").rc == 8


def test_ping_counts_the_hosts_that_answer(machine: Machine):
    machine.program("ping", "for host; do :; done; case $host in up*) ;; *) exit 1 ;; esac")
    params = {"host_list": "up1 down * up2", "multiplier": "100", "timeout": "500ms"}
    assert machine.call("ping", "monitor", **params).rc == 7
    assert machine.call("ping", "start", **params).rc == 0
    assert machine.last_call() == "attrd_updater --name=pingd --update-both=200 --delay=5s"
    assert machine.call("ping", "monitor", host_list="down").rc == 0
    assert machine.last_call() == "attrd_updater --name=pingd --update=0 --delay=5s"
    assert machine.call("ping", "monitor", **params, failure_score="201").rc == 1
    assert machine.call("ping", "stop").rc == 0
    assert "--delete" in machine.last_call()
    assert machine.call("ping", "monitor", **params).rc == 7


@pytest.mark.parametrize(
    "wrong", [{"host_list": ""}, {"multiplier": "a[$(id)]"}, {"timeout": "2x"}]
)
def test_ping_refuses_invalid_parameters(wrong: dict[str, str], machine: Machine):
    assert machine.call("ping", "validate-all", **{"host_list": "up"} | wrong).rc == 6


def test_a_lockspace_without_its_daemon_has_the_node_fenced(machine: Machine):
    daemon = {"daemon": "not-running"}
    assert machine.call("controld", "monitor", **daemon).rc == 7
    assert machine.call("controld", "stop", **daemon).rc == 0
    assert machine.last_call() == ""
    (machine.kernel / "dlm/data").mkdir(parents=True)
    for task in ("monitor", "start", "stop"):
        assert machine.call("controld", task, **daemon).rc == 1
    assert machine.last_call() == "stonith_admin --reboot=n1 --tag controld"


def test_the_lock_manager_starts_only_with_fencing_and_is_stopped(machine: Machine):
    name = f"dlm{os.getpid()}"
    shutil.copy(shutil.which("sleep"), machine.place / name)
    nodes = machine.kernel / "config/dlm/cluster/comms/1"
    nodes.mkdir(parents=True)
    machine.program("mkdir", "")
    machine.program("dlm_tool", f"cat {machine.place}/status")
    machine.program(
        name, f"{machine.place / name} 60 >/dev/null 2>&1 &\nsleep 0.1; echo 1 >{nodes}/addr_list"
    )
    machine.program("crm_attribute", "echo false")
    assert machine.call("controld", "start", daemon=name).rc == 6
    machine.program("crm_attribute", "echo true")
    try:
        assert machine.call("controld", "start", daemon=name).rc == 0
        until(lambda: machine.call("controld", "monitor", daemon=name).rc == 0, 10, "it runs")
        (machine.place / "status").write_text("stateful_merge_wait=1\n")
        assert machine.call("controld", "monitor", daemon=name).rc == 1
    finally:
        assert machine.call("controld", "stop", daemon=name).rc == 0
    assert machine.call("controld", "monitor", daemon=name).rc == 7
