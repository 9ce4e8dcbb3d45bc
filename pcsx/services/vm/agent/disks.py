"""Keeps the stored definition on the disk images that the running guest writes to.

An external snapshot, `blockcommit` or `blockcopy` switches a guest to another image. libvirt
records that only in the transient domain, so the next start would boot the abandoned image and
lose everything that was written since.
"""

import contextlib
import json
import re
from collections.abc import Iterator
from typing import Final
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from pcsx.services.ocf.call import ActionFailed
from pcsx.system.files import try_lock
from pcsx.system.polling import wait_until

from .guest import LocalGuest

_IDENTIFYING: Final = ("file", "dev", "dir", "protocol", "name", "pool", "volume")
_LOCK_WAIT_S: Final = 15


def _disks(domain: Element) -> dict[str, Element]:
    """Return the hard disks whose contents outlast the guest, by their target, such as `vda`."""
    return {
        target.get("dev", ""): disk
        for disk in domain.iterfind("devices/disk")
        if disk.get("device", "disk") != "cdrom"
        and disk.find("transient") is None
        and (target := disk.find("target")) is not None
    }


def _image(disk: Element) -> str:
    source = disk.find("source")
    return "" if source is None else " ".join(filter(None, map(source.get, _IDENTIFYING)))


def _differing_disks(domain: Element, live: Element) -> Iterator[tuple[str, Element, Element]]:
    """Yield the target, defined disk and live disk wherever the guest is using another image."""
    live_disks = _disks(live)
    for target, disk in _disks(domain).items():
        if target in live_disks and _image(live_disks[target]) not in ("", _image(disk)):
            yield target, disk, live_disks[target]


def replaced_images(old: str, new: str) -> list[tuple[str, str]]:
    """Return the old and the new image of each disk that two definitions disagree about."""
    with contextlib.suppress(ElementTree.ParseError):  # `validate` reports an invalid definition
        disks = _differing_disks(ElementTree.fromstring(new), ElementTree.fromstring(old))
        return [(_image(old_disk), _image(new_disk)) for _, new_disk, old_disk in disks]
    return []


def with_live_images(definition: str, live: Element, previous: dict[str, str]) -> str:
    """Return *definition* with the images that the guest has switched to from *previous*."""
    domain = ElementTree.fromstring(definition)
    # A disk for which the administrator has defined a new image is left alone. An outdated file
    # may define a backing file of the live image, and writing to that would corrupt the overlay.
    switched = [
        (disk, live_disk)
        for target, disk, live_disk in _differing_disks(domain, live)
        if _image(disk) in (previous.get(target), *map(_image, live_disk.iter("backingStore")))
    ]
    if not switched:
        return definition
    for disk, live_disk in switched:
        _copy_image(live_disk, disk)
    for prefix, uri in re.findall(r"""xmlns:(\w+)=["']([^"']+)""", definition):
        with contextlib.suppress(ValueError):  # a reserved prefix is replaced by an equivalent one
            ElementTree.register_namespace(prefix, uri)
    return ElementTree.tostring(domain, encoding="unicode").replace("\n", "&#10;")


def _copy_image(live_disk: Element, disk: Element) -> None:
    # Without a <backingStore>, libvirt reads the current chain from the image's header.
    for outdated in (*disk.findall("source"), *disk.findall("backingStore")):
        disk.remove(outdated)
    disk.set("type", live_disk.get("type", "file"))
    for source in live_disk.findall("source"):
        source.attrib.pop("index", None)
        for element in source.iter():
            element.text = (element.text or "").strip()
            element.tail = None
        disk.append(source)
    # A qcow2 overlay that is opened as a raw image would show the guest garbage.
    for live_driver in live_disk.findall("driver[@type]"):
        if (driver := disk.find("driver")) is None:
            driver = ElementTree.SubElement(disk, "driver", name="qemu")
        driver.set("type", live_driver.attrib["type"])


def follow_disks(guest: LocalGuest) -> str:
    """Store the images that the guest has switched to; raise `ActionFailed` if that is not certain.

    Return a warning if the administrator has defined another image for the next start.
    """
    with _exclusive(guest):
        return _follow_disks(guest)


@contextlib.contextmanager
def _exclusive(guest: LocalGuest) -> Iterator[None]:
    """Keep the agent and the watcher apart. The slower one would store the previous image again."""
    limit_s = min(_LOCK_WAIT_S, guest.parameters.remaining_s / 4)
    with contextlib.ExitStack() as stack:
        # If the file cannot be created, the guest cannot have been registered with the watcher.
        with contextlib.suppress(OSError):
            lock = stack.enter_context(open(f"{guest.disk_record}.lock", "w"))
            if not wait_until(lambda: try_lock(lock.fileno()), limit_s, 0.02):
                raise ActionFailed("another process is still checking the guest's disk images")
        yield


def _follow_disks(guest: LocalGuest) -> str:
    try:
        live = ElementTree.fromstring(guest.virsh.on_guest("dumpxml").output)
    except ElementTree.ParseError:
        raise ActionFailed("libvirt did not report which disk images the guest is using") from None
    guest.live_name = live.findtext("name", "")

    images = {target: _image(disk) for target, disk in _disks(live).items()}
    previous: dict[str, str] | None = None
    with contextlib.suppress(OSError, ValueError), open(guest.disk_record) as file:
        previous = json.load(file)

    has_switched = any(images.get(target, old) != old for target, old in (previous or {}).items())
    warning = _describe_difference(guest.parameters.definition, live)
    if has_switched or warning:
        definition = _update_definition(guest, live, previous or {})
        warning = _describe_difference(definition, live)

    if previous != images:
        with contextlib.suppress(OSError), open(guest.disk_record, "w") as file:
            json.dump(images, file)
    return warning


def _describe_difference(definition: str, live: Element) -> str:
    with contextlib.suppress(ElementTree.ParseError):  # `validate` reports an invalid definition
        for _, disk, live_disk in _differing_disks(ElementTree.fromstring(definition), live):
            return (
                f"the guest is using {_image(live_disk)}, but its next start will use "
                f"{_image(disk)}"
            )
    return ""


def _update_definition(guest: LocalGuest, live: Element, previous: dict[str, str]) -> str:
    """Apply `with_live_images` to the definition in the CIB, and return the result."""
    # The agent's own parameter lags behind the CIB, and would undo a more recent change.
    with contextlib.suppress(ElementTree.ParseError):
        pair = ElementTree.fromstring(guest.attributes.read_definition_pair())
        stored = pair.get("value", "")
        updated = with_live_images(stored, live, previous)
        if updated == stored:
            return stored

        pair.set("value", updated)
        is_stored = guest.attributes.modify_configuration(
            ElementTree.tostring(pair, encoding="unicode")
        )
        if is_stored:
            return updated
    raise ActionFailed("the guest has switched to a disk image that is not in its definition")
