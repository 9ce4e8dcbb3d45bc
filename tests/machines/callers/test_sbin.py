"""The names in /usr/sbin, beside a package that has programs of these names."""

from collections.abc import Callable, Iterator

import pytest

from tests.machines.rig import Machines, until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

type Script = Callable[[str], str]
PRELUDE = """set -e
build() {
    rm -rf /tmp/tools; mkdir -p /tmp/tools/DEBIAN /tmp/tools/usr/sbin; cd /tmp/tools
    printf '%s: %s\\n' Package tools Version "$1" Architecture all Maintainer t Description t \\
        >DEBIAN/control
    for name in cibadmin crm_attribute; do
        printf '#!/bin/sh\\necho original %s\\n' "$1" >usr/sbin/$name; chmod 755 usr/sbin/$name
    done
    dpkg-deb --build . /tmp/tools.deb >/dev/null
}
install() { build "$1"; dpkg -i /tmp/tools.deb >/dev/null; }
"""
WHO = "env -i PATH=/sbin:/usr/sbin:/bin:/usr/bin cibadmin --version | head -1 | cut -c1-10"
"""Prints which program a helper of the kernel reaches."""
OURS = "Pacemaker \n"
TRACES = (
    "dpkg-divert --list pcsx; find /usr/sbin /usr/local/sbin /etc/systemd/system "
    "-lname '*/pcsx' -o -name '*.distrib' -o -name 'pcsx-compat*'"
)


@pytest.fixture
def script(machines: Machines) -> Iterator[Script]:
    def run(lines: str) -> str:
        return machines.run("n3", PRELUDE + lines).out

    run("pcsx compat remove")
    yield run
    assert run(f"pcsx compat remove; dpkg --purge tools >/dev/null 2>&1; {TRACES}") == ""


def test_an_upgrade_changes_the_displaced_programs_and_not_the_links(script: Script):
    assert "--force" in script("install 1; ! pcsx compat install")
    assert "cibadmin.distrib" in script("pcsx --force --dry-run compat install")
    assert script(TRACES) == ""
    assert script(f"pcsx --force compat install; {WHO}") == OURS
    assert '"changed": false' in script("pcsx compat install --json")
    assert script(f"install 2; {WHO}; cibadmin.distrib") == f"{OURS}original 2\n"
    assert script(f"pcsx compat remove; {WHO}; dpkg --verify tools; {TRACES}") == "original 2\n"


def test_a_package_that_comes_or_goes_later_leaves_the_links(script: Script):
    assert script(f"pcsx compat install; install 1; {WHO}") == OURS
    assert script(f"dpkg --remove tools >/dev/null; {WHO}") == OURS


def test_the_programs_of_a_running_pacemaker_stay(script: Script):
    printed = script(
        "install 1; cp /usr/bin/sleep /tmp/pacemakerd; /tmp/pacemakerd 300 & "
        f"pcsx --force compat install; kill $!; {WHO}"
    )
    assert "was not changed" in printed and printed.endswith("original 1\n")


def test_files_and_diversions_of_others_stay(script: Script):
    printed = script(
        "install 1; echo mine >/usr/sbin/cibadmin.distrib; "
        "dpkg-divert --local --rename --divert /usr/sbin/old --add /usr/sbin/crm_attribute; "
        "pcsx --force compat install; rm /usr/sbin/crm_node; pcsx compat remove; "
        f"cat /usr/sbin/cibadmin.distrib; rm /usr/sbin/cibadmin.distrib; {WHO}; "
        "dpkg-divert --quiet --local --rename --remove /usr/sbin/crm_attribute; crm_attribute"
    )
    assert "is diverted by the administrator" in printed
    assert printed.endswith("mine\noriginal 1\noriginal 1\n")


@pytest.mark.parametrize("verb", ["install", "remove"])
def test_an_interrupted_change_is_finished_or_undone(script: Script, verb: str):
    script(
        "install 1; ln /usr/sbin/cibadmin /usr/sbin/cibadmin.distrib; "
        "for name in cibadmin crm_attribute; do "
        "dpkg-divert --package pcsx --no-rename --add /usr/sbin/$name; done"
    )
    now = script(f"pcsx --force compat {verb}; {WHO}")
    assert now == (OURS if verb == "install" else "original 1\n")
    assert script("pcsx compat remove; cibadmin; crm_attribute") == "original 1\n" * 2


def test_without_dpkg_the_links_return_after_an_upgrade(script: Script):
    upgrade = "build 2; mv /tmp/tools/usr/sbin/* /usr/sbin/"
    script("install 1; mv /usr/sbin/update-rc.d /root/")
    try:
        assert script(f"pcsx --force compat install; dpkg-divert --list pcsx; {WHO}") == OURS
        script(upgrade)
        until(lambda: script(WHO) == OURS, PATIENCE_S, "the link is renewed", 2)
        assert script(f"pcsx compat remove; {WHO}; {TRACES}") == "original 2\n"
    finally:
        script("pcsx compat remove; mv /root/update-rc.d /usr/sbin/")
