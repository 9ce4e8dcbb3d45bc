"""The daemon with Linux's own watchdog drivers, as a cluster of one emulated machine.

Most scripts end by hanging the brain. Feeding ends within half of the timeout after that.
"""

import re
import shutil

import pytest

from tests.rigs.watchdog.bmc import external_bmc
from tests.rigs.watchdog.guest import PROGRAMS, run_guest

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(not all(map(shutil.which, PROGRAMS)), reason=f"needs {PROGRAMS}"),
]

TIMEOUT_S = 5
I6300ESB = ["-device", "i6300esb"]
IPMI = ["-device", "ipmi-bmc-sim,id=bmc", "-device", "isa-ipmi-kcs,bmc=bmc"]

RESTART_WITHOUT_DRIVER = """
stop_daemon
sleep 15
must modprobe --remove {module}
echo blacklist {module} >/etc/modprobe.d/blacklist.conf
start_daemon
within 20 shows "n1 has armed"
must test -d /sys/module/{module}
sleep 15
"""
"""The sleeps show that the device is disarmed, and later that it is fed."""


def seconds_until_reset(console: str) -> float:
    assert "GAVE UP" not in console, console
    return int(re.findall(r"ALIVE (\d+) ms", console)[-1]) / 1000


def assert_reset_by_watchdog(console: str) -> None:
    assert 0.9 * TIMEOUT_S < seconds_until_reset(console) < 1.6 * TIMEOUT_S
    assert "cannot be relied on" not in console and "has not fired" not in console


def assert_reset_by_heart(console: str) -> None:
    assert 1.15 * TIMEOUT_S < seconds_until_reset(console) < 1.85 * TIMEOUT_S
    assert "resetting this machine, because its watchdog has not fired" in console


def test_i6300esb_is_loaded_again_despite_a_block_list_and_fires(tmp_path):
    script = f"""
    modprobe i6300esb
    create_cluster watchdog
    must shows "n1 has armed /dev/watchdog0 (i6300ESB timer), timeout {TIMEOUT_S} s"
    {RESTART_WITHOUT_DRIVER.format(module="i6300esb")}
    hang_brain
    """
    assert_reset_by_watchdog(run_guest(tmp_path, script, I6300ESB))


def test_death_of_its_owner_neither_feeds_the_device_nor_keeps_it_from_the_next(tmp_path):
    script = f"""
    modprobe i6300esb
    own_device() {{
        "$PYTHON" -c 'if True:
            import os, sys
            from pcsx.system.watchdog import Watchdog
            device = Watchdog("/dev/watchdog0", int(sys.argv[1]))
            print(device.arm(), device.refused, flush=True)
            os.kill(os.getpid(), 19)' $1 >/tmp/armed &
        OWNER=$!
        until [ -s /tmp/armed ]; do sleep 0.1; done
        must grep -q ^$1 /tmp/armed
        rm /tmp/armed
    }}
    own_device 120
    kill -KILL $OWNER
    own_device {TIMEOUT_S}
    (sleep {TIMEOUT_S - 1.5}; kill -KILL $OWNER) &
    count_until_reset
    """
    console = run_guest(tmp_path, script, I6300ESB)
    assert 0.7 * TIMEOUT_S < seconds_until_reset(console) < 1.2 * TIMEOUT_S


def test_ipmi_is_found_beside_softdog_loses_its_pretimeout_and_fires(tmp_path):
    script = f"""
    modprobe ipmi_si
    modprobe ipmi_watchdog timeout=30 pretimeout=3 preaction=pre_int preop=preop_panic
    modprobe softdog
    create_cluster watchdog
    must shows "n1 has armed /dev/watchdog (IPMI), timeout {TIMEOUT_S} s"
    must grep -qx 0 /sys/module/ipmi_watchdog/parameters/pretimeout
    {RESTART_WITHOUT_DRIVER.format(module="ipmi_watchdog")}
    hang_brain
    """
    console = run_guest(tmp_path, script, IPMI)
    assert_reset_by_watchdog(console)


def test_softdog_stands_in_for_a_busy_watchdog_and_fires(tmp_path):
    script = """
    modprobe i6300esb
    cp /bin/bash /run/watchdog-mux
    /run/watchdog-mux -c 'exec 3>/dev/watchdog; while echo >&3; do sleep 1 3>&-; done' &
    create_cluster none
    must shows "watchdog-mux is using the watchdog of n1"
    must pcsx stonith watchdog enable --softdog
    must shows "n1 has armed softdog"
    sleep 15
    hang_brain
    """
    console = run_guest(tmp_path, script, I6300ESB)
    assert "Proxmox" in console
    assert_reset_by_watchdog(console)


def test_legacy_driver_is_found_and_survives_a_crash_of_the_daemon(tmp_path):
    script = """
    modprobe ib700wdt
    echo "watchdog_timeout = 30" >/etc/pcsx/pcsx.toml
    create_cluster watchdog
    must shows "n1 has armed /dev/watchdog (ib700wdt), timeout 30 s"
    kill -KILL $(busybox pidof pcsx-heart)
    sleep 60
    must shows "n1 has armed /dev/watchdog (ib700wdt)"
    give_up as planned
    """
    assert "GAVE UP: as planned" in run_guest(tmp_path, script, ["-device", "ib700"])


def test_silent_bmc_is_reported_until_it_answers_and_the_heart_resets_without_it(tmp_path):
    script = """
    modprobe ipmi_si
    modprobe ipmi_watchdog
    create_cluster watchdog
    echo BMC silent
    within 30 shows "n1 cannot be fenced by /dev/watchdog (IPMI), which is not responding"
    sleep 10
    must timeout 3 "$PYTHON" -m pcsx ring stats
    echo BMC working
    within 60 shows "n1 has armed"
    echo BMC silent
    hang_brain
    """
    with external_bmc(tmp_path) as devices:
        console = run_guest(tmp_path, script, devices)
    assert "the watchdog is working again" in console
    assert_reset_by_heart(console)
