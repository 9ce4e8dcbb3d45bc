"""The resources that most simulated clusters run, and edits of a configuration."""

from typing import Final

from lxml import etree

GROUP: Final = """
<group id="service">
  <primitive id="vip" class="ocf" provider="pcsx" type="dummy">
    <operations><op id="vip-monitor" name="monitor" interval="5s" timeout="20s"/></operations>
  </primitive>
  <primitive id="web" class="ocf" provider="pcsx" type="dummy"/>
</group>
"""
DB: Final = """<primitive id="db" class="ocf" provider="pcsx" type="dummy">
  <meta_attributes id="db-meta"><nvpair id="db-s" name="resource-stickiness" value="10"/>
  </meta_attributes>
</primitive>
"""
CLONE: Final = (
    '<clone id="all"><primitive id="sentry" class="ocf" provider="pcsx" type="dummy"/></clone>\n'
)
POWER: Final = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>\n'
SECOND: Final = """
<primitive id="supply" class="stonith" type="fence_pcsx_demo">
  <instance_attributes id="supply-options"><nvpair id="supply-side" name="side" value="2"/>
  </instance_attributes>
</primitive>
"""
BALANCER: Final = """
<group id="balancer">
  <meta_attributes id="balancer-meta"><nvpair id="balancer-r" name="requires" value="nothing"/>
  </meta_attributes>
  <primitive id="front" class="ocf" provider="pcsx" type="dummy">
    <operations><op id="front-monitor" name="monitor" interval="5s" timeout="20s"/></operations>
  </primitive>
  <primitive id="proxy" class="ocf" provider="pcsx" type="dummy"/>
</group>
"""
RESOURCES: Final = GROUP + DB + CLONE + POWER
EXCLUSIVE: Final = {"vip", "web", "db"}


def with_clone(resources: str) -> str:
    """Return *resources* with the clone of `sentry`."""
    return resources.replace(DB, DB + CLONE)


def with_monitor(resources: str) -> str:
    """Return *resources* with a recurring monitor for `db`."""
    monitor = '<operations><op id="db-monitor" name="monitor" interval="5s"/></operations>'
    return resources.replace(DB, DB.replace("</primitive>", f"{monitor}</primitive>"))


def set_meta(tree: etree._Element, resource: str, name: str, value: str) -> None:
    """Set a meta attribute of *resource*, which has a block of them."""
    block = tree.find(f".//*[@id='{resource}']/meta_attributes")
    pair = block.find(f"nvpair[@name='{name}']")
    if pair is None:
        pair = etree.SubElement(block, "nvpair", id=f"{resource}-{name}", name=name)
    pair.set("value", value)
