"""Helpers that `test_input.py` shares with other tests."""

NODES = b"""<cib><configuration><nodes><node id="1" uname="node1"/><node id="2" uname="node2"/>
<node id="3" uname="node3"/></nodes></configuration></cib>"""

CRM = """primitive a ocf:test:Service params path=/a op monitor interval=10s meta priority=3
primitive b @t op start timeout=5
rsc_template t ocf:test:Stateful utilization cpu=2
group g a description="x y" meta target-role=Stopped
clone c b meta interleave=true
location l g rule role=Started 100: #uname eq n1 and date gt 2026-01-01
order o Mandatory: g ( c a ) [ b g ] symmetrical=false
colocation k inf: g:Started c
rsc_ticket k2 T: g c:Promoted loss-policy=fence
fencing_topology n1: f,h i pattern:n.* f
property $id=x batch-limit=3
role r read xpath:"//x" deny ref:a
acl_target u r
tag tt: a g
alert al "/x y" attributes a=1 select attributes { b } to { v meta m=1 }
node n1: attributes site=A
bundle bu podman image=i network port-mapping port=80 storage storage-mapping target-dir=/b
xml <primitive id="z" class="lsb" type="q"/>
"""
