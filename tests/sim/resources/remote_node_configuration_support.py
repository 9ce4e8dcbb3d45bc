"""Helpers that `test_remote_node_configuration.py` shares with other tests."""

REMOTE = """<primitive id="rem1" class="ocf" provider="pacemaker" type="remote">
<instance_attributes id="rem1-o"><nvpair id="rem1-s" name="server" value="127.0.0.9"/>
</instance_attributes></primitive>"""
