"""A deploy, beside Ansible and systemd: `python -m tests.bench.deploy [RUNS]`.

Needs root, systemd, ansible-core and openssh-server. Three nodes get a release of 100 MB, which is
new each time. Ansible has pipelining and persistent connections, and gathers no facts. Its play
copies the release to all nodes at once, restarts the service on one, and waits for the port. Both
run on a node. A client outside the cluster connects every 5 ms.

Then a migration fails at once, and is rolled back. Finally, 2 GB are sent to a second node, while
the heartbeats and the daemons' memory are watched.
"""

import argparse
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

from pcsx.client import Client
from pcsx.protocol import RingStats
from tests.bench.figures import compared, median
from tests.live.cluster import PCSX, SERVICE, Cluster
from tests.live.lab import Lab, Machine
from tests.live.systemd import SystemdMachine
from tests.services import deployed_shop as shop
from tests.services.deployed_shop import PORT, PROJECT

QUIET_S: Final = 5
PEER_PORT: Final = PORT + 1
APPLY: Final = f"{PCSX} apply {PROJECT}/shop.toml --wait"
CLIENT: Final = """import json, socket, sys, time
def fetch():
    try:
        with socket.create_connection((sys.argv[1], int(sys.argv[2])), 0.2) as server:
            return json.loads(server.recv(999))["pid"]
    except (OSError, ValueError):
        return 0
first = fetch()
print(flush=True)
last_s = time.time()
while (pid := fetch()) in (0, first):
    last_s = time.time() if pid else last_s
    time.sleep(0.005)
print(last_s, time.time())
"""
"""Prints the times of the old process's last answer, and of the new one's first."""

PEER_UNIT: Final = "[Service]\nWorkingDirectory=/srv/peer\nExecStart=/srv/peer/serve\n"
PLAY: Final = f"""
- hosts: all
  gather_facts: false
  tasks:
    - copy: {{src: {PROJECT}/build/bulk, dest: /srv/peer/bulk}}
    - systemd: {{name: peer, state: restarted}}
      when: inventory_hostname == groups.all[0]
    - wait_for: {{port: {PEER_PORT}}}
      when: inventory_hostname == groups.all[0]
"""
ANSIBLE: Final = (
    "LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ANSIBLE_HOST_KEY_CHECKING=0 "
    "ANSIBLE_SSH_ARGS='-o ControlMaster=auto -o ControlPersist=600s' "
    "ansible-playbook -e ansible_python_interpreter=/usr/bin/python3 /root/play.yml -i"
)


class Timing(NamedTuple):
    serving_s: float
    """Until the new process answers."""
    command_s: float
    outage_s: float


def _measure(lab: Lab, machine: Machine, command: str, address: str, port: int) -> Timing:
    words = ["ip", "netns", "exec", lab.outside, sys.executable, "-c", CLIENT, address, str(port)]
    time.sleep(QUIET_S)
    with subprocess.Popen(words, stdout=subprocess.PIPE, bufsize=0) as client:
        try:
            client.stdout.readline()
            began_s = time.time()
            machine.run(command, timeout_s=600)
            command_s = time.time() - began_s
            last_s, first_s = map(float, client.communicate(timeout=60)[0].split())
        finally:
            client.kill()
    return Timing(first_s - began_s, command_s, first_s - last_s)


def _prepare(lab: Lab) -> None:
    """Put the large files on the host's disk, and install the peer."""
    first = lab.machines[0]
    first.run("rm -rf /root/.ssh; ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519")
    key = first.run("cat /root/.ssh/id_ed25519.pub").out

    for machine in lab.machines:
        for directory in (PROJECT, "/opt/pcsx-releases", "/srv/peer", "/root/.ansible"):
            machine.run(f"mkdir -p {directory} /rig{directory}")
            machine.run(f"mount --bind /rig{directory} {directory}")

        program = shop.PROGRAM.replace(str(PORT), str(PEER_PORT))
        machine.put("/srv/peer/serve", program.encode(), 0o755)
        machine.put("/etc/systemd/system/peer.service", PEER_UNIT.encode())
        machine.put("/root/.ssh/authorized_keys", key.encode(), 0o600)
        machine.run("mkdir -p /run/sshd && systemd-run -q /usr/sbin/sshd -D -o UsePAM=no")

    first.put("/root/play.yml", PLAY.encode())
    first.run("systemctl daemon-reload && systemctl start peer")


def _write_release(machine: Machine, size: str) -> None:
    machine.run(f"head -c {size} /dev/urandom >{PROJECT}/build/bulk && sync -f {PROJECT}")


