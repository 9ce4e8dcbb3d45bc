"""Detecting secrets, and removing them from texts and commands."""

import shlex

import pytest

from pcsx.agents.invoke import Host, hidden_values
from pcsx.agents.metadata import AgentDescription, Parameter
from pcsx.text.redact import (
    HIDDEN,
    masked,
    outline_of,
    redacted,
    redacted_command,
    redacted_words,
    secrets_in,
    unmasked,
    without_arguments,
    without_values,
)
from pcsx.values import is_secret


@pytest.mark.parametrize(
    "name",
    [
        "password",
        "passwd",
        "admin_password",
        "DB_PASSWORD",
        "snmp_priv_passwd",
        "passphrase",
        "secret",
        "client_secret",
        "api_key",
        "apikey",
        "access_key",
        "private_key",
        "auth_token",
        "token",
        "ssl_key",
        "community",
        "hexadecimal_kg",
        "pass",
        "db_pass",
        "credentials",
        "encryption-key",
        "admin_pw",
    ],
)
def test_names_of_secrets(name: str):
    assert is_secret(name)


@pytest.mark.parametrize(
    "name",
    [
        "ip",
        "password_file",
        "passwd_script",
        "key_path",
        "ssh_key_file",
        "public_key",
        "pcmk_host_map",
        "key",
        "keyboard",
        "token_timeout",
        "bypass",
        "path",
        "target-role",
        "compass",
        "resource-stickiness",
    ],
)
def test_other_names(name: str):
    assert not is_secret(name)


def test_metadata_may_call_a_parameter_private():
    assert is_secret("pin", also={"pin"}) and not is_secret("pin")


@pytest.mark.parametrize(
    "text",
    [
        "params ip=1 db_password=hunter2",
        "password='hunter2 x'",
        'password="a hunter2"',
        '<nvpair id="i" name="api_key" value="hunter2"/>',
        "<nvpair value='hunter2' name='api_key' id='i'/>",
        '{"password": "hunter2", "ip": "1"}',
        "{'auth_token': 'hunter2'}",
        "a password value=hunter2 b",
        "create f fence_x 'password=a hunter2' ip=1",
        '<nvpair id="i" value="hunter2"/>',
    ],
)
def test_a_text_loses_its_secrets(text: str):
    assert "hunter2" not in redacted(text)
    assert "********" in redacted(text)


@pytest.mark.parametrize(
    "line",
    [
        "configure set x.password hunter2",
        "resource update x password=hunter2",
        "resource param x set api_key hunter2",
        "crm_attribute -t crm_config -n db_password -v hunter2",
        "crm_resource -r x -p password -N n1 -v hunter2",
        "crm_attribute --name=db_password --update=hunter2",
        "crm_attribute --name db_password --update hunter2",
    ],
)
def test_a_command_loses_its_secrets(line: str):
    words = list(redacted_words(line.split()))
    assert not any("hunter2" in word for word in words)
    assert len(words) == len(line.split())


@pytest.mark.parametrize(
    "line",
    [
        "resource create token-server ocf:heartbeat:Dummy ip=1",
        "node attribute n1 standby=on",
        "configure set x.ip 192.0.2.1",
        "crm_attribute -n ping -v 7",
    ],
)
def test_other_commands_stay(line: str):
    assert " ".join(redacted_words(line.split())) == line


@pytest.mark.parametrize(
    "words",
    [
        ("stonith", "create", "f", "fence_x", "password=a hunter2"),
        ("stonith", "create", "f", "fence_x", "password=it's hunter2"),
        ("attrd_updater", "-n", "password", "-U", "hunter2"),
        ("crm_resource", "-r", "x", "-ppassword", "-vhunter2"),
        ("cibadmin", "-M", "-X", "<nvpair name='password' value='hunter2'/>"),
        ("cibadmin", "-M", "-X", '<nvpair id="p" value="hunter2"/>'),
        ("configure", "primitive x Dummy params passwd='hunter2'"),
    ],
)
def test_an_argument_with_blanks_or_quotes_loses_its_secret(words: tuple[str, ...]):
    """Also when the recorded line is read again."""
    for line in (" ".join(redacted_words(words)), shlex.join(redacted_words(words))):
        assert "hunter2" not in line and "hunter2" not in redacted_command(line)


@pytest.mark.parametrize(
    "text",
    [
        '<nvpair id="p" name="password" value="hun>ter"/>',
        "<nvpair value='hun\">ter' name='password'/>",
        '<nvpair id="p" name = "password" value = "hunter"/>',
        '<nvpair\n  id="p"\n  value="hunter"/>',
    ],
)
def test_a_secret_is_hidden_however_its_xml_is_written(text: str):
    assert "hun" not in redacted(text) and "ter" not in redacted(text)


@pytest.mark.parametrize(
    "line",
    [
        "crm_resource -r db -v hunter2 -p password",
        "crm_resource -r db --parameter-value hunter2 --set-parameter password",
        "crm_resource -r db --parameter-val=hunter2 --set-par=pin",
        "crm_attribute -qvhunter2 -qn password",
        "attrd_updater -U hunter2 -n api_key",
        "resource update db pin=hunter2",
        "resource update db url=pg://app:hunter2@db/shop",
        "configure set db.url pg://app:hunter2@db/shop",
        "host auth n1 -u hacluster -p hunter2",
    ],
)
def test_a_command_loses_its_secret_in_any_order_and_form(line: str):
    words = list(redacted_words(line.split(), {"pin"}))
    assert "hunter2" not in " ".join(words) and len(words) == len(line.split())


