"""The commands that public roles, modules and monitoring run, on a cluster of real daemons."""

import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.ansible.public_modules import link_names
from tests.loopback.conftest import Daemons

PCS = "pcs -f new.xml --"
SECTIONS = " or ".join(
    f"self::{name}"
    for name in (
        "acls",
        "alerts",
        "constraints",
        "fencing-topology",
        "op_defaults",
        "resources",
        "rsc_defaults",
        "tags",
    )
)

BUILD = f"""\
cibadmin --query >new.xml
CIB_file=new.xml cibadmin --force --delete-all --xpath '/cib/configuration/*[{SECTIONS}]/*'
pcs --force -f new.xml -- property set stonith-enabled=true no-quorum-policy=stop
{PCS} resource defaults set create id=defaults-1 score=10 meta resource-stickiness=5 \
rule resource ::stateful
{PCS} resource defaults set create id=defaults-2 meta migration-threshold=3
{PCS} resource op defaults set create id=op-defaults meta timeout=60s
{PCS} node attribute n1 rack=r1
{PCS} node attribute n2 rack=r2
{PCS} node utilization n1 cpu=8
{PCS} stonith create power fence_pcsx_demo state_dir="$SWITCHES" pcmk_host_list='n1 n2 n3'
{PCS} resource create vip ocf:pcsx:dummy op monitor interval=10s
{PCS} resource create app ocf:pcsx:dummy meta target-role=Started
{PCS} resource utilization app cpu=1
pcs --no-default-ops -f new.xml -- resource create data ocf:pcsx:stateful op monitor interval=10s \
role=Promoted monitor interval=11s role=Unpromoted
{PCS} resource create everywhere ocf:pcsx:dummy
{PCS} resource group add web vip app
{PCS} resource meta web priority=5
{PCS} resource promotable data data-clone meta notify=true
{PCS} resource clone everywhere meta interleave=true
{PCS} stonith level add 1 n1 power
{PCS} stonith level add 1 'regexp%n[23]' power
{PCS} constraint location add location-web web n1 50
{PCS} constraint location web rule id=loc-rule score=20 rack eq r2
{PCS} constraint location 'regexp%every.*' prefers n3=10
{PCS} constraint colocation add web with promoted data-clone INFINITY
{PCS} constraint colocation set web everywhere-clone sequential=false setoptions score=3
{PCS} constraint order promote data-clone then start web symmetrical=true
{PCS} constraint order set everywhere-clone web setoptions kind=Optional
{PCS} constraint ticket add ticketA everywhere-clone loss-policy=stop
{PCS} acl role create operator description='HA operator' \
write xpath "//crm_config//nvpair[@name='maintenance-mode']" read id web
{PCS} acl user create alice operator
{PCS} acl group create bobs operator
{PCS} alert create id=al1 path=/bin/true description=d options k=v
{PCS} alert recipient add al1 value=somebody id=al1-r description=x
"""
"""The role ha_cluster builds the whole configuration in a file."""

PUSH = """\
cibadmin --query >old.xml
crm_diff --no-version --original old.xml --new new.xml >patch.xml; [ $? = 1 ]
cibadmin --verbose --patch --xml-file patch.xml
pcs status wait 60
"""

