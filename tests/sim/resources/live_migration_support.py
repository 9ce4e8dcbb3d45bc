"""Helpers that `test_live_migration.py` shares with other tests."""

DB = """
<primitive id="db" class="ocf" provider="pcsx" type="dummy">
  <meta_attributes id="m"><nvpair id="m-m" name="allow-migrate" value="true"/></meta_attributes>
  <operations><op id="o" name="migrate_to" interval="0" timeout="60s" {}/></operations>
</primitive>
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
"""
