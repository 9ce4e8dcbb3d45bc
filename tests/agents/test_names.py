"""Parsing and validating agent names."""

from itertools import product

import pytest

from pcsx.agents.names import AgentName, parse_agent
from pcsx.values import is_secret


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("ocf:heartbeat:IPaddr2", ("ocf", "heartbeat", "IPaddr2")),
        ("ocf::heartbeat:IPaddr2", ("ocf", "heartbeat", "IPaddr2")),
        ("systemd:nginx", ("systemd", "", "nginx")),
        ("systemd:a@b:c.service", ("systemd", "", "a@b:c.service")),
        ("stonith:fence_ipmilan", ("stonith", "", "fence_ipmilan")),
        ("lsb:my-script.sh", ("lsb", "", "my-script.sh")),
        ("service:nginx", ("service", "", "nginx")),
    ],
)
def test_a_full_name_has_three_parts(text: str, parts: tuple[str, str, str]):
    name = parse_agent(text)
    assert name is not None and name.key == parts


@pytest.mark.parametrize(
    "text",
    [
        "",
        "IPaddr2",
        "ocf:IPaddr2",
        "ocf:heartbeat:",
        "ocf:a:b:c",
        "nagios:x",
        "lsb:",
        "lsb:../x",
        "ocf:heartbeat:../../x",
        "lsb:a/b",
        "stonith:.hidden",
        "lsb:a b",
    ],
)
def test_incomplete_agent_name_is_invalid(text: str):
    assert parse_agent(text) is None


def test_a_name_written_is_the_name_read():
    starts = ("ocf:a:", "ocf::a:", "lsb:", "systemd:", "service:", "stonith:", " lsb:")
    ends = ("".join(parts) for parts in product(("", "a", ".", "/", ":", "@", " "), repeat=3))
    names = [*filter(None, (parse_agent(start + end) for start, end in product(starts, ends)))]
    assert {name.standard for name in names} == {"ocf", "lsb", "systemd", "service", "stonith"}
    for name in names:
        assert parse_agent(str(name)) == name
        assert "/" not in name.type and not name.type.startswith(".")


def test_names_sort_by_their_parts():
    names = [AgentName("ocf", "b", "a"), AgentName("lsb", "", "z"), AgentName("ocf", "a", "b")]
    assert [str(name) for name in sorted(names)] == ["lsb:z", "ocf:a:b", "ocf:b:a"]


@pytest.mark.parametrize(
    ("name", "secret"),
    [
        ("passwd", True),
        ("password", True),
        ("snmp_priv_passwd", True),
        ("api_key", True),
        ("auth_token", True),
        ("password_file", False),
        ("passwd_script", False),
        ("token_timeout", False),
        ("ip", False),
    ],
)
def test_a_secret_is_known_by_its_name_and_the_place_of_one_is_none(name: str, secret: bool):
    assert is_secret(name) is secret