CALLS = {
    "ha_cluster": r"""
pcs --version --full => ^0\.11\.\d+\n.*pcmk\.resource\.clone\.custom-id
pcsd --version --full => ^0\.11\.\d+\npcmk
pcs cluster setup --corosync_conf cc --overwrite --no-cluster-uuid -- my localhost
pcs quorum device add --corosync_conf cc -- model net host=q algorithm=ffsplit; cat cc => ffsplit
pcs status pcsd -- n1 n2 n3 => n2: Online
echo secret | pcs host auth -u hacluster -- n1 addr=127.0.0.1 n2 n3
pcs cluster start --all --wait
corosync-cfgtool -R
crm_mon -X => <crm_mon [^>]*>(.*\n)*.*<node name="n1"
pcs -- cluster node clear n9
pcs -- qdevice net-client destroy
""",
    "ha_cluster_info": r"""
pcs cluster config --output-format=json => "cluster_name": ?"lab"
pcs resource config --output-format=json => "id": ?"data-clone"
pcs stonith config --output-format=json => "id": ?"power"
pcs property config --output-format=json => "no-quorum-policy"
pcs resource defaults config --output-format=json => "defaults-1"
pcs resource op defaults config --output-format=json => "op-defaults"
pcs constraint --all --output-format=json => "location-web"
pcs stonith level config --output-format=json => "n\[23\]"
pcs node attribute --output-format=json => "rack"
""",
    "openstack": r"""
crm_node -q => ^1$
pcs status --full | grep -w 'vip[ ]*' => Started n\d
crm_resource -r vip --locate -Q => ^n\d$
crm_resource --resource data-clone --locate => data-clone is running on: n\d
crm_resource -r data-clone --locate -Q => ^n\d$
crm_resource -r web --locate => web is running on: n\d
crm_resource --list => vip\t
crm_resource --query-xml -r vip => <primitive .*id="vip"
crm_resource --wait
pcs cluster pcsd-status n1 => n1: Online
pcs resource disable app && pcs resource enable app
""",
    "SAP": r"""
pcs resource refresh data-clone
pcs resource meta data-clone maintenance=false
cibadmin --query --xpath "//primitive[@id='app']" => <primitive .*id="app"
cibadmin -d --force --xpath "//primitive[@id='app']//op[@name='reload']"
crm status => 3 nodes configured(.*\n)+.*Online: \[ n1 n2 n3 \]
crm --force configure property maintenance-mode=true && crm status => management is DISABLED
crm --force configure property maintenance-mode=false
crm resource maintenance data-clone off
crm resource refresh data-clone
crm resource stop app && crm resource start app
crm --display=plain configure show => primitive app
crm config show type:primitive => primitive app
crm --display=plain status full => Node n1: online
crm_attribute -n hana_site_A -v SOK -t crm_config -s SAPHanaSR
crm_attribute -n hana_site_A -t crm_config -s SAPHanaSR -G => value=SOK
crm_attribute -n hana_site_A -t crm_config -s SAPHanaSR -D
crm resource param power show pcmk_host_list => ^n1 n2 n3$
crm resource locate vip => vip is running on: n\d
crm resource status vip => vip is running on: n\d
crm configure rsc_defaults resource-stickiness=1000
crm configure primitive q1 ocf:pcsx:dummy op monitor interval=10 timeout=20
crm configure clone cln_q1 q1 meta clone-node-max=1 interleave=true
crm configure location LOC1 web -inf: n3
crm configure delete LOC1
crm resource stop cln_q1; crm_resource --wait; crm configure delete cln_q1 q1
""",
    "puppet": r"""
crm configure show xml => <cib
cat >u.crm <<<'primitive pup1 ocf:pcsx:dummy'; crm configure load update u.crm
crm -w resource stop pup1; crm configure delete pup1
crm configure property '$id="cib-bootstrap-options"' batch-limit=20
crm configure rsc_defaults '$id="rsc-options"' migration-threshold=3
crm_attribute -q --type crm_config --query --name dc-version => ^\S+$
cibadmin --query --xpath /cib -l -n => <cib
crm_shadow --batch --create pup; crm_shadow --force --delete pup
cibadmin --modify --xml-text '<cib admin_epoch="admin_epoch++"/>'; cibadmin -Q => admin_epoch="1"
cibadmin --scope crm_config --delete --xpath "//nvpair[@name='batch-limit']"
cibadmin --create -o resources -X '<primitive id="pp" class="ocf" provider="pcsx" type="dummy"/>'
cibadmin --modify --scope resources -X '<resources><primitive id="pp" description="x"/></resources>'
pcs resource delete pp
pcs cluster cib p.xml && cp p.xml o.xml && pcs -f p.xml resource create pup2 ocf:pcsx:dummy
pcs cluster cib-push p.xml diff-against=o.xml && pcs resource delete pup2
crm_verify --verbose --xml-file=p.xml
pcs constraint location add l1 app n1 100 && pcs constraint remove l1
""",
    "crmsh roles": r"""
crm configure cib new ha_shadow --force
crm -c ha_shadow configure property no-quorum-policy=freeze
yes n | crm -c ha_shadow configure primitive new ocf:pcsx:dummy op monitor interval=10s
crm -c ha_shadow configure show new => primitive new
crm --cib ha_shadow configure verify
crm --force -c ha_shadow configure delete new
crm configure show => no-quorum-policy=stop
crm cluster start
""",
    "older roles": r"""
pcs --version => ^0\.11\.\d+$
pcs -f fresh.xml resource create r1 ocf:pcsx:dummy && pcs -f fresh.xml resource config r1 => r1
pcs property set batch-limit=20 && pcs property show => batch-limit
pcs resource show --full => app
pcs constraint show --full => loc-rule
pcs constraint order vip then app; pcs constraint colocation add app with vip INFINITY
pcs constraint location app prefers n1=20 && pcs constraint location app avoids n3
pcs stonith level add 2 n1 power && pcs stonith level remove 2 n1 power
pcs resource status => web
pcs resource restart app
pcs node standby n3 && pcs node unstandby n3
pcs stonith history cleanup
pcs status nodes => Online: n1 n2 n3
pcs status corosync => ^ +Nodeid +Votes Name\n +1 +1 n1 \(local\)\n
pcs quorum status => ^Quorate: +Yes\n(.*\n)+Total votes: +3\n(.*\n)+ +3 +1 +NR n3$
pcs status quorum => ^Flags: +Quorate
pcs config => Resource
pcs config backup saved
crm_resource --move -r web --node n2; crm_resource --clear -r web
crm_resource --restart -r app
crm_node -R --force -N n9
""",
    "monitoring": r"""
corosync-quorumtool -s => Quorate: +Yes
corosync-cmapctl | grep members => runtime.members.1
crm_mon -s => CLUSTER (OK|WARN)
crm_mon --as-xml -r => <crm_mon
crm_mon -1 --output-as=xml => <pacemaker-result
crm_standby -N n3 -v on; crm_standby -N n3 -D
crm_node -l => 1 n1 member
stonith_admin -H '*'
pcs cluster status => Cluster Status:
""",
}
"""Shell lines by who runs them, each with a pattern of its output after `=>`."""


