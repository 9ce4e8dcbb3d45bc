"""Advice about a whole configuration that goes beyond validating it."""

from tests.shell.support import Shell


def test_nodes_that_share_an_outlet_are_refused_and_reported(shell: Shell, monkeypatch) -> None:
    create = "stonith create pdu-{0} fence_test ip=192.0.2.1 pcmk_host_map={0}:{1}"
    shell.must(create.format("n1", 1))
    assert "same outlet" not in shell("configure verify").err
    refused = shell(create.format("n2", 1))
    text = "n1 and n2 would be fenced by the same outlet (pdu-n1, pdu-n2)"
    assert refused.status == 1 and text in refused.err and "--force" in refused.err
    with monkeypatch.context() as patch:
        patch.setattr("sys.argv", ["pcs"])
        warned = shell(create.format("n2", 1))
    assert warned.status == 0 and text in warned.err
    assert text in shell("configure verify").err and text in shell("cluster verify --full").err
    shell.must("stonith update pdu-n2 pcmk_delay_max=5")
    shell.must("stonith update pdu-n2 pcmk_host_map=n2:2")
    assert "same outlet" not in shell("configure verify").err
