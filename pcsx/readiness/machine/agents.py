"""Check the requirements of resource agents that their `validate-all` action does not cover.

Each check yields an `Unmet` for every requirement that the node does not meet. To check another
agent, write such a function and add it to `_CHECKS_BY_AGENT`. If the agent starts a server that
`servers.py` can test, add its start command to `_COMMAND_BUILDERS`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Final, NamedTuple

from pcsx.cib.resources.agents import ADDRESS_AGENTS, REDIS_AGENT, VIRTUAL_DOMAIN, virtual_ip_in
from pcsx.pe.transition import GUEST_AGENTS
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import RED_HAT, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.servers import APACHE_CONFIGS, apache_default_config
from pcsx.readiness.start_checks import StartCheck
from pcsx.services.app import readiness as applications
from pcsx.services.drbd import readiness as drbd
from pcsx.services.galera import readiness as galera
from pcsx.services.nfs import readiness as shared_storage
from pcsx.services.pgsql import readiness as pgsql
from pcsx.services.redis import readiness as redis
from pcsx.services.vm import readiness as virtual_machines
from pcsx.services.vm.domain_xml import GuestDomain
from pcsx.services.vm.readiness import LOCAL_URI, REMOTE_URI
from pcsx.values import parse_bool

_Params = Mapping[str, str]
_AgentCheck = Callable[[StartCheck, _Params, MachineFacts], Iterator[Unmet]]

_SINGLE_HOST_FILE_SYSTEMS: Final = ("ext3", "ext4", "xfs", "jfs", "reiserfs")
_APACHE_PROGRAMS: Final = ("httpd2", "apache2", "httpd")
_SUSE_APACHE_CONFIG: Final = APACHE_CONFIGS[0]
_DEBIAN_APACHE_CONFIG: Final = APACHE_CONFIGS[1]
_SOURCE_ENVFILES_SCRIPT: Final = (
    'for file in $1; do [ ! -r "$file" ] || . "$file"; done; shift; exec "$@"'
)
_NETWORK_FILE_SYSTEMS: Final = ("nfs", "nfs4", "cifs", "glusterfs", "ceph", "lustre", "efs")
_SOURCELESS_FILE_SYSTEMS: Final = ("tmpfs", "overlay", "overlayfs")
_INIT_SCRIPTS: Final = {
    "nginx": ("nginx",),
    "apache2": ("apache2ctl",),
    "haproxy": ("haproxy", "-f", "/etc/haproxy/haproxy.cfg"),
}


class StartCommand(NamedTuple):
    """The command *argv* that starts a resource's server, with its *wrapper* and environment."""

    argv: tuple[str, ...]
    wrapper: tuple[str, ...] = ()
    env: tuple[tuple[str, str], ...] = ()
    is_fatal: bool = False
    """Whether a bad configuration fails as "not configured", so that no other node is tried."""
    is_prepared: bool = False
    """Whether the real start may have files or privileges that the configuration test lacks.

    If so, a failed test leaves the resource unverified, and is not a fault.
    """


def unmet_by(check: StartCheck, node: MachineFacts) -> Iterator[Unmet]:
    """Yield what *node* lacks to start the resource of *check*."""
    if check.agent in GUEST_AGENTS:
        return _check_guest(check, dict(check.params), node)
    standard, provider, name = check.agent
    if name in ADDRESS_AGENTS and provider in ("heartbeat", "pcsx"):
        return _check_virtual_ip(check, dict(check.params), node)
    key = name if provider == "heartbeat" else f"{provider}:{name}"
    agent_check = _CHECKS_BY_AGENT.get(key) if standard == "ocf" else None
    return agent_check(check, dict(check.params), node) if agent_check else iter(())


def start_command(check: StartCheck, node: MachineFacts) -> StartCommand | None:
    """Return how the agent of *check* starts its server; None if that is not known."""
    standard, _, name = check.agent
    if standard == "ocf":
        build = _COMMAND_BUILDERS.get(name) if check.agent[1] == "heartbeat" else None
        return build(dict(check.params), node) if build else None
    argv = _INIT_SCRIPTS.get(name)
    return StartCommand(argv) if argv else None


def _check_virtual_ip(_check: StartCheck, params: _Params, node: MachineFacts) -> Iterator[Unmet]:
    if params.get("network_namespace"):
        yield Unmet("its network namespace was not checked", is_unknown=True)
    else:
        yield from needs.interface(node, virtual_ip_in(params), params.get("nic", ""))


def device_tag(source: str) -> str:
    """Return `UUID=...` or `LABEL=...` if *source* specifies a device that way, or else ""."""
    tag = re.fullmatch(r"(?:-([UL])|--(uuid|label)[= ]|(UUID|LABEL)=)\s*(.+)", source)
    if tag is None:
        return ""
    return f"{'UUID' if (tag[1] or tag[2] or tag[3])[0] in 'Uu' else 'LABEL'}={tag[4]}"