@pytest.mark.parametrize(
    ("value", "secrets"),
    [
        ("pg://app:p@ss@db:5432/shop", ["p@ss"]),
        ("redis://:one@a,redis://:two@b", ["one", "two"]),
        ("https://hook.example/x?token=abc&room=1", ["abc"]),
        ("username=u,password=a,b,vers=3", ["a,b"]),
        ("host=a password='x y' port=1", ["x y"]),
        ("http://host:8080/~me@home", []),
        ("http://[::1]:80/a@b mailto:a@b password_file=/etc/x", []),
    ],
)
def test_secrets_within_a_value_are_found_hidden_and_put_back(value: str, secrets: list[str]):
    assert secrets_in("options", value) == secrets
    hidden = masked("options", value)
    assert hidden.count(HIDDEN) == len(secrets) and unmasked("options", hidden, value) == value


def test_an_agents_output_loses_private_values_and_passwords_of_urls():
    agent = AgentDescription("db", parameters=(Parameter("pin", private=True),))
    params = {"pin": "4711", "url": "pg://app:p%40ss@db/shop", "user": "shop"}
    hidden = hidden_values(params, Host(), agent)
    assert without_values(b"shop 4711 p%40ss p@ss", hidden) == b"shop" + b" ********" * 3


CHECK_COMMANDS = [
    ["PGPASSWORD='hunter 2' psql -c 'select 1'"],
    ['PGPASSWORD="hunter 2" psql'],
    ["PGPASSWORD=hunter\\ 2 psql"],
    ["env", "PGPASSWORD=hunter 2", "psql"],
    ["sh", "-c", "cd /; PGPASSWORD='hunter 2' psql"],
    ["mysqladmin", "ping", "--password", "hunter2"],
    ["/usr/bin/mysqladmin -uroot -phunter2 ping"],
    ["redis-cli", "-a", "hunter2", "ping"],
    ["curl", "-H", "Authorization: Bearer hunter2", "http://localhost/"],
    ["curl -fs -H 'X-Api-Key: hunter2' http://localhost/"],
    ["curl", "-u", "app:hunter2", "http://localhost/"],
]


@pytest.mark.parametrize("command", CHECK_COMMANDS)
def test_password_in_a_health_check_is_hidden_and_can_be_restored(command: list[str]):
    stored = f"-- {shlex.join(command)}"
    shown = masked("pcsx-check-1", stored)
    assert "hunter" not in shown and "2" not in shown
    assert len(shlex.split(shown)) == len(command) + 1
    assert unmasked("pcsx-check-1", shown, stored) == stored


@pytest.mark.parametrize("command", CHECK_COMMANDS)
def test_password_in_a_health_check_is_not_recorded(command: list[str]):
    typed = ["resource", "check", "add", "db", "--", *command]
    by_meta = ["resource", "meta", "db", f"pcsx-check-1=-- {shlex.join(command)}"]
    for words in (typed, by_meta):
        assert "hunter" not in shlex.join(redacted_words(words))


@pytest.mark.parametrize(
    "value", ["-- psql --no-password shop", "-- pg_isready -p 5432", "-- curl -H 'Host: shop' x"]
)
def test_health_check_without_a_password_is_unchanged(value: str):
    assert masked("pcsx-check-1", value) == value


def test_prose_that_mentions_a_secret_option_is_unchanged():
    assert redacted("option --password is required") == "option --password is required"


def test_long_url_password_is_hidden():
    assert masked("url", f"pg://app:{'x' * 5000}@db/shop") == f"pg://app:{HIDDEN}@db/shop"


@pytest.mark.parametrize(
    "command",
    [
        "pcsx alert create id=chat options url=https://chat.example/T0/hunter2",
        "pcsx alert recipient add chat https://chat.example/T0/hunter2",
        "pcsx stonith create f fence_x pasword=hunter2",
        "pcsx stonith create f fence_x 'pasword=a hunter2' ip=1",
    ],
)
def test_refused_command_is_logged_without_its_values(command: str):
    logged = without_arguments(command)
    assert "hunter2" not in logged and logged.split()[:4] == command.split()[:4]


@pytest.mark.parametrize(
    ("command", "outline"),
    [
        ("pcsx resource move web n2", "pcsx resource move web n2"),
        (
            "pcsx --force recipe app dump 'command=zip -P x' a=b",
            "pcsx recipe app dump command=… a=…",
        ),
        ("pcsx resource check add web -- zip x", "pcsx resource check add web …"),
        ("pcsx configure set dump.command x", "pcsx configure set dump.command …"),
        ("pcsx configure 'primitive a b params c=x'", "pcsx configure …"),
        ("pcsx resource update a 'command=zip x", "pcsx resource update a"),
        ("crm_resource --resource a --parameter-value x", "crm_resource …"),
        ("", ""),
    ],
)
def test_outline_of_a_command_has_no_value(command: str, outline: str):
    assert outline_of(command) == outline
