"""A lab of cluster nodes on one Linux machine: network, mount, pid and uts namespaces.

Knows nothing of any cluster software: a peer (see pacemaker.py) says which
directories each node keeps to itself and which commands to run in it.

  switch namespace  <name>-sw   one bridge per network; partitions and loss live here
  node namespaces   <name>-nK   eth0, eth1, ... -> 10.77.<net>.<K>/24
  probe namespace   <name>-pr   10.77.0.250/24, pings a service address every 10 ms

A node's "machine" is a pid namespace whose init is node_init.sh; power_off() kills that
init (the kernel then kills all in the namespace) and deletes the node's network
namespace, so its addresses go as they would in a power cut.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.environ.get("LAB_ROOT", "/var/tmp/pcsx-lab")


def sh(cmd, check=True, **kw):
    kw.setdefault("stdout", subprocess.PIPE)
    kw.setdefault("stderr", subprocess.STDOUT)
    r = subprocess.run(cmd, shell=isinstance(cmd, str), text=True, **kw)
    if check and r.returncode:
        raise RuntimeError(f"{cmd}: rc {r.returncode}: {(r.stdout or '')[-2000:]}")
    return r


def wait_for(fn, timeout, step=0.05, what=""):
    """First true value of fn(), and the wall clock at which it was seen."""
    end = time.time() + timeout
    while True:
        v = fn()
        if v:
            return v, time.time()
        if time.time() > end:
            raise TimeoutError(what or str(fn))
        time.sleep(step)


class Node:
    def __init__(self, lab, k):
        self.lab = lab
        self.k = k
        self.name = f"n{k}"
        self.ns = f"{lab.name}-n{k}"
        self.dir = os.path.join(lab.dir, self.name)
        self.init = None  # pid 1 of the node, as this machine sees it
        self.proc = None

    def addr(self, net=0):
        return f"10.77.{net}.{self.k}"

    # -- power ---------------------------------------------------------------
    def power_on(self):
        lab = self.lab
        sw = self.lab.sw
        sh(["ip", "netns", "add", self.ns])
        b = []
        for net in range(lab.nets):
            b += [
                f"link add v{self.k}-{net} netns {sw} type veth peer name eth{net} netns {self.ns}"
            ]
        sh(["ip", "-b", "-"], input="\n".join(b) + "\n")
        sh(
            ["ip", "-n", sw, "-b", "-"],
            input="".join(f"link set v{self.k}-{n} master br{n} up\n" for n in range(lab.nets)),
        )
        sh(
            ["ip", "-n", self.ns, "-b", "-"],
            input="link set lo up\n"
            + "".join(
                f"addr add {self.addr(n)}/24 dev eth{n}\nlink set eth{n} up\n"
                for n in range(lab.nets)
            ),
        )
        os.makedirs(self.dir, exist_ok=True)
        ready = os.path.join(self.dir, "ready")
        if os.path.exists(ready):
            os.unlink(ready)
        with open(os.path.join(self.dir, "console.log"), "a") as log:
            self.proc = subprocess.Popen(
                [
                    "ip",
                    "netns",
                    "exec",
                    self.ns,
                    "unshare",
                    "-m",
                    "-p",
                    "-u",
                    "--fork",
                    "--kill-child",
                    "--mount-proc",
                    "bash",
                    os.path.join(HERE, "node_init.sh"),
                    self.name,
                    self.dir,
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                env=dict(os.environ, LAB_DIR=lab.dir, HERE=HERE),
            )
        wait_for(lambda: os.path.exists(ready), 20, 0.01, f"{self.name} boot")
        kids = Path(f"/proc/{self.proc.pid}/task/{self.proc.pid}/children").read_text().split()
        self.init = int(kids[0])

    def power_off(self):
        """As a power switch would: everything of the node stops at once."""
        with self.lab.lock:
            if self.init is None:
                return None
            t = time.time()
            os.kill(self.init, signal.SIGKILL)
            self.init = None
            sh(
                ["ip", "-n", self.lab.sw, "-b", "-"],
                check=False,
                input="".join(f"link set v{self.k}-{n} down\n" for n in range(self.lab.nets)),
            )
            self.proc.wait()
            sh(["ip", "netns", "del", self.ns], check=False)
            sh(
                ["ip", "-n", self.lab.sw, "-b", "-"],
                check=False,
                input="".join(f"link del v{self.k}-{n}\n" for n in range(self.lab.nets)),
            )
            return t

    @property
    def alive(self):
        return self.init is not None

    # -- commands in the node ---------------------------------------------------
    def _enter(self, cmd):
        pre = ["nsenter", "-t", str(self.init), "-m", "-p", "-u", "-n", "--"]
        return pre + (["bash", "-c", cmd] if isinstance(cmd, str) else list(cmd))

    def sh(self, cmd, check=True, **kw):
        return sh(self._enter(cmd), check=check, **kw)

    def spawn(self, cmd, log="spawn.log"):
        with open(os.path.join(self.dir, log), "a") as f:
            return subprocess.Popen(
                self._enter(cmd),
                stdin=subprocess.DEVNULL,
                stdout=f,
                stderr=f,
                start_new_session=True,
            )

    def path(self, p):
        """A path inside the node, as seen from outside (for polling without a process)."""
        return f"/proc/{self.init}/root{p}"

    # -- network faults -----------------------------------------------------------
    def link(self, up, net=None):
        for n in range(self.lab.nets) if net is None else [net]:
            sh(["ip", "-n", self.lab.sw, "link", "set", f"v{self.k}-{n}", "up" if up else "down"])
        return time.time()

    # -- footprint ------------------------------------------------------------------
    def pids(self):
        """{pid: command} of the node's processes, without its init."""
        ns = os.readlink(f"/proc/{self.init}/ns/pid")
        out = {}
        for p in filter(str.isdigit, os.listdir("/proc")):
            try:
                if int(p) != self.init and os.readlink(f"/proc/{p}/ns/pid") == ns:
                    c = Path(f"/proc/{p}/comm").read_text().strip()
                    if c not in ("sleep",):
                        out[int(p)] = c
            except OSError:
                pass
        return out

    def memory(self):
        """{command: (rss_kB, pss_kB)}"""
        out = {}
        for p, c in self.pids().items():
            try:
                s = Path(f"/proc/{p}/smaps_rollup").read_text()
            except OSError:
                continue

            def g(k, s=s):
                return int(re.search(rf"^{k}:\s+(\d+)", s, re.M)[1])

            a, b = out.get(c, (0, 0))
            out[c] = (a + g("Rss"), b + g("Pss"))
        return out

    def cpu_seconds(self):
        """CPU used so far by the node, living processes and their reaped children."""
        t = 0
        for p in list(self.pids()):
            try:
                f = Path(f"/proc/{p}/stat").read_text().rsplit(")", 1)[1].split()
                t += sum(map(int, f[11:15]))
            except OSError:
                pass
        return t / os.sysconf("SC_CLK_TCK")


