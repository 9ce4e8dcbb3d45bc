"""A booth ticket leaves a lost site the time to stop its services."""

import pytest

from pcsx.shell.foreign.booth_conf import BoothConf
from tests.shell.support import Shell


@pytest.mark.parametrize(
    ("words", "seconds"),
    [("sales", "310"), ("unused", "120"), ("sales acquire-after=0", "0"), ("a mode=manual", None)],
)
def test_ticket_waits_for_its_services_by_default(shell: Shell, tmp_path, words, seconds):
    conf = tmp_path / "booth.conf"
    files = f"--booth-conf {conf} --booth-key {tmp_path}/booth.key"
    shell.must(
        "resource create shop ocf:pcsx:dummy op stop timeout=300s --force",
        "constraint ticket add sales shop",
        f"booth setup sites 192.0.2.1 192.0.2.2 arbitrators 192.0.2.3 {files}",
        f"booth ticket add {words} {files}",
    )

    (options,) = BoothConf.parsed(conf.read_text(), str(conf)).tickets.values()
    assert dict(options).get("acquire-after") == seconds
