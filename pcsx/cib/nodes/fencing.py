"""The fencing configuration of a CIB as plain values: devices, levels and options.

`devices_of` reads it for the fencer (`pcsx.daemon.fencing.fencer`), which then asks the devices
themselves which nodes they can fence.
"""

from collections.abc import Iterator, Mapping
from dataclasses import field
from datetime import UTC, datetime
from functools import lru_cache
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.evaluate import RuleContext, fill
from pcsx.cib.objects.document import Document
from pcsx.cib.objects.nvpairs import InstanceAttributes, MetaAttributes, NvBlock
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.common.fence_kinds import is_plugin, is_sbd
from pcsx.common.lean import dataclass
from pcsx.text.patterns import BadPattern, compiled
from pcsx.values import (
    INFINITY,
    RoleName,
    parse_count,
    parse_role,
    score_of,
)

DEFAULT_TIMEOUT_MS: Final = 60_000
WATCHDOG_AGENT: Final = "fence_watchdog"
"""A device with this agent is never run. It only lists the nodes whose watchdogs are trusted."""

Pairs = tuple[tuple[str, str], ...]

_LONG_AGO: Final = datetime(1, 1, 1, tzinfo=UTC)


def priorities_of(cib: Cib) -> dict[str, int]:
    """Return the priority of each primitive by id, for deciding a fence race.

    A primitive without its own priority inherits that of its group, clone or bundle. Priorities of
    0 are omitted.
    """
    priorities: dict[str, int] = {}
    resources = cib.tree.find("configuration/resources")
    if resources is not None:
        for primitive in resources.iter("primitive"):
            for element in (
                primitive,
                *primitive.iterancestors("group", "clone", "master", "bundle"),
            ):
                values = element.findall("meta_attributes/nvpair[@name='priority']")
                if values:
                    priorities[primitive.get("id") or ""] = score_of(values[0].get("value"))
                    break
    return {id: priority for id, priority in priorities.items() if priority}


@dataclass(frozen=True, slots=True)
class Device:
    """A fence device: an agent with parameters. Its id is that of its resource."""

    id: str
    agent: str
    params: Pairs = ()
    priority: int = 0
    banned: tuple[str, ...] = ()
    """The names of nodes that must not use it."""

    def param(self, name: str, default: str = "") -> str:
        """Return the parameter *name*, or *default*."""
        return dict(self.params).get(name, default)

    @property
    def is_sbd(self) -> bool:
        """Return whether the device fences by writing a message to the SBD disks."""
        return is_sbd(self.agent, dict(self.params))


@dataclass(frozen=True, slots=True)
class DeviceLevel:
    """A fencing level: devices that must all succeed.

    It applies to nodes selected by name (*target*), by *pattern*, or by *attribute*.
    """

    index: int
    devices: tuple[str, ...]
    target: str = ""
    pattern: str = ""
    attribute: tuple[str, str] = ("", "")


@lru_cache(maxsize=1 << 14)
def pattern_matches(pattern: str, node: str) -> bool:
    """Return whether *pattern* matches *node*. This may take too long for the daemon's loop."""
    try:
        return compiled(pattern).search(node) is not None
    except BadPattern:
        return False


@dataclass(frozen=True, slots=True)
class Devices:
    """The fencing configuration. The devices are sorted: the first one is tried first."""

    devices: tuple[Device, ...] = ()
    levels: tuple[DeviceLevel, ...] = ()
    enabled: bool = True
    action: str = "reboot"
    timeout_ms: int = DEFAULT_TIMEOUT_MS
    watchdog_timeout_ms: int = 0
    """If not 0, a lost node with an armed watchdog is considered fenced after this time.

    A negative value means that the time is calculated.
    """
    watched: tuple[str, ...] | None = None
    """The nodes whose watchdogs are trusted; None means all."""
    node_attributes: tuple[tuple[str, Pairs], ...] = ()
    matches: Mapping[tuple[str, str], bool] | None = field(default=None, repr=False, compare=False)
    """Precomputed results of `pattern_matches`. If None, patterns are matched on demand."""
    _by_id: dict[str, Device] = field(default_factory=dict, repr=False, compare=False)

    def __post_init__(self) -> None:
        self._by_id.update((device.id, device) for device in self.devices)

    def get(self, id: str) -> Device | None:
        """Return the device with *id*, or None."""
        return self._by_id.get(id)

    def watchdog_ms(self, node: str) -> int:
        """Return how long to wait for the watchdog of *node*, in ms; 0 if it is not trusted."""
        is_trusted = self.watched is None or node in self.watched
        return self.watchdog_timeout_ms if is_trusted else 0

    def levels_for(self, node: str) -> tuple[tuple[str, ...], ...]:
        """Return the devices of each level for *node*, in their order; empty without levels.

        Levels for the node itself override those for a pattern, and these override those for an
        attribute. The result is also empty while the node `is_unmatched`.
        """
        if self.is_unmatched(node):
            return ()
        attributes = dict(self.node_attributes).get(node, ())
        for kind in ("target", "pattern", "attribute"):
            levels = [
                level
                for level in self.levels
                if _target_kind(level) == kind and self._applies_to(level, node, attributes)
            ]
            if levels:
                return tuple(
                    level.devices for level in sorted(levels, key=lambda level: level.index)
                )
        return ()

    def is_unmatched(self, node: str) -> bool:
        """Return whether the levels of *node* depend on a pattern whose result is unknown."""
        known = self.matches
        if known is None or any(level.target == node for level in self.levels):
            return False
        patterns = (level.pattern for level in self.levels if _target_kind(level) == "pattern")
        return any((pattern, node) not in known for pattern in patterns)

    def _applies_to(self, level: DeviceLevel, node: str, attributes: Pairs) -> bool:
        if level.target:
            return level.target == node
        if not level.pattern:
            return level.attribute[0] != "" and level.attribute in attributes
        if self.matches is None:
            return pattern_matches(level.pattern, node)
        return self.matches[level.pattern, node]


