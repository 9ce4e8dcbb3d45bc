"""The peer: Corosync 3 (knet, crypto on) + Pacemaker 2, by hand in the nodes of a lab.

`python -m tests.peers.pacemaker N [TOTEM OPTIONS]` keeps a cluster running until Enter.
"""

import datetime
import os
import re
import sys
import time
import xml.etree.ElementTree as ET
from pathlib import Path

from tests.peers.lab import Lab, wait_for

BOOT = """mount -t overlay overlay -o lowerdir=$HERE/sbin:/usr/sbin /usr/sbin
mkdir -p /var/lib/pacemaker/{cib,cores,pengine,blackbox} /run/crm
chown -R hacluster:haclient /var/lib/pacemaker /run/crm; chmod 750 /var/lib/pacemaker/*
"""
PRIVATE = """/etc/corosync
/var/lib/corosync
/var/lib/pacemaker hacluster:haclient 750
/var/log/corosync
/var/log/pacemaker hacluster:haclient 770
"""
START = "corosync && exec pacemakerd"  # corosync's parent returns when it serves its clients


class Peer:
    def __init__(self, lab, totem="", quorum=""):
        self.lab = lab
        self.nodes = lab.nodes
        key = os.urandom(256)
        nl = "".join(
            f"  node {{\n    name: {n.name}\n    nodeid: {n.k}\n"
            + "".join(f"    ring{i}_addr: {n.addr(i)}\n" for i in range(lab.nets))
            + "  }\n"
            for n in self.nodes
        )
        conf = f"""totem {{
  version: 2
  cluster_name: lab
  transport: knet
  crypto_cipher: aes256
  crypto_hash: sha256
{totem}
}}
logging {{
  to_stderr: no
  to_syslog: no
  to_logfile: yes
  logfile: /var/log/corosync/corosync.log
  timestamp: hires
}}
quorum {{
  provider: corosync_votequorum
{quorum}
}}
nodelist {{
{nl}}}
"""
        hosts = "127.0.0.1 localhost\n" + "".join(f"{n.addr()} {n.name}\n" for n in self.nodes)
        for n in self.nodes:
            e = f"{n.dir}/root/etc/corosync"
            os.makedirs(e)
            Path(f"{e}/corosync.conf").write_text(conf)
            with open(f"{e}/authkey", "wb") as f:
                os.fchmod(f.fileno(), 0o400)
                f.write(key)
            Path(f"{n.dir}/private").write_text(PRIVATE)
            Path(f"{n.dir}/boot").write_text(BOOT)
            Path(f"{n.dir}/hosts").write_text(hosts)

    # -- life -------------------------------------------------------------------
    def power_on(self, nodes=None):
        for n in nodes or self.nodes:
            n.power_on()

    def start(self, nodes=None):
        t = time.time()
        for n in nodes or self.nodes:
            n.spawn(START, "daemons.log")
        return t

    def live(self):
        return next(n for n in self.nodes if n.alive)

    def mon(self, node=None):
        try:
            return ET.fromstring(
                (node or self.live()).sh(["crm_mon", "-1", "--output-as=xml"], check=False).stdout
            )
        except ET.ParseError:
            return None

    def formed(self, nodes=None, node=None):
        """True when node (or any) sees quorum, a DC and all of nodes online."""
        x = self.mon(node)
        if x is None or x.find("nodes") is None:
            return False
        dc = x.find("summary/current_dc")
        on = {
            n.get("name")
            for n in x.findall("nodes/node")
            if n.get("online") == "true" and n.get("pending") == "false"
        }
        return (
            dc is not None
            and dc.get("with_quorum") == "true"
            and on >= {n.name for n in nodes or self.nodes}
        )

    def wait_formed(self, timeout=180, step=0.1, **kw):
        return wait_for(lambda: self.formed(**kw), timeout, step, "cluster formed")[1]

    def dc(self):
        d = self.mon().find("summary/current_dc").get("name")
        return next(n for n in self.nodes if n.name == d)

    def settled(self, timeout=120):
        self.live().sh(["crm_resource", "--wait", f"--timeout={timeout}"], check=False)

    def cib(self, xml, scope=None, node=None):
        n = node or self.live()
        n.sh(["cibadmin", "--modify", "-c", "-p"] + (["-o", scope] if scope else []), input=xml)

    def option(self, **kw):
        for k, v in kw.items():
            self.live().sh(["crm_attribute", "-n", k.replace("_", "-"), "-v", str(v)])

    def basics(self, vip=True, fencing=True):
        """Fencing through the lab's switch, a group of an IPaddr2 and a Dummy."""
        hosts = " ".join(n.name for n in self.nodes)
        fence = f"""<primitive id="fence" class="stonith" type="fence_lab">
<instance_attributes id="fence-a">
<nvpair id="fence-a-s" name="switch" value="{self.lab.dir}/power.sock"/>
<nvpair id="fence-a-l" name="pcmk_host_list" value="{hosts}"/></instance_attributes></primitive>"""
        group = """<group id="g">
<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
<instance_attributes id="vip-a"><nvpair id="vip-a-ip" name="ip" value="10.77.0.200"/>
<nvpair id="vip-a-m" name="cidr_netmask" value="24"/></instance_attributes>
<operations><op id="vip-m" name="monitor" interval="10s"/></operations></primitive>
<primitive id="dum" class="ocf" provider="pacemaker" type="Dummy">
<operations><op id="dum-m" name="monitor" interval="10s"/></operations></primitive></group>"""
        self.option(stonith_enabled=str(fencing).lower())
        self.cib(
            f"<resources>{fence if fencing else ''}{group if vip else ''}</resources>", "resources"
        )
        self.live().sh(
            ["crm_attribute", "-t", "rsc_defaults", "-n", "resource-stickiness", "-v", "100"]
        )
        self.settled()

    # -- what happened, by the logs -----------------------------------------------
    def log(self, node, which, since, pattern):
        """[(time, node, line)] of a node's corosync or pacemaker log."""
        out = []
        rx = re.compile(pattern)
        path = f"{node.dir}/root/var/log/{which}/{which}.log"
        if not os.path.exists(path):
            return out
        year = time.localtime().tm_year
        for line in Path(path).read_text(errors="replace").splitlines():
            if rx.search(line):
                m = re.match(r"(\w{3} \d\d \d\d:\d\d:\d\d(?:\.\d+)?) ", line)
                if m:
                    f = "%Y %b %d %H:%M:%S" + (".%f" if "." in m[1] else "")
                    t = datetime.datetime.strptime(f"{year} {m[1]}", f).astimezone().timestamp()
                    if t >= since:
                        out.append((t, node.name, line.rstrip()))
        return out

    def logs(self, nodes, which, since, pattern):
        return sorted(x for n in nodes for x in self.log(n, which, since, pattern))


if __name__ == "__main__":
    with Lab(int(sys.argv[1])) as lab:
        p = Peer(lab, "\n".join(sys.argv[2:]))
        p.power_on()
        t = p.start()
        print("formed in", round(p.wait_formed() - t, 2))
        p.basics()
        print(p.nodes[0].sh(["crm_mon", "-1rf"]).stdout)
        print("enter a node: nsenter -m -p -u -n -t", {n.name: n.init for n in p.nodes})
        input("Enter ends the cluster ")