class Lab:
    """A cluster whose commands are called by the names of pcs, crmsh and Pacemaker's tools."""

    def __init__(self, daemons: Daemons, place: Path) -> None:
        self.place = place
        names = link_names(place)
        self.env = {
            **os.environ,
            "PATH": f"{names}:/usr/sbin:/usr/bin:/sbin:/bin",
            "LC_ALL": "C.UTF-8",
            "PCSX_SOCKET": daemons["n1"].socket,
            "SWITCHES": str(daemons.nodes.switches),
            "PYTHONPATH": str(Path(__file__).parents[2]),
            "HOME": str(place),
        }

    def wrong(self, lines: str) -> list[str]:
        """Run each line; return those that fail or do not print what is expected."""
        found = []
        for line in lines.strip().splitlines():
            command, _, wanted = line.partition(" => ")
            ran = subprocess.run(
                ["/bin/bash", "-c", command],
                cwd=self.place,
                env=self.env,
                text=True,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=100,
                check=False,
            )
            if ran.returncode or not re.search(wanted, ran.stdout, re.MULTILINE):
                output = (ran.stdout + ran.stderr).strip()[:600]
                found.append(f"{command}\n  status {ran.returncode}, not {wanted!r}: {output}")
        return found


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    """Three daemons in a cluster."""
    daemons = Daemons(3)
    try:
        daemons.start()
        assert daemons.run("n1", "cluster", "setup", "lab", *daemons.words()).returncode == 0
        daemons.until_online("n1", 3)
        yield Lab(daemons, tmp_path)
    finally:
        daemons.nodes.clear()


@pytest.mark.slow
def test_roles_get_what_they_ask_for(lab: Lab):
    assert lab.wrong(BUILD + PUSH) == []
    second_run = BUILD + "cibadmin --query >old.xml\ncrm_diff --no-version -o old.xml -n new.xml"
    assert lab.wrong(second_run) == []
    wrong = {who: found for who, lines in CALLS.items() if (found := lab.wrong(lines))}
    assert not wrong, "\n".join(f"--- {who}\n" + "\n".join(found) for who, found in wrong.items())
