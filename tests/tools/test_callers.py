"""The calls of SAP HANA's agents, Galera, booth and DRBD get the answers that these rely on."""

import re
import shlex
from dataclasses import replace

import pytest
from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.state.transient import Update
from pcsx.protocol import Fence, TicketSet, Tool
from pcsx.tools.local.files import facts_of
from tests.pe import small
from tests.sim.cluster import Cluster
from tests.tools.like_pacemaker_support import SCHEMA, schema
from tests.tools.sample import SAMPLE
from tests.tools.support import answer
from tests.tools.tools_support import FACTS, fencing


def call(line: str, cib: str = SAMPLE, **facts):
    name, *words = shlex.split(line)
    known = replace(facts_of(Cib.from_bytes(cib.encode()), small.NOON), me="n1", **facts)
    return answer(name, words, {"OCF_RESOURCE_INSTANCE": "db"}, known)


def test_hana_sets_its_score_with_empty_words():
    result = call('crm_attribute "" "" -v 150 --promotion')
    assert result.transient == (Update(1, "master-db", "150", 0),)


@pytest.mark.parametrize("words", ["-t reboot", "-t nodes -l reboot", "-l forever --type=status"])
def test_type_and_lifetime_are_one_option(words: str):
    assert call(f"crm_attribute -n ping -G -q {words}").stdout == "100\n"


@pytest.mark.parametrize("stored", ["corosync", "pcsx", None])
def test_hana_finds_the_infrastructure_that_it_knows(stored: str | None):
    cib = SAMPLE.replace('value="corosync"', f'value="{stored}"')
    cib = cib if stored else cib.replace("cluster-infrastructure", "other")
    line = "crm_attribute --type crm_config --name cluster-infrastructure -q"
    assert call(line, cib).stdout == "corosync\n"


def test_cibadmin_shows_that_infrastructure_in_an_old_cluster_and_takes_it_back():
    old = SAMPLE.replace('value="corosync"', 'value="pcsx"')
    assert old != SAMPLE
    for words in ("", "-o crm_config", "--xpath \"//nvpair[@value='corosync']\""):
        assert call(f"cibadmin -Q {words}", old) == call(f"cibadmin -Q {words}")
    shown = shlex.quote(call("cibadmin -Q -o crm_config", old).stdout)
    assert call(f"cibadmin -R -o crm_config -X {shown}", old).cib is not None


def test_a_value_that_is_not_set_is_no_error():
    result = call("crm_resource -r web --meta -g maintenance")
    assert (result.status, result.stdout) == (0, "")


def test_galera_does_not_take_its_own_promotion_for_a_primary():
    done = 'operation="promote" call-id="2" rc-code="0" op-status="0"'
    cib = SAMPLE.replace(done, 'operation="promote" call-id="-1" rc-code="193" op-status="-1"')
    pattern = r'resource.*id="db".*role="(\w+)".*active="true"'
    assert "Promoted" in re.findall(pattern, call("crm_mon -1 --output-as=xml").stdout)
    roles = re.findall(pattern, call("crm_mon -1 --output-as=xml", cib).stdout)
    assert sorted(roles) == ["Promoting", "Unpromoted"]


def test_booth_stores_and_reads_all_attributes_of_a_ticket():
    granted = call("crm_ticket -t t -g --force -S owner -v7 -S expires --attr-value=19 -S term -v3")
    put = (("granted", "true"), ("owner", "7"), ("expires", "19"), ("term", "3"))
    assert granted.then == TicketSet("t", put)
    heading, empty, state = call("crm_ticket -t sales -q").stdout.splitlines()
    assert (heading, empty, etree.fromstring(state).get("owner")) == ("State XML:", "", "7")
    newer = etree.fromstring(call("crm_ticket -t sales -q --output-as=xml").stdout)
    assert newer.xpath("tickets/ticket[@status='granted']/@owner") == ["7"]
    assert call("crm_ticket -t t -S owner -S term -v3").status == 64


def test_a_recent_fencing_is_not_repeated_within_the_tolerance():
    cases = (fencing("n2", "done", int(small.NOON.timestamp()) - 10),)
    for seconds, request in ((20, None), (5, Fence("n2", "off", 120_000))):
        line = f"stonith_admin -F n2 --tolerance={seconds}"
        assert call(line, fencings=lambda: cases).then == request


@pytest.mark.skipif(not SCHEMA.exists(), reason="Pacemaker is not installed")
@pytest.mark.parametrize(
    "line",
    [
        "crm_mon",
        "crm_mon -n",
        "crm_resource",
        "crm_resource -r nothing -W",
        "stonith_admin -H *",
        "stonith_admin --last=n2",
        "stonith_admin -L",
        "crmadmin -D",
        "crmadmin -P",
    ],
)
def test_the_xml_passes_pacemakers_schema(line: str):
    result = call(f"{line} --output-as=xml", fencings=FACTS.fencings, devices=FACTS.devices)
    schema().assertValid(etree.fromstring(result.stdout))


@pytest.mark.parametrize("loses_dc", [False, True])
def test_crmadmin_reports_ok_only_if_the_node_answers(loses_dc: bool):
    """DRBD's fence handler takes ": ok" as proof that its peer lives."""
    cluster = Cluster(1, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)

    def crmadmin(at: int, *words: str) -> dict:
        asked = cluster.ask(at, Tool("crmadmin", words))
        cluster.until(lambda: asked.done, 30_000)
        return asked.replies[-1]["ok"]

    dc = crmadmin(1, "-qD")["stdout"].strip()
    at, other = sorted({1, 2, 3} - {int(dc[1])})
    assert crmadmin(at, "-qS", dc)["stdout"] == "S_IDLE\n"
    line = f"Controller on n{other} in state S_NOT_DC: ok\n"
    assert crmadmin(at, "-t", "3600ms", "-S", f"n{other}")["stdout"] == line
    assert 'state="S_IDLE"' in crmadmin(at, "-S", dc, "--output-as=xml")["stdout"]
    lost = int(dc[1]) if loses_dc else other
    cluster.power_off(lost)
    result = crmadmin(at, "-S", f"n{lost}")  # before its loss is noticed
    assert result["status"] != 0 and result["stdout"] == ""
