"""The ports of a server are read from its configuration, includes and conditions considered."""

import pytest

from pcsx.agents.invoke import Host
from pcsx.services.checks import server_of
from pcsx.tools.local.local_facts import facts_of_host

ANY = "0.0.0.0"


@pytest.mark.parametrize(
    ("command", "main", "included", "listeners"),
    [
        (
            "nginx -c",
            "http { include *.inc; }",
            "server { listen [::]:81 ssl; # listen 1;\n}",
            [("::", 81)],
        ),
        ("nginx -c", "http { server { } }", "", [(ANY, 80)]),
        (
            "nginx -c",
            "stream { server { listen 53 udp; listen 192.0.2.9; } }",
            "",
            [("192.0.2.9", 80)],
        ),
        (
            "apache2 -f",
            "LoadModule ssl_module x\nInclude *.inc\nInclude main",
            "<IfModule mod_ssl.c>\nListen 192.0.2.9:443\n</IfModule>\n"
            "<IfModule x>\nListen 1\n</IfModule>",
            [("192.0.2.9", 443)],
        ),
        (
            "haproxy -f",
            "frontend a\n bind :80,*:81 ssl\n bind unix@/run/x\n bind :::82",
            "",
            [(ANY, 80), (ANY, 81), ("::", 82)],
        ),
    ],
)
def test_ports_are_found(tmp_path, command, main, included, listeners):
    (tmp_path / "main").write_text(main)
    (tmp_path / "more.inc").write_text(included)
    argv = [*command.split(), str(tmp_path / "main")]
    config = server_of(argv[0]).read(facts_of_host(Host()), argv)
    assert (config.listeners, config.unreadable) == (listeners, [])


def test_warning_of_apache_is_not_taken_for_its_error():
    output = (
        "AH00112: Warning: DocumentRoot [/srv/data/www] does not exist\n"
        "AH00526: Syntax error on line 1 of /etc/a.conf:\nInvalid command 'Bogus'\n"
    )
    apache = server_of("/usr/sbin/apache2")
    assert "/srv/data" not in apache.errors_in(output)
    assert (
        apache.first_error(output)
        == "Syntax error on line 1 of /etc/a.conf: Invalid command 'Bogus'"
    )
