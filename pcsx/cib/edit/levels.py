"""Fencing levels: sets of devices that fence a node together, tried one level after the other."""

from collections.abc import Sequence

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import (
    Element,
    clean_id,
    edited,
    free_id,
    refuse,
    remove,
    require_new_id,
    section,
)
from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class LevelTarget:
    """The target of a level: a node, nodes that match a pattern, or nodes with an attribute."""

    node: str = ""
    pattern: str = ""
    attribute: str = ""
    value: str = ""

    @classmethod
    def parse(cls, text: str) -> LevelTarget:
        """Parse a target: NODE, %NODE, node%NODE, regexp%PATTERN or attrib%NAME=VALUE."""
        kind, percent, rest = text.partition("%")
        if not percent:
            return cls(node=text)
        if kind in ("", "node"):
            return cls(node=rest)
        if kind == "regexp":
            return cls(pattern=rest)
        name, equals, value = rest.partition("=")
        if kind == "attrib" and equals and name:
            return cls(attribute=name, value=value)
        raise refuse(
            "target-kind",
            text,
            f"'{kind}' is not an allowed type for '{text}', use attrib, node, regexp",
        )

    @property
    def attributes(self) -> dict[str, str]:
        """Return the attributes of the level that name the target."""
        if self.node:
            return {"target": self.node}
        if self.pattern:
            return {"target-pattern": self.pattern}
        return {"target-attribute": self.attribute, "target-value": self.value}

    @property
    def text(self) -> str:
        """Return the target as text for messages."""
        return self.node or self.pattern or f"{self.attribute}={self.value}"

    @property
    def spelled(self) -> str:
        """The target in the syntax that `parse` reads."""
        if self.node:
            return f"node%{self.node}" if "%" in self.node else self.node
        return f"regexp%{self.pattern}" if self.pattern else f"attrib%{self.text}"

    @property
    def tail(self) -> str:
        """Return the part of the target that is used in ids."""
        return self.node or self.pattern or self.attribute


@dataclass(frozen=True, slots=True)
class LevelEntry:
    """One fencing level."""

    id: str
    index: str
    target: LevelTarget
    devices: tuple[str, ...]


def levels(cib: Cib) -> list[LevelEntry]:
    """Return all levels in the order of the CIB."""
    conf = cib.tree.find("configuration")
    return [] if conf is None else [_parse_level(level) for level in _level_elements(conf)]


def _level_elements(conf: Element) -> list[Element]:
    return list(conf.iterfind("fencing-topology/fencing-level"))


def _parse_level(level: Element) -> LevelEntry:
    target = LevelTarget(
        level.get("target", ""),
        level.get("target-pattern", ""),
        level.get("target-attribute", ""),
        level.get("target-value", ""),
    )
    devices = tuple(name.strip() for name in level.get("devices", "").split(",") if name.strip())
    return LevelEntry(level.get("id", ""), level.get("index", ""), target, devices)


def add(cib: Cib, index: int, target: LevelTarget, devices: Sequence[str], *, id: str = "") -> Cib:
    """Return *cib* with a new level. Its id is *id*, or is derived from its target."""

    def change(conf: Element) -> None:
        for old in _level_elements(conf):
            entry = _parse_level(old)
            is_same = entry.target == target and entry.devices == tuple(devices)
            if is_same and entry.index == str(index):
                raise refuse(
                    "level-exists",
                    target.text,
                    f"Fencing level for '{target.text}' at level '{index}' with device(s) "
                    f"{', '.join(repr(name) for name in sorted(devices))} already exists",
                )
        if id:
            require_new_id(conf, id)
        default_id = clean_id(f"fl-{target.tail}-{index}")
        level = etree.SubElement(section(conf, "fencing-topology"), "fencing-level")
        level.set("index", str(index))
        level.set("devices", ",".join(devices))
        for name, value in target.attributes.items():
            level.set(name, value)
        level.set("id", id or free_id(conf, default_id))

    return edited(cib, change)


def delete(
    cib: Cib,
    *,
    index: int | None = None,
    target: LevelTarget | None = None,
    devices: Sequence[str] = (),
) -> tuple[Cib, int]:
    """Return *cib* without the levels that match all arguments, and their number."""
    deleted: list[Element] = []

    def change(conf: Element) -> None:
        for level in _level_elements(conf):
            entry = _parse_level(level)
            matches = (
                (index is None or entry.index == str(index))
                and (target is None or entry.target == target)
                and (not devices or entry.devices == tuple(devices))
            )
            if matches:
                deleted.append(level)
                remove(level)

    result = edited(cib, change)
    return result, len(deleted)
