"""Which resources `requires=nothing` frees from quorum and fencing."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.resources.duplicable import read_declarations

PAIR = '<nvpair id="p" name="requires" value="nothing"/>'
NOTHING = f'<meta_attributes id="m">{PAIR}</meta_attributes>'
SOMETIMES = f'<meta_attributes id="m"><rule id="r"/>{PAIR}</meta_attributes>'
WITH_OTHER = '<rsc_colocation id="c" rsc="it" with-rsc="other" score="INFINITY"/>'


def primitive(meta: str = "", agent: str = "IPaddr2", id: str = "it") -> str:
    return f'<primitive id="{id}" class="ocf" type="{agent}">{meta}</primitive>'


def declarations(resources: str, constraints: str = "", defaults: str = ""):
    sections = {"resources": resources, "constraints": constraints, "rsc_defaults": defaults}
    text = "".join(f"<{tag}>{content}</{tag}>" for tag, content in sections.items())
    cib = Cib.from_bytes(f"<cib><configuration>{text}</configuration><status/></cib>".encode())
    return read_declarations(cib)


OTHER = primitive(id="other")


@pytest.mark.parametrize(
    ("sections", "verdict"),
    [
        ([primitive(NOTHING)], "duplicable"),
        ([primitive(NOTHING, "mysql-proxy")], "duplicable"),
        ([f'<group id="g">{NOTHING}{OTHER}{primitive()}</group>'], "duplicable"),
        ([f'<group id="g">{OTHER}{primitive(NOTHING)}</group>'], "ineffective"),
        ([OTHER + primitive(NOTHING), WITH_OTHER], "ineffective"),
        ([primitive(), "", NOTHING], "ineffective"),
        ([primitive(SOMETIMES)], "ineffective"),
        ([primitive(NOTHING, "remote")], "ineffective"),
        ([primitive(agent="Filesystem"), "", NOTHING], "stateful"),
        ([primitive(NOTHING, "LVM-activate")], "stateful"),
        ([primitive(NOTHING, "postgresql@15-main")], "stateful"),
        ([primitive(NOTHING, "srv.mount")], "stateful"),
        ([f'<master id="c">{primitive(NOTHING)}</master>'], "stateful"),
    ],
)
def test_only_a_certain_and_harmless_declaration_takes_effect(sections, verdict):
    result = declarations(*sections)
    kinds = ("duplicable", "stateful", "ineffective")
    assert [kind for kind in kinds if "it" in getattr(result, kind)] == [verdict]
    assert result.covers_all_services == (verdict == "duplicable")


def test_one_ordinary_service_still_needs_fencing():
    assert not declarations(primitive(NOTHING) + OTHER).covers_all_services
