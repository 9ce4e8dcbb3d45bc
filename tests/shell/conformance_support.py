"""Helpers that `test_conformance.py` shares with other tests."""

import shutil
import subprocess
from pathlib import Path

import pytest
from lxml import etree


def _parse(path: Path) -> etree._Element:
    return etree.parse(str(path), etree.XMLParser(remove_blank_text=True)).getroot()


def crm_verify(path: Path) -> str:
    """Return what crm_verify has against a document, but for a missing fence device.

    Skip the rest of the test if it is not installed, so call this last.
    """
    if shutil.which("crm_verify") is None:
        pytest.skip("needs Pacemaker's crm_verify for the last check")
    root = _parse(path)
    crm_config = root.find("configuration/crm_config")
    assert crm_config is not None
    if root.find(".//nvpair[@name='stonith-enabled']") is None:
        quiet = etree.SubElement(crm_config, "cluster_property_set", id="no-device-is-no-fault")
        etree.SubElement(quiet, "nvpair", id="quiet", name="stonith-enabled", value="false")
    text = etree.tostring(root)
    ran = subprocess.run(["crm_verify", "-V", "-p"], input=text, capture_output=True, check=False)
    return ran.stderr.decode() if ran.returncode else ""
