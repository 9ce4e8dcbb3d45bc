"""Check that a node could start Apache or nginx."""

from collections.abc import Iterator
from typing import Final

from pcsx.catalog.web import APACHE_CONFIGS, find_apache_units, find_nginx_units
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import RED_HAT, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    Params,
    ServiceChecks,
    StartCommand,
    not_started_at_boot,
)
from pcsx.readiness.start_checks import StartCheck
from pcsx.services.web.apache import APACHE, apache_default_config
from pcsx.services.web.nginx import NGINX

_APACHE_PROGRAMS: Final = ("httpd2", "apache2", "httpd")
_SUSE_APACHE_CONFIG: Final = APACHE_CONFIGS[0]
_DEBIAN_APACHE_CONFIG: Final = APACHE_CONFIGS[1]
_SOURCE_ENVFILES_SCRIPT: Final = (
    'for file in $1; do [ ! -r "$file" ] || . "$file"; done; shift; exec "$@"'
)


def apache(node: MachineFacts, config: str, program: str = "") -> Iterator[Unmet]:
    """Require Apache, its file *config*, and an HTTP client for the agent's monitor."""
    if not any(map(node.program, filter(None, (program, *_APACHE_PROGRAMS)))):
        yield Unmet("Apache is not installed", needs.install(node, "apache2", red_hat="httpd"))
    else:
        yield from needs.path(node, config, "file")
    if not node.program("wget"):
        yield from needs.program(node, "curl", needs.install(node, "curl"))


def apache_units(node: MachineFacts, config: str) -> tuple[str, ...]:
    """Return the distribution's unit that starts Apache with *config*, without its aliases."""
    units = find_apache_units({"configfile": config})
    return units[-1:] if node.distribution == RED_HAT else units[:1]


def _check_apache(check: StartCheck, params: Params, node: MachineFacts) -> Iterator[Unmet]:
    config = params.get("configfile") or apache_default_config(node)
    yield from apache(node, config, params.get("httpd", ""))
    yield from not_started_at_boot(check, node, *apache_units(node, config))
    if config == _SUSE_APACHE_CONFIG:
        yield Unmet("SUSE's Apache generates part of its configuration at startup", is_unknown=True)


def _apache_command(params: Params, node: MachineFacts) -> StartCommand | None:
    programs = filter(None, (params.get("httpd"), *_APACHE_PROGRAMS))
    program = next(filter(None, map(node.program, programs)), "")
    config = params.get("configfile") or apache_default_config(node)
    if not program or config == _SUSE_APACHE_CONFIG:
        return None
    argv = (program, "-DSTATUS", *params.get("options", "").split(), "-f", config)
    envfiles = params.get("envfiles", "/etc/apache2/envvars")
    wrapper = ("/bin/sh", "-c", _SOURCE_ENVFILES_SCRIPT, "sh", envfiles)
    return StartCommand(argv, wrapper, is_fatal=config == _DEBIAN_APACHE_CONFIG)


def _check_nginx(check: StartCheck, params: Params, node: MachineFacts) -> Iterator[Unmet]:
    yield from not_started_at_boot(check, node, *find_nginx_units(params))


def _nginx_command(params: Params, node: MachineFacts) -> StartCommand:
    program = (params.get("httpd") and node.program(params["httpd"])) or "nginx"
    path = params.get("configfile", "")
    argv = (program, *params.get("options", "").split(), *(("-c", path) if path else ()))
    return StartCommand(argv, is_fatal=bool(path) and not node.kind(path))


CHECKS: Final = ServiceChecks(
    needs={"ocf:heartbeat:apache": _check_apache, "ocf:heartbeat:nginx": _check_nginx},
    portable=("ocf:heartbeat:apache", "ocf:heartbeat:nginx"),
    start_commands={
        "ocf:heartbeat:apache": _apache_command,
        "ocf:heartbeat:nginx": _nginx_command,
        "systemd:apache2": lambda _params, _node: StartCommand(("apache2ctl",)),
        "systemd:nginx": lambda _params, _node: StartCommand(("nginx",)),
    },
    servers=(NGINX, APACHE),
    unreliable_validation=("ocf:heartbeat:nginx",),  # it rejects its own default status URL
)
