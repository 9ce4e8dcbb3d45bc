"""Helpers that `test_disk_recipes.py` shares with other tests."""

import fnmatch
import json

from pcsx.readiness.machine.facts import MachineFacts
from tests.services.recipes.recipes_support import ADDRESSES, DEBIAN

CONF = "/etc/postgresql/17/main/postgresql.conf"
HANDLERS = """<section name="handlers">
<option name="fence-peer" value="/usr/lib/drbd/crm-fence-peer.sh -t 600 2>&1 </dev/null"/>
<option name="after-resync-target" value="/usr/lib/drbd/crm-unfence-peer.sh"/></section>"""
FENCING = '<section name="disk"><option name="fencing" value="resource-and-stonith"/></section>'
VOLUME = '<volume vnr="0"><device minor="0">/dev/drbd0</device></volume>'
DUMP = f"""<config><common>{HANDLERS}</common>
<resource name="r0" conf-file-line="/etc/drbd.d/r0.res:1">{FENCING}
<host name="n1">{VOLUME}</host><host name="n2">{VOLUME}</host></resource></config>"""
READY = DEBIAN | {
    "exportfs": "", "killall": "", "drbdadm": "", "/usr/sbin/cibadmin": "", "/dev/sdb": "",
    "my_print_defaults": "", "mariadb-admin": "",
    "file-system /dev/sdb": "TYPE=xfs", "addresses": json.dumps(ADDRESSES),
    "drbd-configuration": DUMP, "user postgres": "postgres:x:101:103::/:/bin/sh",
    CONF: "data_directory = '/srv/crm/main'  # moved\nport = 5433\nlisten_addresses = '*'",
}  # fmt: skip
"""The files and programs of a machine that lacks nothing, and the output of its queries."""


def machine(name: str, changes: dict[str, str | None] | None = None) -> MachineFacts:
    """Return a machine that is `READY` but for *changes*; None removes an entry."""
    has = {key: text for key, text in (READY | (changes or {})).items() if text is not None}

    def ask(question: str, about: str) -> object:
        out = has.get(about.strip(), "")
        loaded = "LoadState=loaded\n" if about.startswith("unit ") else ""
        kind = "" if about not in has else "device" if about.startswith("/dev/") else "file"
        return {
            "path": {"kind": kind, "mount": "/", "real": has.get(f"link {about}", about)},
            "paths": fnmatch.filter(has, about),
            "lines": out.splitlines(),
            "program": about if about in has else "",
            "query": {"status": 0, "out": loaded + out, "err": ""},
        }[question]

    return MachineFacts(name, ask)