class Lab:
    def __init__(self, n, name="lab", nets=1):
        self.name = name
        self.n = n
        self.nets = nets
        self.dir = os.path.join(ROOT, name)
        self.sw = f"{name}-sw"
        self.pr = f"{name}-pr"
        self.lock = threading.RLock()
        self.nodes = [Node(self, k) for k in range(1, n + 1)]
        self.power_log = []  # (time asked, time done, action, node) by the fence agent

    def __enter__(self):
        self.sweep()
        os.makedirs(self.dir)
        for ns in (self.sw, self.pr):
            sh(["ip", "netns", "add", ns])
        for net in range(self.nets):
            sh(
                ["ip", "-n", self.sw, "-b", "-"],
                input=f"link add br{net} type bridge stp_state 0 mcast_snooping 0\n"
                f"link set br{net} up\n",
            )
        sh(
            ["ip", "-b", "-"],
            input=f"link add vpr netns {self.sw} type veth peer name eth0 netns {self.pr}\n",
        )
        sh(["ip", "-n", self.sw, "link", "set", "vpr", "master", "br0", "up"])
        sh(
            ["ip", "-n", self.pr, "-b", "-"],
            input="link set lo up\naddr add 10.77.0.250/24 dev eth0\nlink set eth0 up\n",
        )
        self._power_server()
        return self

    def __exit__(self, *a):
        for n in self.nodes:
            n.power_off()
        self.srv.close()
        self.sweep(keep_logs=True)

    def sweep(self, keep_logs=False):
        """Remove what a crashed earlier run of this lab left: its processes and namespaces."""
        for ns in re.findall(rf"^({self.name}-\w+)", sh(["ip", "netns", "list"]).stdout, re.M):
            for p in sh(["ip", "netns", "pids", ns], check=False).stdout.split():
                if p.isdigit():  # processes that this lab put in its own namespace
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(int(p), signal.SIGKILL)
            sh(["ip", "netns", "del", ns], check=False)
        if not keep_logs:
            shutil.rmtree(self.dir, ignore_errors=True)

    # -- the power switch which fence_lab talks to -------------------------------
    def _power_server(self):
        self.srv = socket.socket(socket.AF_UNIX)
        self.srv.bind(os.path.join(self.dir, "power.sock"))
        self.srv.listen(64)

        def serve():
            while True:
                try:
                    c, _ = self.srv.accept()
                except OSError:
                    return
                with c:
                    t = time.time()
                    w = c.recv(200).decode().split()
                    node = next((n for n in self.nodes if len(w) > 1 and n.name == w[1]), None)
                    if w[:1] == ["list"]:
                        a = "".join(n.name + "\n" for n in self.nodes)
                    elif node is None:
                        a = "error\n"
                    elif w[0] == "status":
                        a = "on\n" if node.alive else "off\n"
                    elif w[0] in ("off", "reboot"):  # a reboot stays off until the bench powers on
                        node.power_off()
                        self.power_log.append((t, time.time(), w[0], w[1]))
                        a = "ok\n"
                    else:
                        a = "ok\n"
                    c.sendall(a.encode())

        threading.Thread(target=serve, daemon=True).start()

    # -- network faults ----------------------------------------------------------------
    def loss(self, percent):
        """Drop this share of the packets that the switch forwards (0: none)."""
        sh(
            ["ip", "netns", "exec", self.sw, "nft", "-f", "-"],
            input="table bridge lab\ndelete table bridge lab\n"
            + (
                ""
                if not percent
                else "table bridge lab { chain f { type filter hook forward priority 0; "
                f"numgen random mod 10000 < {int(percent * 100)} drop\n}}\n}}\n"
            ),
        )

    def partition(self, *groups):
        """partition([n1, n2], [n3]): drop frames between groups, links stay up; () heals."""
        rules = ""
        for a in groups:
            for b in groups:
                if a is not b:

                    def q(g):
                        return ", ".join(f'"v{n.k}-{i}"' for n in g for i in range(self.nets))

                    rules += f"iifname {{ {q(a)} }} oifname {{ {q(b)} }} drop\n"
        sh(
            ["ip", "netns", "exec", self.sw, "nft", "-f", "-"],
            input="table bridge part\ndelete table bridge part\n"
            + (
                rules
                and f"table bridge part {{ chain f {{ type filter hook forward priority 0;\n"
                f"{rules}}}\n}}\n"
            ),
        )
        return time.time()

    def ring_counters(self):
        """(packets, bytes) that the nodes have sent into the switch, all networks."""
        p = b = 0
        for link in json.loads(sh(["ip", "-n", self.sw, "-s", "-j", "link"]).stdout):
            if re.match(r"v\d+-\d+", link["ifname"]):
                p = p + link["stats64"]["rx"]["packets"]
                b = b + link["stats64"]["rx"]["bytes"]
        return p, b

    def probe(self, ip, step=0.01):
        return Probe(self, ip, step)


class Probe:
    """Pings ip from outside the cluster every `step` s; outages() are gaps in the replies."""

    def __init__(self, lab, ip, step):
        self.step = step
        self.p = subprocess.Popen(
            [
                "ip",
                "netns",
                "exec",
                lab.pr,
                sys.executable,
                os.path.join(HERE, "probe.py"),
                ip,
                str(step),
            ],
            stdout=subprocess.PIPE,
            text=True,
        )

    def stop(self):
        """[(send time, answered), ...]"""
        self.p.send_signal(signal.SIGTERM)
        out, _ = self.p.communicate(timeout=10)
        return [(float(a), b == "1") for a, b in (line.split() for line in out.splitlines())]

    @staticmethod
    def outages(samples, at_least=0.03):
        out = []
        start = None
        last = None
        for t, ok in samples:
            if ok:
                if start is not None and t - start >= at_least:
                    out.append((start, t, t - start))
                start = None
            elif start is None:
                start = last if last is not None else t
            last = t
        return out