def _check_file_system(check: StartCheck, params: _Params, node: MachineFacts) -> Iterator[Unmet]:
    source = params.get("device", "")
    fstype = params.get("fstype", "")
    directory = params.get("directory", "")
    options = params.get("options", "").split(",")
    # The agent refuses this only when it starts, not in `validate-all`.
    is_forced = parse_bool(params.get("force_clones", ""))
    if check.is_clone and fstype in _SINGLE_HOST_FILE_SYSTEMS and not is_forced:
        yield Unmet(f"{fstype} is not a cluster file system, so it cannot be cloned", is_fatal=True)
    if fstype in _NETWORK_FILE_SYSTEMS:
        yield from needs.network_source(node, source, fstype)
    elif tag := device_tag(source):
        yield from needs.tagged_device(node, tag, fstype)
    elif source.startswith("/dev/") and fstype != "none" and not {"bind", "loop"} & {*options}:
        # A device from another storage resource, such as a DRBD secondary, must not be opened.
        yield from needs.block_device(node, source, fstype, may_open=not check.storage)
    elif source.startswith("/") and fstype not in _SOURCELESS_FILE_SYSTEMS:
        if not node.kind(source):
            yield Unmet(f"its source {source} does not exist", lacks=(needs.PATH, source))
    elif fstype not in _SOURCELESS_FILE_SYSTEMS:
        yield Unmet(f"mounting its source {source} was not tested", is_unknown=True)
    yield from needs.file_system_support(node, fstype)
    is_file_bind = "bind" in options and node.kind(source) != "directory"
    if directory.startswith("/") and not is_file_bind:
        yield from needs.mount_point(node, directory)
    if directory and not check.is_clone:
        yield from needs.as_risks(needs.not_in_fstab(node, directory))


def check_mounted_device(check: StartCheck, node: MachineFacts) -> Iterator[Unmet]:
    """Require that nothing else is mounted where a file system resource mounts its device.

    The agent takes any mount there for its own, so the service would start with the wrong data.
    """
    if check.agent[2] != "Filesystem" or "machine" in check.skipped:
        return
    params = dict(check.params)
    device = params.get("device", "")
    directory = params.get("directory", "")
    if {"bind", "loop"} & {*params.get("options", "").split(",")}:
        return
    if tag := device_tag(device):
        device = node.query("tagged-device", tag).out.strip()
    if directory.startswith("/") and (device.startswith("/dev/") or node.kind(device) == "device"):
        yield from needs.no_other_mount(node, directory, device)


def apache(node: MachineFacts, config: str, program: str = "") -> Iterator[Unmet]:
    """Require Apache, its file *config*, and an HTTP client for the agent's monitor."""
    if not any(map(node.program, filter(None, (program, *_APACHE_PROGRAMS)))):
        yield Unmet("Apache is not installed", needs.install(node, "apache2", red_hat="httpd"))
    else:
        yield from needs.path(node, config, "file")
    if not node.program("wget"):
        yield from needs.program(node, "curl", needs.install(node, "curl"))


def apache_units(node: MachineFacts, config: str) -> list[str]:
    """Return the distribution's systemd unit as a list, if it also starts Apache with *config*."""
    unit = "httpd" if node.distribution == RED_HAT else "apache2"
    return [unit] if config in APACHE_CONFIGS else []


def _check_apache(check: StartCheck, params: _Params, node: MachineFacts) -> Iterator[Unmet]:
    config = params.get("configfile") or apache_default_config(node)
    yield from apache(node, config, params.get("httpd", ""))
    yield from _check_not_started_at_boot(check, node, *apache_units(node, config))
    if config == _SUSE_APACHE_CONFIG:
        yield Unmet("SUSE's Apache generates part of its configuration at startup", is_unknown=True)


def _apache_command(params: _Params, node: MachineFacts) -> StartCommand | None:
    programs = filter(None, (params.get("httpd"), *_APACHE_PROGRAMS))
    program = next(filter(None, map(node.program, programs)), "")
    config = params.get("configfile") or apache_default_config(node)
    if not program or config == _SUSE_APACHE_CONFIG:
        return None
    argv = (program, "-DSTATUS", *params.get("options", "").split(), "-f", config)
    envfiles = params.get("envfiles", "/etc/apache2/envvars")
    wrapper = ("/bin/sh", "-c", _SOURCE_ENVFILES_SCRIPT, "sh", envfiles)
    return StartCommand(argv, wrapper, is_fatal=config == _DEBIAN_APACHE_CONFIG)


def _check_nginx(check: StartCheck, params: _Params, node: MachineFacts) -> Iterator[Unmet]:
    if params.get("configfile", "/etc/nginx/nginx.conf") == "/etc/nginx/nginx.conf":
        yield from _check_not_started_at_boot(check, node, "nginx")


