"""With SELinux enforcing, a node that was installed from the rpm runs its work without denials.

The machine is Debian 13 in qemu. It boots with each policy in `$PCSX_TEST_DATA/selinux`, and with
Debian's own policy, which has no cluster domain and gets a stand-in.
"""

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.machines import emulated, rpms
from tests.machines.emulated import EmulatedMachine
from tests.machines.images import image
from tests.machines.rig import sh
from tests.outside import SELINUX_POLICIES
from tests.packaging.builds import build_rpm

MISSING: Final = [name for name in emulated.PROGRAMS if shutil.which(name) is None]
pytestmark = [
    pytest.mark.live,
    rpms.needs_rpmbuild,
    pytest.mark.skipif(bool(MISSING), reason=f"needs {', '.join(MISSING)}: make test-machines"),
]

PACKAGES: Final = "rpm policycoreutils files:selinux-policy-default fence-agents-dummy"
POLICIES: Final = sorted(path.name for path in SELINUX_POLICIES.glob("*/")) or [
    pytest.param("", marks=pytest.mark.skip("needs Red Hat's policy: see PCSX_TEST_DATA"))
]
STAND_INS: Final = {
    "cluster_t": "initrc_t",
    "cluster_exec_t": "initrc_exec_t",
    "cluster_tmpfs_t": "tmpfs_t",
    "cluster_unit_file_t": "systemd_unit_t",
    "cluster_var_lib_t": "initrc_state_t",
    "cluster_var_run_t": "initrc_runtime_t",
}
"""Like cluster_t, Debian's initrc_t is unconfined and starts daemons in their own domains."""

COMMANDS: Final = (
    "pcsx cluster setup prod n1=127.0.0.1 --profile vm",
    "printf on >/run/bmc.status",
    "pcsx stonith create bmc fence_dummy status_file=/run/bmc.status pcmk_host_list=n1",
    "pcsx resource create nginx ocf:heartbeat:nginx op monitor interval=60s --wait=120",
    "pcsx resource check add nginx http://127.0.0.1/health status=404",
    "timeout 60 sh -c 'until [ $(grep -c /health /var/log/nginx/access.log) -gt 2 ]; "
    "do sleep 1; done'",
)
SYSTEM_DOMAINS: Final = "dmesg_t|init_t|syslogd_t|udev_t|system_dbusd_t|systemd_\\w+_t"
"""Debian's systemd is not the one that another system's policy was written for."""


def install_policy(root: Path, name: str) -> str:
    """Install the policy *name* in *root*, and return the name of its store."""
    store = "default" if name == "debian" else "targeted"
    (root / "etc/selinux/config").write_text(f"SELINUX=permissive\nSELINUXTYPE={store}\n")
    with (root / "etc/selinux/semanage.conf").open("a") as settings:
        settings.write("policy-version = 33\n")  # the newest that the kernel of Debian 12 loads
    if name != "debian":
        sh("cp", "-R", "-T", SELINUX_POLICIES / name, root)
        return store
    aliases = (f"(typealias {a}) (typealiasactual {a} {type})\n" for a, type in STAND_INS.items())
    (root / "tmp/cluster.cil").write_text("".join(aliases))
    modules = "/usr/share/selinux/default/*.pp.bz2 /tmp/cluster.cil"
    sh("chroot", root, "sh", "-ec", f"mkdir -p /var/lib/selinux; semodule -n -i {modules}")
    return store


def prepare_root(root: Path, policy: str) -> None:
    """Create a labelled Debian in *root*, with the rpm installed by its own scriptlets."""
    sh("cp", "--archive", "--reflink=auto", image(13, PACKAGES), root)
    emulated.prepare_root(root)
    store = install_policy(root, policy)
    package = build_rpm(root / "tmp")
    output = sh("chroot", root, "rpm", "-i", "--nodeps", "--noplugins", f"/tmp/{package.name}")
    assert "pcsx:" not in output and "failed" not in output, output
    (root / "etc/pcsx/pcsx.toml").write_text("discovery = false\n")
    contexts = f"/etc/selinux/{store}/contexts/files/file_contexts"
    sh("chroot", root, "setfiles", "-m", "-F", contexts, "/")


@pytest.fixture(params=[*POLICIES, "debian"])
def policy(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def machine(policy: str, tmp_path: Path) -> Iterator[EmulatedMachine]:
    try:
        prepare_root(tmp_path / "root", policy)
        options = "security=selinux audit=1 log_buf_len=4M"
        with emulated.boot(tmp_path / "root", tmp_path, options) as booted:
            yield booted
    finally:
        shutil.rmtree(tmp_path / "root", ignore_errors=True)
        (tmp_path / "disk").unlink(missing_ok=True)


def labelled_types(machine: EmulatedMachine, command: str) -> set[str]:
    """Return the types of the SELinux labels that *command* prints."""
    return set(re.findall(r"_r:(\w+):s0", machine.run(command).out))


def find_denials(machine: EmulatedMachine) -> list[str]:
    """Return all enforced denials, except those of system domains on objects that are not ours."""
    ours = "|".join([*STAND_INS, *STAND_INS.values(), r"httpd_\w*t"])
    unrelated = re.compile(rf"scontext=\S+:({SYSTEM_DOMAINS}):\S+ tcontext=\w+:\w+:(?!({ours}):)")
    return [
        line
        for line in machine.run("sleep 1; dmesg").out.splitlines()
        if re.search("denied.*permissive=0|SELINUX_ERR", line) and not unrelated.search(line)
    ]


def test_service_health_check_and_fence_agent_run_without_denials(
    machine: EmulatedMachine, policy: str
):
    types = STAND_INS if policy == "debian" else {name: name for name in STAND_INS}
    # Without auditd, denials go to the kernel's log, whose rate limit would hide them.
    machine.run("sysctl kernel.printk_ratelimit=0 && dmesg --console-off")
    machine.run("systemctl start dbus && setenforce 1")
    # As after an installation on a running system. Rebuilding the policy would take minutes here.
    machine.run("chcon -t bin_t /usr/lib/pcsx/bin/pcsx && ln -s /usr/bin/true /tmp/semodule")
    machine.run("PATH=/tmp:$PATH /usr/share/pcsx/selinux-module add")
    machine.run("systemctl start pcsx")
    for command in COMMANDS:
        result = machine.run(command, check=False)
        assert result.status == 0, "\n".join([command, result.out, *find_denials(machine)])

    # The exit status is 1, because no other node could fence this one.
    assert re.search(r"bmc +n1 +n1 +on ", machine.run("pcsx stonith test", check=False).out)

    daemon = "ps -o label= -p $(systemctl show --value -p MainPID pcsx)"
    assert labelled_types(machine, daemon) == {types["cluster_t"]}
    # The agent's script is called nginx too.
    server = "ps -o label= -p $(pgrep -d, -f '^nginx: (master|worker)')"
    assert labelled_types(machine, server) == {"httpd_t"}
    assert labelled_types(machine, "ls -RZ /var/lib/pcsx") == {types["cluster_var_lib_t"]}
    assert labelled_types(machine, "ls -dZ /run/pcsx/pcsx.sock") == {types["cluster_var_run_t"]}

    machine.run("pcsx resource disable nginx --wait=120 && ! pgrep nginx")
    assert machine.run("getenforce").out == "Enforcing"
    assert find_denials(machine) == []
    machine.run("! runcon -t httpd_t /usr/bin/true")
    assert find_denials(machine), "a denial would not have been noticed"
