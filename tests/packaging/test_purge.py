"""`apt purge` runs the package's scripts on a throw-away copy of this machine."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.packaging.ways_support import MACHINE, PATH, ROOT

pytestmark = pytest.mark.live

INSTALL = """
rm -rf /var/lib/apt/lists/*_* /etc/apt/apt.conf.d/*packagekit* /var/lib/pcsx* /etc/pcsx
mkdir -p p/DEBIAN p/usr/bin p/etc/pcsx
install -D /tmp/checkout/contrib/packaging/hooks p/usr/share/pcsx/hooks
printf 'Package: pcsx\\nVersion: 1\\nArchitecture: all\\nMaintainer: a <a@example.org>\\n' >p/DEBIAN/control
echo 'Description: the removal scripts of pcsx' >>p/DEBIAN/control
for name in prerm postrm; do install /tmp/checkout/debian/pcsx.$name p/DEBIAN/$name; done
echo /etc/pcsx/pcsx.toml >p/DEBIAN/conffiles
echo 'name = "n1"' >p/etc/pcsx/pcsx.toml
ln -s /bin/true p/usr/bin/pcsx
dpkg-deb -b p p.deb && dpkg -i p.deb
mkdir -p /var/lib/pcsx /var/lib/pcsx-witness
touch /var/lib/pcsx/identity.key /var/lib/pcsx-witness/identity.key /etc/pcsx/bootstrap.key
"""  # noqa: E501
NODE = [
    "/etc/pcsx/bootstrap.key",
    "/var/lib/pcsx/identity.key",
    "/var/lib/pcsx/pcsx.toml.saved",
]


@pytest.mark.parametrize(
    ("mark", "kept"),
    [
        ("pcsx/0/member.json", NODE),
        (f"pcsx/{'a' * 32}/hard", NODE),
        ("pcsx/remote.json", NODE),
        ("pcsx-witness/seats/0.json", ["/var/lib/pcsx-witness/identity.key"]),
        ("pcsx/forgotten/hard", []),
    ],
)
def test_purge_keeps_the_state_only_in_a_cluster(tmp_path: Path, mark: str, kept: list[str]):
    script = f"""{INSTALL}
    install -D /dev/null /var/lib/{mark}
    apt-get -y purge pcsx
    set +x; echo LEFT; find /etc/pcsx /var/lib/pcsx* -type f 2>/dev/null | sort
    """
    words = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "bash", "-e", "-c"]
    done = subprocess.run(
        [*words, MACHINE, "bash", str(tmp_path), str(ROOT), script],
        capture_output=True,
        text=True,
        timeout=300,
        check=True,
        env={**os.environ, "PATH": PATH},
    )
    printed, _, left = done.stdout.rpartition("LEFT\n")
    assert set(left.split()) == ({*kept, f"/var/lib/{mark}"} if kept else set())
    assert ("pcsx: kept" in printed) is bool(kept)
