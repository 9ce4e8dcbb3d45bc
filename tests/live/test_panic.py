"""After a kernel panic, the crash kernel's notice gets the node fenced at once.

The panic itself is acted: the whole daemon is killed at once, so that nobody sends a will, and the
script of `contrib/kdump` is run where a crash kernel would run it.
"""

import json
import math
import signal
import time
from collections.abc import Callable
from datetime import datetime
from pathlib import Path

import pytest

from pcsx.ring.config import PROFILES
from tests.live.adversity_support import signal_daemons
from tests.live.cluster import PCSX, Cluster
from tests.live.lab import Lab, Machine, until

pytestmark = pytest.mark.live

SCRIPT = Path(__file__).parents[2] / "contrib/kdump/pcsx-panic"
FILE = "/var/lib/pcsx/panic"
PANICKED = "the kernel of node {} panicked"
TIMERS = PROFILES["wan"]
"""With these, silence takes much longer to notice than a busy machine needs to start a command."""


def logged_at_s(line: str) -> float:
    """Return when a log *line* was written, as if that was today. It has only a local time."""
    return datetime.fromisoformat(f"{time.strftime('%F')}T{line.split()[0]}").timestamp()


def since_panic_s(machine: Machine, victim: Machine, moment_s: float) -> float:
    """Return how long before *moment_s* the panic notice of *victim* reached *machine*."""
    lines = (machine.place / "daemon.log").read_text().splitlines()
    heard = next(line for line in lines if PANICKED.format(victim.number) in line)
    return math.remainder(moment_s - logged_at_s(heard), 86_400)


def view_after_panic_s(machine: Machine, victim: Machine) -> float:
    """Return how long after the word of *victim* the log of *machine* has a view without it."""
    log = (machine.place / "daemon.log").read_text()
    _, _, rest = log.rpartition(PANICKED.format(victim.number))
    view = next(line for line in rest.splitlines() if " ring view " in line)
    assert victim.name not in view.split(" ring view ")[1]
    return since_panic_s(machine, victim, logged_at_s(view))


@pytest.mark.parametrize("by_script", [True, False])
def test_a_panic_is_out_of_the_view_at_once_and_fenced_without_waiting(
    by_script: bool, figure: Callable[..., None]
) -> None:
    with Lab(3) as lab:
        cluster = Cluster(lab)
        for machine in lab.machines:
            path = machine.place / "root/etc/pcsx/pcsx.toml"
            path.write_text(f'{path.read_text()}panic_file = "{FILE}"\n')
        cluster.form(TIMERS.name)
        cluster.fencing()
        cluster.web()
        if cluster.holder() is cluster.dc():  # its voters would first keep their promise
            other = next(each for each in lab.machines if each is not cluster.dc())
            cluster.pcsx(f"resource move web {other.name} --wait=30")
        cluster.settle()
        victim = cluster.holder()
        others = [machine for machine in lab.machines if machine is not victim]
        file = victim.path(FILE)
        assert file.stat().st_mode & 0o777 == 0o600
        assert {line.split()[0] for line in file.read_text().splitlines()} == {
            machine.address for machine in others
        }
        refused = victim.run(f"{PCSX} panic", check=False)
        assert refused.status == 1 and "this is not a crash kernel" in refused.err
        assert len(cluster.online(others[0])) == 3

        hook = victim.path("/etc/pcsx/panic.sh")
        hook.write_bytes(SCRIPT.read_bytes())
        lab.power_log.clear()
        killed = time.time()
        signal_daemons(victim, signal.SIGKILL)
        assert len(cluster.online(others[0])) == 3, "silence tells nothing yet"
        began = time.time()
        # It may be cut off in the midst of it by those whom it tells.
        if by_script:
            victim.run(f"PCSX_PANIC_FILE={FILE} bash /etc/pcsx/panic.sh --force", check=False)
        else:
            victim.run(f"{PCSX} panic --force", check=False)
        until(lambda: len(cluster.online(others[0])) == 2, 20, "the others go on")
        for machine in others:
            took_s = view_after_panic_s(machine, victim)
            assert took_s < 2.0
            figure("kernel panic", f"{machine.name}: from its word to a view without it", took_s)
        until(lambda: bool(lab.power_log), 20, "fencing")
        # On a busy machine, the command can take seconds to start, so count from its notice.
        fenced = max(since_panic_s(machine, victim, lab.power_log[0][0]) for machine in others)
        assert lab.power_log[0][2] == victim.name
        assert fenced < 2.5
        assert lab.power_log[0][0] - killed < 0.8 * TIMERS.down_ms / 1000, "it waited for silence"
        figure("kernel panic", "fencing asked after", fenced)
        until(lambda: any(machine.holds("10.79.0.200") for machine in others), 60, "the takeover")
        figure("kernel panic", "address taken over after", time.time() - began)
        history = json.loads(
            cluster.pcsx("stonith history --json", others[0], check=False).out or "{}"
        )
        assert history.get("ok"), "the fencing is on record"
