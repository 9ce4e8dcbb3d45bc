"""Helpers that `test_guest_changes.py` shares with other tests."""

from tests.rigs.libvirt import domain_xml


def definition(image: str = "/overlay", size_mib: int = 4, device: str = "disk") -> str:
    disk = f"<disk device='{device}'><source file='{image}'/><target dev='vda'/></disk>"
    return domain_xml("vm1", size_mib, devices=disk)
