"""The filter on a mirror's port, with DRBD on Debian's kernel. User-mode Linux has no nftables."""

import shutil

import pytest

from tests.machines.disk_images import RELEASE
from tests.machines.images import image
from tests.machines.volume_support import PACKAGES
from tests.rigs.watchdog.guest import PROGRAMS, run_guest

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(not all(map(shutil.which, PROGRAMS)), reason=f"needs {PROGRAMS}"),
]

SCRIPT = r"""
for name in drbd lru_cache libcrc32c crc32c_generic nf_tables nfnetlink; do
    cp $(grep -o "[^=]*/$name.ko" $MODULES/modules.order | sed "s|^|$MODULES/|") $drivers
done
depmod
must modprobe -a crc32c_generic drbd
for directory in dev proc sys; do mount --bind /$directory $ROOT/$directory; done
drbdsetup() { chroot $ROOT /usr/lib/drbd/drbdsetup-84 "$@"; }

must $PYTHON -c '
from pcsx.services.volume.agent.key_exchange import LinkEnds
from pcsx.services.volume.agent.port_filter import close_port
close_port(LinkEnds("shop", 7800, bytes([127, 0, 0, 1]), bytes([127, 0, 0, 2])))
'

# Both ends are on this machine. They connect without disks.
for end in 1 2; do
    must drbdsetup new-resource end$end
    must drbdsetup new-minor end$end $end 0
    must drbdsetup connect end$end 127.0.0.$end:7800 127.0.0.$((3 - end)):7800 --connect-int=2
done
are_connected() { [ $(grep -c cs:Connected /proc/drbd) = 2 ]; }
within 60 are_connected

# A connected mirror no longer listens, so a packet that arrives is refused.
for user in 0 65534; do
    $PYTHON -c "
import os, socket
os.setuid($user)
with socket.socket() as client:
    client.settimeout(2)
    print('USER $user:', os.strerror(client.connect_ex(('127.0.0.2', 7800))))
"
done
busybox poweroff -f
"""


def test_drbd_connects_through_the_filter_and_a_user_does_not(tmp_path):
    console = run_guest(tmp_path, f"ROOT={image(RELEASE, PACKAGES)}\n{SCRIPT}", [])

    assert "GAVE UP" not in console, console
    assert "USER 0: Connection refused" in console
    assert "USER 65534: Resource temporarily unavailable" in console
