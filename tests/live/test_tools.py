"""On a running cluster, the tools give what Pacemaker's give, or `tools/calls.py` says why not."""

import re
from collections.abc import Callable

import pytest
from lxml import etree

from tests.bench.peers import absent, pacemaker
from tests.live.cluster import Cluster
from tests.live.lab import Lab
from tests.tools.calls import LIVE, calls_of
from tests.tools.like_pacemaker_support import plain, schema

pytestmark = pytest.mark.live

RESOURCES = """<resources><primitive id="d" class="ocf" provider="pacemaker" type="Dummy">
<operations><op id="d-m" name="monitor" interval="10s"/></operations></primitive></resources>"""
ON_N1 = '<rsc_location id="l" rsc="d" node="n1" score="50"/>'
type Run = Callable[[str], tuple[int, str]]


def results_of(run: Run) -> list[dict[str, object]]:
    """Make all calls on one cluster."""
    assert run(f"cibadmin -R -o resources -X '{RESOURCES}'")[0] == 0
    assert run(f"cibadmin -C -o constraints -X '{ON_N1}'")[0] == 0
    assert run("crm_resource --wait -T 60")[0] == 0
    dc = run("crmadmin -qD")[1].strip()
    names = {"DC": dc, "OTHER": "n2" if dc == "n1" else "n1"}
    results = []
    for call in calls_of(LIVE):
        line = re.sub(r"\b(DC|OTHER)\b", lambda found: names[found[0]], call.line)
        status, output = run(line)
        if "--output-as=xml" in line:
            schema().assertValid(etree.fromstring(output.encode()))
        if call.line.startswith("crmadmin"):
            for word, name in names.items():
                output = output if "-N" in line else output.replace(name, word)
        results.append({"status": status, "output": plain(output)})
        if "crmadmin" not in line and not output:
            run("sleep 0.3")  # Pacemaker's tools return before a change has been made
    return results


def test_each_call_on_a_cluster() -> None:
    if reason := absent():
        pytest.skip(reason)
    with Lab(2) as lab:
        cluster = Cluster(lab)
        cluster.form("fast")
        cluster.pcsx("property set stonith-enabled=false")

        def on_ours(line: str) -> tuple[int, str]:
            path = "export PATH=/run/pcsx/compat:$PATH XDG_STATE_HOME=/run/shadows"
            ran = lab.machines[0].run(f"{path}; {line}", check=False)
            return ran.status, ran.out

        ours = results_of(on_ours)
    with pacemaker(2) as peer:
        peer.option(stonith_enabled="false")

        def on_theirs(line: str) -> tuple[int, str]:
            done = peer.nodes[0].sh(
                ["sh", "-c", f"exec 2>/dev/null </dev/null; {line}"], check=False
            )
            return done.returncode, done.stdout

        theirs = results_of(on_theirs)
    wrong = [
        f"{call.line}\n    ours: {mine!r:.400}\n  theirs: {other!r:.400}"
        for call, mine, other in zip(calls_of(LIVE), ours, theirs, strict=True)
        if {name for name in mine if mine[name] != other[name]} != call.differing
    ]
    assert not wrong, "\n".join(wrong)
