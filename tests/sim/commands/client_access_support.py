"""Helpers that `test_client_access.py` shares with other tests."""

WEBSITE = """
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
<group id="site"><meta_attributes id="site-m">
<nvpair id="site-s" name="resource-stickiness" value="100"/></meta_attributes>
<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="vip-i">
<nvpair id="vip-ip" name="ip" value="192.0.2.9"/></instance_attributes></primitive>
<primitive id="web" class="ocf" provider="heartbeat" type="nginx"/></group>
"""