def _nginx_command(params: _Params, node: MachineFacts) -> StartCommand:
    program = (params.get("httpd") and node.program(params["httpd"])) or "nginx"
    path = params.get("configfile", "")
    argv = (program, *params.get("options", "").split(), *(("-c", path) if path else ()))
    return StartCommand(argv, is_fatal=bool(path) and not node.kind(path))


def _check_nfs_server(check: StartCheck, _params: _Params, node: MachineFacts) -> Iterator[Unmet]:
    yield from shared_storage.nfs_server(node)
    yield from _check_not_started_at_boot(check, node, "nfs-server")


def _check_nfs_export(check: StartCheck, params: _Params, node: MachineFacts) -> Iterator[Unmet]:
    directories = (*params.get("directory", "").split(), *check.mounts)
    yield from needs.as_risks(shared_storage.not_exported(node, *directories))


def _check_lock_manager(_check: StartCheck, params: _Params, node: MachineFacts) -> Iterator[Unmet]:
    yield from () if params.get("daemon") else shared_storage.lock_manager(node)
    yield from needs.as_risks(needs.not_enabled(node, "dlm", "corosync"))


def _check_volume_locks(
    _check: StartCheck, _params: _Params, node: MachineFacts
) -> Iterator[Unmet]:
    yield from shared_storage.volume_locks(node)
    yield from needs.as_risks(needs.not_enabled(node, "lvmlockd"))


def _check_from_parameters(find: Callable[[_Params, MachineFacts], Iterator[Unmet]]) -> _AgentCheck:
    return lambda _check, params, node: needs.as_risks(find(params, node))


def _check_redis(check: StartCheck, params: _Params, node: MachineFacts) -> Iterator[Unmet]:
    yield from needs.as_risks(redis.unmet_by_resource(params, node))
    # A replica connects to its primary by name, and nodes are renamed and added after the recipe.
    unresolved = needs.names_resolve(node, check.peers)
    yield from needs.as_risks(unmet._replace(is_policy=True) for unmet in unresolved)


def find_optional_ports(check: StartCheck, node: MachineFacts) -> tuple[int, ...]:
    """Return the ports for clients that only the server's configuration names."""
    if check.agent != REDIS_AGENT or "machine" in check.skipped:
        return ()
    return redis.find_tls_ports(dict(check.params), node)


def _check_guest(check: StartCheck, params: _Params, node: MachineFacts) -> Iterator[Unmet]:
    """Check that the guest of `ocf:pcsx:vm` or `VirtualDomain` can start and be migrated."""
    config = params.get("config", "")
    remote_uri = params.get("remoteuri") or REMOTE_URI
    if check.agent == VIRTUAL_DOMAIN:
        remote_uri = virtual_machines.virtual_domain_remote_uri(params)
        if missing := list(needs.path(node, config, "file")):
            yield from missing
            return
    try:
        if check.agent == VIRTUAL_DOMAIN:
            domain = virtual_machines.read_domain(node, config)
        else:
            domain = GuestDomain(params.get("definition", ""))
    except ValueError as error:
        yield Unmet(f"the guest's definition is invalid ({error})")
        return
    yield from needs.as_risks(virtual_machines.storage_and_network(node, domain))
    yield from virtual_machines.backing_chains(node, domain)
    uri = params.get("hypervisor") or LOCAL_URI
    yield from virtual_machines.hypervisor(node, domain, uri)
    yield from virtual_machines.migration(node, domain, uri, remote_uri, check.peers)


def _check_not_started_at_boot(
    check: StartCheck, node: MachineFacts, *units: str
) -> Iterator[Unmet]:
    return iter(()) if check.is_clone else needs.as_risks(needs.not_enabled(node, *units))


_CHECKS_BY_AGENT: Final[dict[str, _AgentCheck]] = {
    "Filesystem": _check_file_system,
    "apache": _check_apache,
    "nginx": _check_nginx,
    "redis": _check_from_parameters(redis.unmet_by_stock_resource),
    "pcsx:app": _check_from_parameters(applications.unmet_by_resource),
    "pcsx:redis": _check_redis,
    "galera": _check_from_parameters(galera.unmet_by_resource),
    "pgsql": _check_from_parameters(pgsql.unmet_by_resource),
    "linbit:drbd": _check_from_parameters(drbd.unmet_by_resource),
    "pacemaker:controld": _check_lock_manager,
    "lvmlockd": _check_volume_locks,
    "exportfs": _check_nfs_export,
    "nfsnotify": lambda _check, _params, node: shared_storage.nfs_notifier(node),
    "nfsserver": _check_nfs_server,
}
_COMMAND_BUILDERS: Final[dict[str, Callable[[_Params, MachineFacts], StartCommand | None]]] = {
    "apache": _apache_command,
    "nginx": _nginx_command,
}
