"""A CIB inside other text, and what people send in its place."""

import html
import re
import textwrap

import pytest

from pcsx.errors import Refused
from pcsx.shell.sources.cib_file import parse_cib_file
from tests.shell.pacemaker.cibs import running, stored
from tests.shell.support import shell

__all__ = ["shell"]

CIB = running()
XML = CIB.to_bytes().decode()
WRAPPED = "\n".join(
    piece
    for line in XML.splitlines()
    for piece in textwrap.wrap(line, 72, break_long_words=False, break_on_hyphens=False)
)


def numbered(form: str) -> str:
    return "".join(form.format(n, line) for n, line in enumerate(XML.splitlines(True), 1))


PASTES = {
    "prompt": f"[root@n1 ~]# cibadmin -Q\n{XML}[root@n1 ~]# ",
    "prompt-after": f"{XML}n1:~ # ",
    "prompt-on-the-line": f"\x1b[?2004l\x1b[1;31mn1:~ #\x1b[0m {XML}",
    "declaration": f'\n<?xml version="1.0"?>\n{XML}',
    "markdown": f"The <cib > element is below.\n```xml\n{XML}```\n",
    "quoted": f"On Monday, Support <a@example.org> wrote:\n{textwrap.indent(XML, '> ')}\nThanks",
    "quoted-twice-and-wrapped": textwrap.indent(WRAPPED, ">> ").replace("\n", "\r\n"),
    "line-numbers": numbered("{:6}\t{}"),
    "pdsh": numbered("n1: {1}"),
    "web-page": f"<!DOCTYPE html><html><p>Hello<pre>{html.escape(XML)}</pre>",
    "word-processor": re.sub('"([^"]*)"', "\u201c\\1\u201d", XML).replace("  ", "\u00a0 "),
    "copy-without-status-first": f"{stored().to_bytes().decode()}$ cibadmin -Q\n{XML}",
}


@pytest.mark.parametrize("name", PASTES)
def test_cib_is_found(name):
    assert parse_cib_file(PASTES[name].encode(), name) == (CIB, True)


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-8-sig"])
def test_text_around_it_can_have_any_encoding(encoding):
    assert parse_cib_file(f"Gr\u00fc\u00dfe\n{XML}".encode(encoding), "mail").cib == CIB


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("$ cibadmin -Q\n" + XML.replace("<constraints>", "<constraints>\n[...]"), "shortened"),
        ("$ cibadmin -Q\n" + XML[:-200], "the end of the CIB"),
        ('+ <cib epoch="2">\n+ <configuration><nodes/></configuration>\n+ </cib>', "shortened"),
        ("Hello\n" + XML[200:], "the beginning of the CIB"),
        ("node 1: n1\nprimitive web Dummy \\\n\top monitor interval=10s\n", "crm configure show"),
        ("Cluster Name: prod\nCorosync Nodes:\n n1 n2\n", "pcs config"),
        ("Cluster name: prod\nCluster Summary:\n  * Current DC: n1\n", "pcs status"),
        ("> Cluster Summary:\n>   * Current DC: n1\n", "crm_mon"),
        ('<?xml version="1.0"?>\n<crm_mon version="2.0.3"/>', "XML output of crm_mon"),
        ("totem {\n version: 2\n}\n", "corosync.conf"),
        ("%PDF-1.7\n", "PDF"),
        ("Hello\n", "does not contain a CIB"),
    ],
)
def test_other_form_is_named_with_what_to_send(text, words):
    with pytest.raises(Refused) as refused:
        parse_cib_file(text.encode(), "sent.txt")
    (finding,) = refused.value.findings
    assert words in finding.text and "cibadmin -Q" in finding.hint


def test_mistake_in_an_xml_file_keeps_its_line():
    with pytest.raises(Refused, match=r"not well-formed XML.*line \d+"):
        parse_cib_file(XML.replace("</nodes>", "").encode(), "cib.xml")


def test_pasted_file_is_read_but_never_overwritten(shell):
    shell.path.write_text(PASTES["quoted"])
    shell.must("cluster check", "--dry-run node standby n1", "simulate -R")
    for ran in (shell("node standby n1"), shell("simulate -X")):
        assert ran.status and "CIB" in ran.err
    assert shell.bare("simulate", "-X", "-x", str(shell.path)).status
    assert shell.path.read_text() == PASTES["quoted"]
