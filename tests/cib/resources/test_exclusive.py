"""Which resources must run only once."""

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.resources.exclusive import exclusive_resources

RULE = '<rule><date_expression operation="gt" start="2020-01-01"/></rule>'


def meta(words: str, rule: str = "") -> str:
    pairs = ('<nvpair name="{}" value="{}"/>'.format(*word.split("=")) for word in words.split())
    return f'<meta_attributes id="m">{rule}{"".join(pairs)}</meta_attributes>'


def db(content: str = "") -> str:
    return f'<primitive id="db" class="ocf" provider="pcsx" type="dummy">{content}</primitive>'


def clone(words: str, rule: str = "") -> str:
    return f'<clone id="c">{meta(words, rule)}{db()}</clone>'


def bundle(primaries: int) -> str:
    engine = f'<podman replicas="2" promoted-max="{primaries}"/>'
    return f'<bundle id="box">{engine}<network ip-range-start="10.0.0.1"/>{db()}</bundle>'


@pytest.mark.parametrize(
    ("resources", "defaults", "id", "once"),
    [
        (db(), "", "db", "run"),
        (db(), "", "deleted", ""),
        (f'<group id="g">{db()}</group>', "", "db", "run"),
        ('<primitive id="db" class="stonith" type="fence_x"/>', "", "db", ""),
        ('<template id="t" class="stonith"/><primitive id="db" template="t"/>', "", "db", ""),
        ('<primitive id="db" class="ocf" provider="pacemaker" type="remote"/>', "", "db", ""),
        (db(meta("requires=quorum")), "", "db", ""),
        (db(), "requires=nothing", "db", ""),
        (db(meta("requires=fencing")), "requires=nothing", "db", "run"),
        (db(meta("requires=fencing", RULE)), "requires=nothing", "db", ""),
        (clone(""), "", "db", ""),
        (clone("clone-max=1"), "", "db", "run"),
        (clone("clone-max=1", RULE), "", "db", ""),
        (clone("globally-unique=true"), "", "db:1", "run"),
        (clone("promotable=true"), "", "db", "promote"),
        (clone("promotable=true promoted-max=1"), "", "db", "promote"),
        (clone("promotable=true promoted-max=2"), "", "db", ""),
        (clone("promotable=true"), "master-max=2", "db", ""),
        (
            f'<template id="t">{meta("promoted-max=2")}</template>'
            f'<master id="c"><meta_attributes id-ref="m"/>{db()}</master>',
            "",
            "db",
            "",
        ),
        (bundle(1), "", "db", "promote"),
        (bundle(2), "", "db", ""),
        (bundle(1), "", "box-podman-1", "run"),
        (bundle(1), "", "box-ip-10.0.0.2", "run"),
        (bundle(1), "", "box-1", ""),
    ],
)
def test_resource_is_exclusive_unless_its_configuration_allows_a_copy(
    resources, defaults, id, once
):
    sections = f"<resources>{resources}</resources><rsc_defaults>{meta(defaults)}</rsc_defaults>"
    cib = Cib.from_bytes(f"<cib><configuration>{sections}</configuration></cib>".encode())
    exclusive = exclusive_resources(cib)
    assert exclusive.must_run_once(id, promoted=False) is (once == "run")
    assert exclusive.must_run_once(id, promoted=True) is (once == "promote")
