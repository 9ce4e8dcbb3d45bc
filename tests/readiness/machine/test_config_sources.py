"""The configuration of a service is found, without its data or the machine's own files."""

import shlex
from types import SimpleNamespace

import pytest

from pcsx.readiness.machine import config_sources
from pcsx.readiness.machine.facts import QueryOutput


@pytest.mark.parametrize(
    ("command", "sources"),
    [
        ("/usr/bin/python3 app.py", ["/srv/app.py"]),
        ("/opt/serve --config=/opt/a.toml", ["/opt/serve", "/opt/a.toml"]),
        ("/bin/sh -c 'exec proxy --config /opt/Proxyfile'", ["/opt/Proxyfile"]),
        ("/usr/sbin/dns -7 /etc/dns.d,.dpkg-old -r /etc/resolv.conf", ["/etc/dns.d"]),
        ("/usr/bin/a --log-config /opt/log.yaml --db /opt/a.json", ["/opt/log.yaml"]),
        ("/usr/bin/a /var/lib/a.json /run/a.conf /etc/a.pid /srv/files /etc", []),
        ("/usr/bin/a --password absent.sh", []),
    ],
)
def test_command_names_its_configuration(command, sources):
    node = SimpleNamespace(kind=lambda path: "" if "absent" in path else "file")
    assert [*config_sources.sources_of_command(node, shlex.split(command), "/srv")] == sources


@pytest.mark.parametrize("query", ["deb-files", "rpm-files"])
def test_package_has_its_own_entries_in_etc(query):
    outputs = {query: "/etc\n/etc/init.d/vpn\n/etc/network/up\n/etc/tunnels/a\n/usr/bin/vpn\n"}
    if query == "deb-files":
        outputs["deb-owner"] = "vpn-tools:amd64: /lib/systemd/system/vpn@.service\n"
    node = SimpleNamespace(query=lambda name, _: QueryOutput(0, outputs.get(name, ""), ""))

    sources = config_sources.sources_of_package(node, "/usr/lib/systemd/system/vpn@.service")

    assert sources == ["/etc/tunnels"]


def test_instance_has_the_drop_ins_of_its_template():
    sources = config_sources.sources_of_unit("vpn@office.service", [])
    assert "/etc/systemd/system/vpn@.service.d" in sources


@pytest.mark.parametrize(
    ("path", "is_own"),
    [
        ("/etc/ssh/ssh_host_ed25519_key", True),
        ("/etc/hostname", True),
        ("/usr/lib/systemd/system/web.service", True),
        ("/dev/null", True),
        ("/usr/local/bin/serve", False),
        ("/etc/ssh/sshd_config", False),
    ],
)
def test_identity_and_packaged_files_belong_to_the_machine(path, is_own):
    assert config_sources.belongs_to_machine(path) == is_own