def _target_kind(level: DeviceLevel) -> str:
    if level.target:
        return "target"
    return "pattern" if level.pattern else "attribute"


def devices_of(cib: Cib, wall: datetime | None = None) -> Devices:
    """Return the fencing configuration in *cib*.

    Parameters with a rule apply if the rule is true at the time *wall*; without *wall*, they are
    ignored. Disabled devices are omitted, as are agents not named `fence_*` or `external/*`.
    """
    reader = _FencingReader(cib, wall)
    options = cluster_options(cib)
    devices = sorted(reader.devices(), key=lambda device: (-device.priority, device.id))
    watchdog_devices = [device for device in devices if device.agent == WATCHDOG_AGENT]
    return Devices(
        devices=tuple(device for device in devices if device.agent != WATCHDOG_AGENT),
        watched=_watchdog_nodes(watchdog_devices),
        levels=tuple(reader.levels()),
        enabled=options.fencing_enabled,
        action=options.fencing_action,
        timeout_ms=options.fencing_timeout_ms,
        watchdog_timeout_ms=options.watchdog_timeout_ms,
        node_attributes=tuple(reader.nodes()),
    )


def _watchdog_nodes(devices: list[Device]) -> tuple[str, ...] | None:
    """Return the nodes listed in watchdog devices, or None for all nodes."""
    hosts = " ".join(device.param("pcmk_host_list") for device in devices)
    return tuple(sorted(set(hosts.replace(",", " ").replace(";", " ").split()))) or None


class _FencingReader:
    """Reads the fencing configuration of one CIB."""

    def __init__(self, cib: Cib, wall: datetime | None) -> None:
        self._document = Document(cib)
        self._wall = wall
        self._configuration = cib.tree.find("configuration")

    def _find(self, path: str) -> list[etree._Element]:
        return [] if self._configuration is None else self._configuration.findall(path)

    def _values(self, blocks: list[NvBlock]) -> dict[str, str]:
        if self._wall is None:
            blocks = [block for block in blocks if block.rule is None]
        context = RuleContext(self._wall or _LONG_AGO)
        return fill({}, blocks, context, self._document)

    def devices(self) -> Iterator[Device]:
        templates = {element.get("id"): element for element in self._find("resources/template")}
        for primitive in self._find("resources//primitive"):
            template = templates.get(primitive.get("template"))
            agent_source = primitive if template is None else template
            agent = primitive.get("type") or agent_source.get("type") or ""
            id = primitive.get("id") or ""
            standard = primitive.get("class") or agent_source.get("class")
            if (
                standard != "stonith"
                or not id
                or not (agent.startswith("fence_") or is_plugin(agent))
            ):
                continue

            sources = [primitive] if template is None else [primitive, template]
            params = self._pairs(sources, InstanceAttributes)
            if "pcmk_host_check" in params:
                params["pcmk_host_check"] = params["pcmk_host_check"].lower()

            meta = self._pairs(sources, MetaAttributes)
            if parse_role(meta.get("target-role", "")) is RoleName.STOPPED:
                continue

            yield Device(
                id,
                agent,
                tuple(sorted(params.items())),
                score_of(meta.get("priority") or params.get("priority")),
                tuple(self._bans(primitive)),
            )

    def _pairs(self, sources: list[etree._Element], family: type[NvBlock]) -> dict[str, str]:
        """Return the values in the sets of the type *family*. Earlier *sources* take precedence."""
        values: dict[str, str] = {}
        for source in sources:
            blocks: list[NvBlock] = [family.from_xml(el) for el in source.iterfind(family.tag)]
            values = {**self._values(blocks), **values}
        return values

    def _bans(self, primitive: etree._Element) -> list[str]:
        """Return the nodes from which location constraints ban the device or its clone or group."""
        ids = {primitive.get("id")}
        ids |= {parent.get("id") for parent in primitive.iterancestors("clone", "group", "master")}
        banned = set()
        for constraint in self._find("constraints/rsc_location"):
            if constraint.get("rsc") in ids and score_of(constraint.get("score")) <= -INFINITY:
                banned.add(constraint.get("node") or "")
        return sorted(banned - {""})

    def levels(self) -> Iterator[DeviceLevel]:
        for configured in self._document.fencing_levels:
            devices = tuple((configured.devices or "").replace(",", " ").split())
            index = configured.index or ""
            if not devices or not parse_count(index):
                continue
            attribute = (configured.target_attribute or "", configured.target_value or "")
            yield DeviceLevel(
                int(index),
                devices,
                configured.target or "",
                configured.target_pattern or "",
                attribute,
            )

    def nodes(self) -> Iterator[tuple[str, Pairs]]:
        for node in self._find("nodes/node"):
            values = self._pairs([node], InstanceAttributes)
            yield node.get("uname") or "", tuple(sorted(values.items()))
