"""The initial CIB of a new cluster, also as validated by Pacemaker's own tool."""

import shutil
import subprocess
from pathlib import Path

import pytest
from lxml import etree

from pcsx.cib.document import Version
from pcsx.cib.new_cluster import BOOTSTRAP, RESOURCE_DEFAULTS, first_document
from tests.pe.small import NOON, cluster, decided, history, operation, pairs, primitive


def test_the_first_document_names_cluster_and_nodes() -> None:
    cib = first_document("web", "ab12", [("1", "n1"), ("2", "n2")])
    assert cib.version == Version(0, 1, 0)
    assert [n.get("uname") for n in cib.tree.iter("node")] == ["n1", "n2"]
    values = {p.get("name"): p.get("value") for p in cib.tree.iter("nvpair")}
    assert values["cluster-name"] == "web"
    assert values["resource-stickiness"] == "1"


def test_the_same_cluster_has_the_same_first_document_everywhere() -> None:
    assert first_document("w", "u", [("1", "a")]) == first_document("w", "u", [("1", "a")])


@pytest.mark.parametrize(
    ("count", "minutes_ago", "goes_to"), [(2, 1, "a"), (3, 1, "b"), (3, 11, "a")]
)
def test_a_resource_that_keeps_failing_leaves_its_node_for_a_while(count, minutes_ago, goes_to):
    failed = int(NOON.timestamp()) - 60 * minutes_ago
    cib = cluster(
        primitive("web", ops="monitor=10s"),
        histories={
            "a": history(
                "web",
                operation("web", "monitor", 3, rc=7, interval=10000),
                operation("web", "stop", 4),
            )
        },
        attributes={
            "a": f"fail-count-web#monitor_10000={count} last-failure-web#monitor_10000={failed}"
        },
    )
    defaults = pairs("meta_attributes", "d", " ".join(map("=".join, RESOURCE_DEFAULTS)))
    text = cib.to_bytes().decode()
    text = text.replace("<constraints/>", f"<constraints/><rsc_defaults>{defaults}</rsc_defaults>")
    assert f"start web {goes_to}" in decided(type(cib).from_bytes(text.encode()))


@pytest.mark.skipif(not shutil.which("crm_verify"), reason="crm_verify is not installed")
def test_the_fields_own_tool_accepts_it(tmp_path: Path) -> None:
    def without_fencing(tree: etree._Element) -> None:
        options = tree.find(f".//cluster_property_set[@id='{BOOTSTRAP}']")
        assert options is not None
        etree.SubElement(options, "nvpair", id="no-fencing", name="stonith-enabled", value="false")

    file = tmp_path / "cib.xml"
    file.write_bytes(first_document("w", "u", [("1", "a")]).edited(without_fencing).to_bytes())
    run = subprocess.run(
        ["crm_verify", "-V", "-x", str(file)], capture_output=True, text=True, timeout=60
    )
    assert (run.returncode, run.stderr) == (0, "")
