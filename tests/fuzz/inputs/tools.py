"""Calls of Pacemaker's tools, with the options that each has and with odd values."""

from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from random import Random

from lxml import etree

from pcsx.errors import PcsxError
from pcsx.tools.arguments import options_of as table_of
from pcsx.tools.call import program_of
from pcsx.tools.table import IN_THE_DAEMON as TOOLS
from tests.fuzz.inputs.odd import TEXTS, spoil_xml
from tests.tools.support import answer
from tests.tools.tools_support import FACTS

NAMES = (
    "standby",
    "shutdown",
    "maintenance",
    "terminate",
    "master-db",
    "fail-count-db#start_0",
    "last-failure-db#start_0",
    "#watchdog",
    "#log",
    "#lost",
    "#private:fence-faults",
    "#set:a:b",
    "#health-x",
    "#node-unfenced",
    "last-granted",
    "granted",
    "target-role",
    "ping",
    "rack",
)
SENSIBLE = {
    "node": ("n1", "n2", "n3"), "resource": ("db", "vm", "c", "db:1"), "ticket": ("t",),
    "lifetime": ("reboot", "forever", "PT1H"),
    "type": ("status", "reboot", "forever", "nodes", "crm_config"),
    "scope": ("resources", "nodes", "cib", "status", "acls"), "output-as": ("xml", "text"),
    "xpath": ("//primitive", "/cib", "//@id", "//configuration", "count(//*)", "//namespace::*"),
    "pattern": ("^p", ".*"), "interval": ("10s",), "delay": ("5s",), "user": ("alice", "root"),
}  # fmt: skip
USUAL = {
    "attrd_updater": ("name", "update"), "crm_attribute": ("name", "update", "type"),
    "crm_master": ("resource", "update"), "crm_failcount": ("resource",),
    "crm_resource": ("resource",), "cibadmin": ("xml-text", "force"),
    "crm_ticket": ("ticket", "force", "attr-value"),
}  # fmt: skip
ELEMENTS = (
    FACTS.cib.packed().replace(b"<cib>", b'<cib epoch="1" admin_epoch="0" num_updates="0">'),
    b'<primitive id="db" class="ocf" provider="pcsx" type="dummy"><meta_attributes id="m">'
    b'<nvpair id="m1" name="priority" value="value++"/></meta_attributes></primitive>',
    b'<resources><group id="g"><primitive id="p" class="lsb" type="x"/></group></resources>',
    b"<configuration><nodes/></configuration>",
    b'<diff format="2"><version><source epoch="0"/></version>'
    b'<change operation="create" path="/cib/configuration/resources" position="0">'
    b'<primitive id="p" class="lsb" type="x"/></change>'
    b'<change operation="move" path="//clone" position="1"/>'
    b'<change operation="delete" path="//utilization"/><change operation="modify" path="//op">'
    b'<change-list><change-attr name="interval" operation="set" value="5s"/></change-list>'
    b"</change></diff>",
)


@cache
def options_of(tool: str) -> dict[str, bool]:
    """Return the long options of *tool*, and whether each takes a value."""
    options = table_of(program_of(tool).taken).values()
    return {each.names[0]: bool(each.kind) for each in options if each.names[0] != "help"}


def value_of(chance: Random, option: str) -> str:
    if option == "xml-text" and chance.random() < 0.9:
        root = etree.fromstring(chance.choice(ELEMENTS))
        for _ in range(chance.randint(0, 2)):
            spoil_xml(chance, root)
        return etree.tostring(root, encoding="unicode")
    is_value = option in ("update", "update-both", "attr-value", "parameter-value")
    is_odd = is_value or chance.random() < 0.3
    return chance.choice(TEXTS if is_odd else SENSIBLE.get(option, NAMES))


def call_of(chance: Random) -> tuple[str, tuple[str, ...]]:
    """Return a tool and its arguments."""
    tool = chance.choice((*TOOLS, *USUAL, *USUAL))
    options = options_of(tool)
    chosen = [name for name in USUAL.get(tool, ()) if chance.random() < 0.8]
    chosen += chance.sample(list(options), min(len(options), chance.randint(0, 4)))
    words = [
        f"--{name}={value_of(chance, name)}" if options[name] else f"--{name}" for name in chosen
    ]
    if chance.random() < 0.05:
        words.append(chance.choice(("", "-", "--", "-qq")) + chance.choice(TEXTS))
    return tool, tuple(words)


def calls(chance: Random) -> Iterator[object]:
    """Call the tools on a small cluster's state."""
    for _ in range(1000):
        tool, words = call_of(chance)
        env = {
            name: chance.choice(TEXTS)
            for name in ("OCF_RESOURCE_INSTANCE", "PCSX_NODE")
            if chance.random() < 0.1
        }
        yield tool, [word[:300] for word in words], env
        with suppress(PcsxError):
            result = answer(tool, words, env, FACTS)
            (result.stdout + result.stderr).encode()
            if result.cib is not None:
                result.cib.to_bytes()