def measure_deploys(cluster: Cluster, runs: int) -> None:
    lab = cluster.lab
    first = lab.machines[0]
    play = f"{ANSIBLE} {','.join(machine.address for machine in lab.machines)}"
    first.run(play, timeout_s=600)  # opens its connections

    ours, ansible, systemd = [], [], []
    for _ in range(runs):
        _write_release(first, "100MB")
        ours.append(_measure(lab, first, APPLY, SERVICE, PORT))
        ansible.append(_measure(lab, first, play, first.address, PEER_PORT))
        systemd.append(_measure(lab, first, "systemctl restart peer", first.address, PEER_PORT))

    def row(name: str, field: str, goal: float):
        values = ([getattr(timing, field) for timing in timings] for timings in (ours, ansible))
        return (name, next(values), "Ansible", next(values), goal)

    print(compared([row("until it serves", "serving_s", 0.5), row("command", "command_s", 0.5)]))

    our_s, their_s = (median([each.outage_s for each in timings]) for timings in (ours, systemd))
    verdict = "met" if our_s - their_s <= 0.5 else "MISSED"
    print(f"Clients wait {our_s:.2f} s, and {their_s:.2f} s for systemctl restart.")
    print(f"  difference {our_s - their_s:+.2f} s; goal: at most 0.5 s, {verdict}")


def measure_failed_migrations(cluster: Cluster, runs: int) -> None:
    first = cluster.lab.machines[0]
    _write_release(first, "1MB")
    description = shop.describe_shop(SERVICE, 1, migrate="exit 1")
    first.run(shop.write_files({"shop.toml": description}))

    timings = [_measure(cluster.lab, first, f"! {APPLY}", SERVICE, PORT) for _ in range(runs)]

    outage_s = median([timing.outage_s for timing in timings])
    print(f"After a failed migration, clients wait {outage_s:.2f} s (goal: at most 5)")


def _read_memory_mb(machine: Machine) -> float:
    """Return the memory of the daemon's processes, including the file service."""
    total_kb = 0
    for pid, line in machine.processes().items():
        if line.endswith(" daemon") or "pcsx.file_service" in line:
            with suppress(OSError, IndexError):
                rollup = Path(f"/proc/{pid}/smaps_rollup").read_text()
                total_kb += int(rollup.split("Pss:")[1].split()[0])
    return total_kb / 1000


@contextmanager
def _watching_memory(lab: Lab) -> Iterator[dict[str, float]]:
    """Yield by how many MB each node's daemon grows at most."""
    before = {machine.name: _read_memory_mb(machine) for machine in lab.machines}
    growth = dict.fromkeys(before, 0.0)
    is_over = threading.Event()

    def watch() -> None:
        while not is_over.wait(0.5):
            for machine in lab.machines:
                grown = _read_memory_mb(machine) - before[machine.name]
                growth[machine.name] = max(growth[machine.name], grown)

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield growth
    finally:
        is_over.set()
        thread.join()


def _count_heartbeats(lab: Lab) -> tuple[int, int]:
    """Return how many were lost, and how many were sent late."""
    lost = late = 0
    for machine in lab.machines:
        with Client(str(machine.path("/run/pcsx/pcsx.sock"))) as client:
            (stats,) = client.call(RingStats()).values()
        late += stats["schedmiss"]["count"]
        for link in (link for peer in stats["peers"].values() for link in peer["links"]):
            lost += link["beats_expected"] - link["beats_received"]
    return lost, late


def measure_large(cluster: Cluster) -> None:
    lab = cluster.lab
    first = lab.machines[0]
    first.run(shop.write_files({"shop.toml": shop.describe_shop(SERVICE, 1, nodes=["n1", "n2"])}))
    _write_release(first, "2GB")

    before = _count_heartbeats(lab)
    began_s = time.time()
    with _watching_memory(lab) as growth:
        first.run(APPLY, timeout_s=1800)

    lost, late = (now - then for now, then in zip(_count_heartbeats(lab), before, strict=True))
    print(f"2 GB: {time.time() - began_s:.0f} s; heartbeats lost {lost}, late {late} (goal: 0)")
    print(f"  the daemon grows by {max(growth.values()):.0f} MB (goal: at most 100)")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", type=int, nargs="?", default=3)
    parser.add_argument("--only", choices=("deploys", "migration", "large"))
    arguments = parser.parse_args()

    with Lab(3, SystemdMachine) as lab:
        cluster = Cluster(lab)
        cluster.form()
        cluster.pcsx("property set stonith-enabled=false")
        _prepare(lab)

        first = lab.machines[0]
        first.run(
            f"{shop.write_project(SERVICE, 1)} && echo sk_1 | {PCSX} app secret set shop STRIPE_KEY"
        )
        _write_release(first, "1MB")
        first.run(APPLY)

        if arguments.only in (None, "deploys"):
            measure_deploys(cluster, arguments.runs)
        if arguments.only in (None, "migration"):
            measure_failed_migrations(cluster, arguments.runs)
        if arguments.only in (None, "large"):
            measure_large(cluster)


if __name__ == "__main__":
    main()
