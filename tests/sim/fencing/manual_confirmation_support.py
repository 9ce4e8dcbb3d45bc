"""Helpers that `test_manual_confirmation.py` shares with other tests."""

DEVICE = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
HOSTS = '<nvpair id="power-hosts" name="pcmk_host_list" value="other names"/>'
COVERS_NOBODY = DEVICE.replace(
    "/>", f'><instance_attributes id="power-options">{HOSTS}</instance_attributes></primitive>'
)
