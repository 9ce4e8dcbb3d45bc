"""Check that a node's Redis has the bind address, port and password that replication needs.

Each check yields an `Unmet` for every requirement that the node does not meet.
"""

import shlex
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.catalog.redis import find_redis_units
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import DEBIAN, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    Params,
    ServiceChecks,
    check_settings,
)
from pcsx.readiness.start_checks import StartCheck
from pcsx.services.redis.config import parse_settings, renamed_commands

_STOCK_CONFIGS: Final = ("/etc/redis.conf", "/etc/redis/redis.conf", "/etc/valkey/valkey.conf")
"""The packages' configuration files, in the order in which the stock agent looks for them."""


def read_settings(node: MachineFacts, config: str) -> dict[str, str]:
    """Return the last value of each setting, without quotes."""
    return {name: " ".join(words) for name, words in parse_settings(config, node.lines).items()}


def packaged_units(node: MachineFacts, config: str) -> tuple[str, ...]:
    """Return the distribution's unit that starts a server with *config*, without its aliases."""
    units = find_redis_units({"config": config})
    return units[:1] if node.distribution == DEBIAN else units[-1:]


def unmet_by_resource(params: Mapping[str, str], node: MachineFacts) -> Iterator[Unmet]:
    """Yield what *node* lacks for a resource of one of the agents `redis`."""
    config = _config_of(params, node)
    yield from needs.not_enabled(node, *packaged_units(node, config))
    # Through a tunnel, replicas can reach a server that listens only on the loopback address.
    if node.kind(config) == "file" and not params.get("tunnel_port_map"):
        yield from replication_settings(node, config, params.get("port") or "6379")


def unmet_by_stock_resource(params: Mapping[str, str], node: MachineFacts) -> Iterator[Unmet]:
    """Yield the same for `ocf:heartbeat:redis`, which takes the password line literally."""
    yield from unmet_by_resource(params, node)
    config = _config_of(params, node)
    lines = [
        line.split(maxsplit=1)[-1] for line in node.lines(config) if "requirepass" in line[:11]
    ]
    if "".join(lines[-1:]) != read_settings(node, config).get("requirepass", ""):
        text = f"requirepass must be unquoted and directly in {config}, or the agent cannot read it"
        yield Unmet(text, is_policy=True)


def find_tls_ports(params: Mapping[str, str], node: MachineFacts) -> tuple[int, ...]:
    """Return the port for clients with TLS, if there is one."""
    port = read_settings(node, _config_of(params, node)).get("tls-port", "")
    return (int(port),) if port.isdecimal() and 0 < int(port) < 65536 else ()


def _config_of(params: Mapping[str, str], node: MachineFacts) -> str:
    return params.get("config") or _STOCK_CONFIGS[0 if node.kind(_STOCK_CONFIGS[0]) else 1]


def replication_settings(
    node: MachineFacts, config: str, port: str, ip: str = "", *, is_running: bool = False
) -> Iterator[Unmet]:
    """Require that replicas can connect to *port* and log in, and that clients can use the VIP
    *ip*. If the server *is_running*, each fix covers both the server and its file.
    """
    has_config = "CONFIG" not in renamed_commands(parse_settings(config, node.lines))
    for unmet in _check_settings(node, config, port, ip, uses_config=is_running and has_config):
        if is_running and not has_config:
            restart = "Without CONFIG, you must save the data and restart the server after the edit"
            yield unmet._replace(text=f"{unmet.text}. {restart}")
        else:
            yield unmet


def _check_settings(
    node: MachineFacts, config: str, port: str, ip: str, *, uses_config: bool
) -> Iterator[Unmet]:
    settings = read_settings(node, config)

    bound = {word.lstrip("-") for word in settings.get("bind", "* ::*").split()}
    wildcards = {"::*", "::"} if ":" in ip else {"*", "0.0.0.0"}
    # A VIP comes and goes, so it needs a wildcard. Replicas need any address but the loopback.
    is_unreachable = bound.isdisjoint(wildcards) if ip else all(map(needs.is_loopback, bound))
    if is_unreachable:
        fix = f"echo 'bind * -::*' >>{config}"
        if uses_config:  # the agent would look for it at an address that only the file has
            host = settings["bind"].partition(" ")[0].lstrip("-")
            login = " --askpass" if settings.get("requirepass") else ""
            client = f"redis-cli -h {shlex.quote(host)} -p {port}{login}"
            fix = f"{client} CONFIG SET bind '* -::*'\n{client} CONFIG REWRITE"
        yield Unmet("redis is not configured to listen on all addresses", fix, is_policy=True)

    if settings.get("port", "6379") != port and (ip or settings.get("tls-port") != port):
        fix = f"echo 'port {port}' >>{config}"
        yield Unmet(f"redis is not configured to listen on port {port}", fix, is_policy=True)

    # With ACL users, the passwords are elsewhere. CONFIG REWRITE adds a line for the default user.
    has_users = settings.get("aclfile") or settings.get("masteruser")
    is_open = {"default", "nopass"} <= {*settings.get("user", "default nopass").split()}
    if not has_users and (is_open or settings.get("requirepass")):
        for unmet in _check_password(config, settings, port, uses_config=uses_config):
            yield unmet._replace(is_policy=True)


def _check_password(
    config: str, settings: Mapping[str, str], port: str, *, uses_config: bool
) -> Iterator[Unmet]:
    """Require a password, and that it is the one that a replica sends to its primary."""
    password = settings.get("requirepass", "")
    if not password and settings.get("protected-mode", "yes") != "no":
        advice = f"Add the same line `requirepass PASSWORD` to {config} on each node"
        if uses_config:
            advice = "Set requirepass and masterauth with CONFIG SET, and run CONFIG REWRITE"
        yield Unmet(f"redis has no password, so it rejects remote connections. {advice}")
    elif password == "PASSWORD":
        yield Unmet(
            f"{config} still contains the example password from the manual; choose your own"
        )
    elif password and settings.get("masterauth") != password:
        fix = f"sed -n 's/^ *requirepass/masterauth/p' {config} | tail -n1 >>{config}"
        if uses_config:  # through a pipe, which keeps the password out of the process list
            script = r"s/^ *requirepass\(.*\)/AUTH\1\nCONFIG SET masterauth\1/p"
            fix += f"\nsed -n '{script}' {config} | tail -n2 | redis-cli -p {port}"
        yield Unmet("masterauth differs from requirepass, so a replica cannot log in", fix)


def _check_redis(check: StartCheck, params: Params, node: MachineFacts) -> Iterator[Unmet]:
    yield from needs.as_risks(unmet_by_resource(params, node))
    # A replica connects to its primary by name, and nodes are renamed and added after the recipe.
    unresolved = needs.names_resolve(node, check.peers)
    yield from needs.as_risks(unmet._replace(is_policy=True) for unmet in unresolved)


CHECKS: Final = ServiceChecks(
    needs={
        "ocf:pcsx:redis": _check_redis,
        "ocf:heartbeat:redis": check_settings(unmet_by_stock_resource),
    },
    optional_ports={"ocf:pcsx:redis": find_tls_ports},
)
