"""Edit alerts (programs that the cluster calls on events) and their recipients."""

from collections.abc import Sequence
from dataclasses import field

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.tree import (
    Element,
    Pairs,
    by_id,
    edited,
    free_id,
    refuse,
    remove,
    require_new_id,
    section,
    update_set,
)
from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class AlertSettings:
    """Settings of an alert or a recipient; None keeps a value, and an empty string removes it."""

    description: str | None = None
    options: Pairs = field(default_factory=dict)
    meta: Pairs = field(default_factory=dict)


def create(cib: Cib, path: str, settings: AlertSettings, *, id: str = "") -> Cib:
    """Return *cib* with an alert that calls *path*."""

    def change(conf: Element) -> None:
        if id:
            require_new_id(conf, id, "alert-id")
        alert = etree.SubElement(
            section(conf, "alerts"), "alert", id=id or free_id(conf, "alert"), path=path
        )
        _apply_settings(conf, alert, settings)

    return edited(cib, change)


def _apply_settings(conf: Element, element: Element, settings: AlertSettings) -> None:
    if settings.description is not None:
        if settings.description:
            element.set("description", settings.description)
        else:
            element.attrib.pop("description", "")
    update_set(conf, element, "instance_attributes", settings.options, at=0)
    update_set(conf, element, "meta_attributes", settings.meta, at=0)


def update(cib: Cib, id: str, settings: AlertSettings, *, path: str | None = None) -> Cib:
    """Return *cib* with the alert *id* changed."""

    def change(conf: Element) -> None:
        alert = _require_alert(conf, id)
        if path:
            alert.set("path", path)
        _apply_settings(conf, alert, settings)

    return edited(cib, change)


def _require_alert(conf: Element, id: str) -> Element:
    alert = by_id(conf, id, ("alert",))
    if alert is None:
        raise no_such(conf, "alert", id)
    return alert


def delete(cib: Cib, ids: Sequence[str], *, recipients: bool = False) -> Cib:
    """Return *cib* without the alerts (or *recipients*) *ids*."""
    tag = "recipient" if recipients else "alert"

    def change(conf: Element) -> None:
        elements = [by_id(conf, id, (tag,)) for id in ids]
        missing = [id for id, element in zip(ids, elements, strict=True) if element is None]
        if missing:
            raise no_such(conf, tag, *missing)
        for element in dict.fromkeys(elements):
            assert element is not None
            remove(element)

    return edited(cib, change)


def add_recipient(
    cib: Cib, alert: str, value: str, settings: AlertSettings, *, id: str = "", force: bool = False
) -> Cib:
    """Return *cib* with the new recipient *value* for the alert."""

    def change(conf: Element) -> None:
        alert_element = _require_alert(conf, alert)
        if id:
            require_new_id(conf, id, "recipient-id")
        _reject_duplicate_recipient(alert_element, value, force=force)
        recipient = etree.SubElement(
            alert_element, "recipient", id=id or free_id(conf, f"{alert}-recipient"), value=value
        )
        _apply_settings(conf, recipient, settings)

    return edited(cib, change)


def _reject_duplicate_recipient(
    alert: Element, value: str, *, force: bool, except_id: str = ""
) -> None:
    for other in alert.findall("recipient"):
        if other.get("value") == value and other.get("id") != except_id and not force:
            raise refuse(
                "recipient-exists",
                value,
                f"Recipient '{value}' in alert '{alert.get('id')}' already exists",
                force="recipient-exists",
            )


def update_recipient(
    cib: Cib, id: str, settings: AlertSettings, *, value: str | None = None, force: bool = False
) -> Cib:
    """Return *cib* with the recipient *id* changed."""

    def change(conf: Element) -> None:
        recipient = by_id(conf, id, ("recipient",))
        if recipient is None:
            raise no_such(conf, "recipient", id)
        alert = recipient.getparent()
        assert alert is not None
        if value:
            _reject_duplicate_recipient(alert, value, force=force, except_id=id)
            recipient.set("value", value)
        _apply_settings(conf, recipient, settings)

    return edited(cib, change)
