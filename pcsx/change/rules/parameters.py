"""Check the parameters of a resource. The messages match pcs, because scripts search for them."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final
lazy from ipaddress import ip_address

from pcsx.agents.metadata import AgentDescription
from pcsx.agents.names import AgentName
from pcsx.catalog.tables import ADDRESS_AGENTS
from pcsx.errors import Finding, did_you_mean

_ADDRESS_PARAMETERS: Final = (
    "ip",
    "ipaddr",
    "ipaddress",
    "ipv6addr",
    "broadcast",
    "gateway",
    "secondary_private_ip",
)
"""Parameters that hold one IP address or a host name."""
_DOTTED: Final = re.compile(r"\d+(?:[.,]+\d*){2,}", re.ASCII)


OCF_EXTRA: Final = ("trace_file", "trace_ra")
"""Parameters that every OCF agent accepts, because the agents' common shell functions read them."""

FENCER_PARAMETERS: Final = (
    "pcmk_action_limit", "pcmk_delay_base", "pcmk_delay_max", "pcmk_host_argument",
    "pcmk_host_check", "pcmk_host_list", "pcmk_host_map", "pcmk_list_action",
    "pcmk_list_retries", "pcmk_list_timeout", "pcmk_monitor_action", "pcmk_monitor_retries",
    "pcmk_monitor_timeout", "pcmk_off_action", "pcmk_off_retries", "pcmk_off_timeout",
    "pcmk_on_action", "pcmk_on_retries", "pcmk_on_timeout", "pcmk_reboot_action",
    "pcmk_reboot_retries", "pcmk_reboot_timeout", "pcmk_status_action", "pcmk_status_retries",
    "pcmk_status_timeout", "priority",
)  # fmt: skip
"""Parameters that every fence device accepts, because the fencer reads them."""

TARGET_REFUSED: Final = (
    "a systemd target stays active when its services fail, and stopping it can leave them running"
)
"""Why a systemd target is rejected: a failover would run its services on two nodes."""


def is_systemd_target(name: AgentName) -> bool:
    """Return whether *name* is a target unit of systemd."""
    return name.standard in ("systemd", "service") and name.type.endswith(".target")


def allowed_parameters(name: AgentName, metadata: AgentDescription) -> set[str]:
    """Return the names of all parameters that agent *name* accepts."""
    allowed = {parameter.name for parameter in metadata.parameters}
    allowed |= {old for parameter in metadata.parameters for old in parameter.obsoletes}
    if name.standard == "ocf":
        allowed |= set(OCF_EXTRA)
    if name.standard == "stonith":
        allowed |= set(FENCER_PARAMETERS)
    return allowed


def shown_parameters(name: AgentName, metadata: AgentDescription) -> list[str]:
    """Return the parameter names that messages suggest: all except deprecated ones, sorted."""
    hidden = {parameter.name for parameter in metadata.parameters if parameter.deprecated}
    if name.standard == "stonith":
        hidden |= {"action"}
    return sorted(allowed_parameters(name, metadata) - hidden)


def check_new_parameters(
    name: AgentName, metadata: AgentDescription, params: Mapping[str, str], *, kind: str
) -> Iterator[Finding]:
    """Yield the errors in the *params* of a new resource of agent *name*."""
    yield from _check_unknown(name, metadata, params, kind=kind)
    yield from _check_required(name, metadata, params, kind=kind)
    yield from _check_fence_action(name, params)
    yield from address_findings(name.type, params)


def check_changed_parameters(
    name: AgentName,
    metadata: AgentDescription,
    updates: Mapping[str, str],
    before: Mapping[str, str],
    *,
    kind: str,
) -> Iterator[Finding]:
    """Yield the errors that applying *updates* to the parameters *before* would introduce."""
    added = {key: value for key, value in updates.items() if value}
    yield from _check_unknown(name, metadata, added, kind=kind)
    after = {key: value for key, value in {**before, **updates}.items() if value}
    removed = {key for key, value in updates.items() if not value}
    for finding in _check_required(name, metadata, after, kind=kind):
        if any(f"'{key}'" in finding.text for key in removed):
            yield finding
    yield from _check_fence_action(name, added)
    yield from address_findings(name.type, added)


def _check_unknown(
    name: AgentName, metadata: AgentDescription, params: Mapping[str, str], *, kind: str
) -> Iterator[Finding]:
    allowed = allowed_parameters(name, metadata)
    unknown = sorted(set(params) - allowed)
    if unknown:
        word = "option" if len(unknown) == 1 else "options"
        yield Finding.error(
            "parameter-unknown",
            str(name),
            f"invalid {kind} {word} {_quoted(unknown)}, allowed options are: "
            f"{_quoted(shown_parameters(name, metadata))}",
            hint=did_you_mean(unknown, allowed, 1),
            force="parameter-unknown",
        )


def _check_required(
    name: AgentName, metadata: AgentDescription, params: Mapping[str, str], *, kind: str
) -> Iterator[Finding]:
    names = {parameter.name: parameter for parameter in metadata.parameters}
    missing = []
    for parameter in metadata.parameters:
        if not parameter.required or parameter.deprecated:
            continue
        if name.standard == "stonith" and parameter.name in ("action", "port", "plug"):
            continue
        accepted = {parameter.name, *parameter.obsoletes}
        accepted |= {new for new, other in names.items() if parameter.name in other.obsoletes}
        if not accepted & set(params):
            missing.append(parameter.name)
    if missing:
        word, verb = ("option", "is") if len(missing) == 1 else ("options", "are")
        yield Finding.error(
            "parameter-missing",
            str(name),
            f"required {kind} {word} {_quoted(sorted(missing))} {verb} missing",
            force="parameter-missing",
        )


def _check_fence_action(name: AgentName, params: Mapping[str, str]) -> Iterator[Finding]:
    if name.standard == "stonith" and params.get("action"):
        yield Finding.error(
            "fence-action",
            "action",
            "stonith option 'action' is deprecated and might be removed in a future release, "
            "therefore it should not be used, use 'pcmk_off_action', 'pcmk_reboot_action' instead",
            force="fence-action",
        )


def check_unique_parameters(
    name: AgentName,
    metadata: AgentDescription,
    params: Mapping[str, str],
    others: Iterable[tuple[str, Mapping[str, str]]],
) -> Iterator[Finding]:
    """Yield the values that must be unique but that another resource already has."""
    known = list(others)
    groups: dict[str, list[str]] = {}
    for parameter in metadata.parameters:
        if parameter.unique_group:
            groups.setdefault(parameter.unique_group, []).append(parameter.name)

    for names in groups.values():
        values = {key: params.get(key, "") for key in sorted(names)}
        if not any(values.values()):
            continue

        duplicates = sorted(
            id for id, other in known if {key: other.get(key, "") for key in values} == values
        )
        if not duplicates:
            continue

        if len(values) == 1:
            key, value = next(iter(values.items()))
            subject = f"Value '{value}' of option '{key}' is"
        else:
            keys = _quoted(values)
            all_values = _quoted(values.values())
            subject = f"Values {all_values} of options {keys} are"
        yield Finding.error(
            "parameter-not-unique",
            str(name),
            f"{subject} not unique across '{name}' resources. Following resources are configured "
            f"with the same {'value' if len(values) == 1 else 'values'} of the instance "
            f"{'attribute' if len(values) == 1 else 'attributes'}: {_quoted(duplicates)}",
            force="parameter-not-unique",
        )


def address_findings(agent_type: str, params: Mapping[str, str]) -> Iterator[Finding]:
    """Yield a finding for each parameter that should be an IP address, and is not a valid one."""
    # These agents take the prefix length in `cidr_netmask`, and no port.
    is_virtual_ip = agent_type in ADDRESS_AGENTS
    for name in (name for name in _ADDRESS_PARAMETERS if name in params):
        value = params[name]
        address, slash, prefix = value.partition("/")
        is_literal = _DOTTED.fullmatch(address) or (is_virtual_ip and ":" in address)
        if is_literal and not _is_ip(address):
            text = f"{name}={value} is not a valid IP address"
            hint = ""
        elif slash and is_virtual_ip:
            text = f"{name}={value} must be an address without a prefix length"
            hint = f"Use {name}={address} cidr_netmask={prefix}"
        elif is_virtual_ip and name in ("ip", "ipv6addr") and _is_never_virtual(address):
            text = f"{name}={value} cannot be used as a virtual IP"
            hint = ""
        else:
            continue

        yield Finding.error("parameter-value", name, text, hint=hint, force="parameter-value")

    ip = params.get("ip", "")
    if is_virtual_ip and _DOTTED.fullmatch(ip) and re.search(r"\b0\d", ip):
        text = f"ip={ip} has a leading zero, which some programs read as octal"
        yield Finding.warning("parameter-value", "ip", text)

    if is_virtual_ip and not _is_netmask(params):
        text = (
            f"cidr_netmask={params['cidr_netmask']} is not a valid prefix length (for example, 24)"
        )
        yield Finding.error("parameter-value", "cidr_netmask", text, force="parameter-value")


def _quoted(values: Iterable[str]) -> str:
    return ", ".join(f"'{value}'" for value in values)


def _is_never_virtual(address: str) -> bool:
    """Return whether *address* is a loopback, unspecified, broadcast or multicast address."""
    is_multicast = re.match(r"(22[4-9]|23\d)\.|(?i:ff[\da-f]{2}:)", address) is not None
    return is_multicast or address in ("127.0.0.1", "::1", "0.0.0.0", "::", "255.255.255.255")


def _is_netmask(params: Mapping[str, str]) -> bool:
    """Return whether `cidr_netmask` is absent, a prefix length, or a dotted netmask."""
    netmask = params.get("cidr_netmask", "")
    if re.fullmatch(r"\d{1,3}", netmask, re.ASCII):
        return int(netmask) <= (32 if _DOTTED.fullmatch(params.get("ip", "")) else 128)
    return not netmask or _is_ip(netmask)


def _is_ip(text: str) -> bool:
    try:
        ip_address(re.sub(r"\b0+(?=\d)", "", text))
    except ValueError:
        return False
    return True
