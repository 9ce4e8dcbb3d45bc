"""Measure Corosync and Pacemaker: `python -m tests.peers.bench SECTION [ARGS]`, as root.

formation N RUNS [TOTEM]     failover N RUNS SETTING ROLE     stable SETTING SECONDS
partition N RUNS SETTING FENCING     crash RUNS     live RUNS     cli RUNS
idle N SECONDS     rate SECONDS     apirate SECONDS     big COUNT

Figures are appended to the file that `LAB_RESULTS` names; the section `table` prints all of them.
"""

import glob
import json
import os
import random
import resource
import signal
import statistics
import subprocess
import sys
import time
from pathlib import Path

from tests.peers.lab import HERE, Lab, Probe, sh, wait_for
from tests.peers.pacemaker import Peer

BUSY = None
LAB_NAME = os.environ.get("LAB_NAME", f"peer{os.getpid()}")
"""Each run has a name of its own, so that it does not remove the nodes of another."""
OUT = os.environ.get("LAB_RESULTS", "/var/tmp/pcsx-peers.jsonl")
# knet's link timers follow the token (ping_interval = token/4, ping_timeout = token/2), and its
# heartbeat thread wakes each 200 ms. So links flap below a token of 800 ms unless they are set.
LINK = (
    "\n  interface {\n    linknumber: 0\n    knet_ping_interval: 250\n"
    "    knet_ping_timeout: 1000\n  }"
)
TUNING = {"default": "", "t1000": "  token: 1000\n  token_coefficient: 0"}
for _t in (500, 300, 200, 100, 50):
    TUNING[f"t{_t}-plain"] = f"  token: {_t}\n  token_coefficient: 0"
    TUNING[f"t{_t}"] = TUNING[f"t{_t}-plain"] + LINK
DUM = "/run/Dummy-{}.state"


def busy(span=0.5):
    """Share of this machine's CPU time in use: other work on it is the noise of these figures."""

    def read():
        f = [int(x) for x in Path("/proc/stat").read_text().split()[1:9]]
        return sum(f), f[3] + f[4]

    a, i = read()
    _ = time.sleep(span)
    b, j = read()
    return 1 - (j - i) / max(1, b - a)


def quiet(limit=None):
    """Waits, at most limit (LAB_QUIET, default 60) s, until the machine is less than 35 % busy."""
    end = time.time() + float(limit or os.environ.get("LAB_QUIET", 60))
    while (b := busy()) > 0.35 and time.time() < end:
        pass
    return b


def rec(section, setting, **metrics):
    """Each metric is a list of runs, or one number."""
    for m, v in metrics.items():
        v = [x for x in (v if isinstance(v, list) else [v]) if x is not None]
        if not v:
            continue
        with open(OUT, "a") as f:
            f.write(
                json.dumps(
                    {
                        "section": section,
                        "setting": setting,
                        "metric": m,
                        "values": [round(x, 4) for x in v],
                        "busy_before": BUSY and round(BUSY, 2),
                        "load1": os.getloadavg()[0],
                    }
                )
                + "\n"
            )
        print(
            f"  {section} | {setting} | {m}: median {statistics.median(v):.3f}"
            f" min {min(v):.3f} max {max(v):.3f} n={len(v)}",
            flush=True,
        )


class Runs(dict):
    def add(self, **kw):
        for k, v in kw.items():
            self.setdefault(k, []).append(v)
        print("   ", {k: round(v, 3) if v is not None else None for k, v in kw.items()}, flush=True)


def cluster(n, setting="default", basics=True, **kw):
    lab = Lab(n, LAB_NAME).__enter__()
    try:
        p = Peer(lab, TUNING[setting])
        p.power_on()
        t = p.start()
        f = p.wait_formed()
        if basics:
            p.basics(**kw)
    except BaseException:
        lab.__exit__()
        raise
    return lab, p, f - t


def first(xs):
    return xs[0][0] if xs else None


def last(xs):
    return max(x[0] for x in xs) if xs else None


def last_of_each(xs, count):
    """When the last of count nodes first logged it."""
    d = {}
    for t, n, _ in xs:
        d.setdefault(n, t)
    return max(d.values()) if len(d) >= count else None


def formation(n, runs, setting="default"):
    n = int(n)
    r = Runs()
    again = Runs()
    for _ in range(int(runs)):
        with Lab(n, LAB_NAME) as lab:
            p = Peer(lab, TUNING[setting])

            def one(into):
                p.power_on()
                t = p.start()
                f = p.wait_formed(step=0.1 if n < 8 else 0.4)
                wait_for(lambda: p.logs(lab.nodes, "pacemaker", t, r"-> S_IDLE"), 60, 0.3)
                into.add(
                    ring=last_of_each(p.logs(lab.nodes, "corosync", t, rf"Members\[{n}\]"), n) - t,
                    quorate=last_of_each(p.logs(lab.nodes, "corosync", t, "within the primary"), n)
                    - t,
                    dc=first(p.logs(lab.nodes, "pacemaker", t, "S_ELECTION -> S_INTEGRATION")) - t,
                    all_online=f - t,
                )

            one(r)
            p.option(dc_deadtime="2s")
            time.sleep(2)
            for x in lab.nodes:
                x.power_off()
            one(again)
    rec("formation", f"{n} nodes, {setting}", **r)
    rec("formation", f"{n} nodes, {setting}, second start with dc-deadtime=2s in the CIB", **again)


def holder(p):
    """The node where the Dummy dum runs, by its state file."""
    for n in p.nodes:
        if n.alive and os.path.exists(n.path(DUM.format("dum"))):
            return n
    return None


def place(p, role):
    """Sees that the group's node is (role dc) or is not (role other) the DC."""
    dc = p.dc()
    h = holder(p)
    if (h is dc) != (role == "dc"):
        to = dc if role == "dc" else next(n for n in p.nodes if n is not dc)
        p.live().sh(["crm_resource", "-M", "-r", "g", "-N", to.name])
        p.settled()
        p.live().sh(["crm_resource", "-U", "-r", "g"])
        p.settled()
    return holder(p)


def failover(n, runs, setting="default", role="other"):
    n = int(n)
    r = Runs()
    lab, p, _ = cluster(n, setting)
    try:
        for _ in range(int(runs)):
            v = place(p, role)
            rest = [x for x in lab.nodes if x is not v]
            probe = lab.probe("10.77.0.200")
            time.sleep(2 + random.random() * 2)
            lab.power_log.clear()
            t = v.power_off()
            try:
                _, dum = wait_for(lambda: holder(p), 90, 0.004, "takeover")
            except TimeoutError:
                probe.stop()
                sh(["cp", "-r", lab.dir, f"{lab.dir}-failed-{int(t)}"])
                r.add(no_takeover_in_90s=1)
                print(p.live().sh(["crm_mon", "-1rf"], check=False).stdout)
                break
            time.sleep(2)
            out = [o for o in Probe.outages(probe.stop()) if o[1] > t]
            mem = p.logs(rest, "corosync", t, rf"Members\[{n - 1}\]")
            fenced = p.logs(
                rest, "pacemaker", t, rf"targeting {v.name} .*: OK|Operation .* of {v.name} .*OK"
            )
            r.add(
                token_lost=(first(p.logs(rest, "corosync", t, "A processor failed")) or t) - t,
                members_last=last_of_each(mem, n - 1) - t,
                fence_asked=lab.power_log[0][0] - t,
                fenced=(first(fenced) or lab.power_log[0][1]) - t,
                dummy_up=dum - t,
                vip_outage=out[-1][1] - t if out else None,
            )
            p.settled()
            p.power_on([v])
            t = p.start([v])
            r.add(rejoin=p.wait_formed(node=rest[0]) - t)
            p.settled()
            time.sleep(1)
    finally:
        lab.__exit__()
    rec("failover", f"{n} nodes, {setting}, victim {role}", **r)


def stable(setting, seconds):
    """Membership changes in a 3-node cluster, idle, and with both CPUs and the CIB kept busy."""
    lab, p, _ = cluster(3, setting)
    rx = r"A processor failed|new membership|Process pause|not scheduled"
    try:
        for load in ("idle", "busy"):
            procs = []
            if load == "busy":
                procs = [subprocess.Popen(["bash", "-c", "while :; do :; done"]) for _ in range(4)]
                procs.append(
                    lab.nodes[0].spawn(
                        "for ((i=0;;i++)); do crm_attribute -n x -v $i; done", "busy.log"
                    )
                )
            t = time.time()
            time.sleep(float(seconds))
            ev = p.logs(lab.nodes, "corosync", t, rx)
            for q in procs:
                if q.args[0] == "nsenter":  # its loop is a child in the node's pid namespace
                    sh(
                        [
                            "kill",
                            "-9",
                            *Path(f"/proc/{q.pid}/task/{q.pid}/children").read_text().split(),
                        ]
                    )
                q.kill()
                q.wait()
            for e in ev[:6]:
                print("   ", e[2][:150])
            rec(
                "stable",
                f"3 nodes, {setting}, {load} {seconds} s",
                events=len(ev),
                load_membership_changes=len(
                    {line for _, _, line in ev if "new membership" in line}
                ),
            )
    finally:
        lab.__exit__()


def partition(n, runs, setting="default", fencing="yes"):
    n = int(n)
    r = Runs()
    fencing = fencing == "yes"
    lab, p, _ = cluster(n, setting, fencing=fencing)
    try:
        for _ in range(int(runs)):
            v = place(p, "other")
            rest = [x for x in lab.nodes if x is not v]
            probe = lab.probe("10.77.0.200")
            time.sleep(2 + random.random() * 2)
            lab.power_log.clear()
            state = DUM.format("dum")
            up = []
            gone = []
            t = time.time()
            v.link(False)

            def done():
                if not up and any(os.path.exists(x.path(state)) for x in rest):
                    up.append(time.time())
                if not gone and not (v.alive and os.path.exists(v.path(state))):
                    gone.append(time.time())
                return up and gone

            wait_for(done, 90, 0.005, "takeover and stop")
            time.sleep(2)
            d = {}
            if fencing:
                d = {"fenced": lab.power_log[0][0] - t}
            else:
                d = {
                    "minority_lost_quorum": (
                        first(p.log(v, "corosync", t, "not.*within the primary|non-primary")) or t
                    )
                    - t
                }
            out = [o for o in Probe.outages(probe.stop()) if o[1] > t]
            r.add(
                majority_members=last_of_each(
                    p.logs(rest, "corosync", t, rf"Members\[{n - 1}\]"), n - 1
                )
                - t,
                dummy_up_on_majority=up[0] - t,
                dummy_gone_on_minority=gone[0] - t,
                both_active=max(0, gone[0] - up[0]),
                vip_outage=out[-1][1] - t if out else None,
                **d,
            )
            p.live() and rest[0].sh(["crm_resource", "--wait", "--timeout=60"], check=False)
            if fencing:
                p.power_on([v])
                p.start([v])
                p.wait_formed(node=rest[0])
            else:
                t = v.link(True)
                f = p.wait_formed(node=rest[0])
                p.wait_formed(node=v)
                r.add(
                    heal_members=last_of_each(
                        p.logs(lab.nodes, "corosync", t, rf"Members\[{n}\]"), n
                    )
                    - t,
                    heal_all_online=f - t,
                )
            p.settled()
            time.sleep(1)
    finally:
        lab.__exit__()
    rec("partition", f"{n} nodes, {setting}, fencing {fencing}", **r)


def crash(runs):
    r = Runs()
    lab, p, _ = cluster(3)
    try:
        for _ in range(int(runs)):
            h = holder(p)
            time.sleep(random.random() * 10)
            f = h.path(DUM.format("dum"))
            t = time.time()
            os.unlink(f)
            _, up = wait_for(lambda: os.path.exists(f) or holder(p), 40, 0.004)
            time.sleep(1)
            seen = first(
                p.log(
                    h,
                    "pacemaker",
                    t,
                    r"Result of monitor operation for dum .*not running|"
                    r"dum_monitor_10000.*not running",
                )
            )
            r.add(
                recovered=up - t, noticed=seen and seen - t, notice_to_recovered=seen and up - seen
            )
            p.settled()
            p.live().sh(["crm_resource", "-C", "-r", "dum"], check=False)
            p.settled()
    finally:
        lab.__exit__()
    rec("crash", "3 nodes, Dummy, monitor 10s", **r)


def anywhere(p, rsc, want=True):
    return any(os.path.exists(n.path(DUM.format(rsc))) for n in p.nodes if n.alive) == want


def live(runs):
    """From the start of a command until the resource's agent has started it (or moved it)."""
    lab, p, _ = cluster(3)
    n1 = lab.nodes[0]
    r = Runs()
    how = {
        "pcs create": "pcs resource create {} ocf:pacemaker:Dummy",
        "crm primitive": "crm configure primitive {} ocf:pacemaker:Dummy",
        "cibadmin create": 'cibadmin -C -o resources -X \'<primitive id="{0}" class="ocf" '
        'provider="pacemaker" type="Dummy"/>\'',
    }
    try:
        for i in range(int(runs)):
            for k, c in how.items():
                d = f"d{i}{k[:2]}"
                t = time.time()
                q = n1.spawn(c.format(d), "live.log")
                _, up = wait_for(lambda: anywhere(p, d), 40, 0.002, c)
                q.wait()
                r.add(
                    **{
                        k + ": started": up - t,
                        k + ": command": 0 if q.poll() is None else time.time() - t,
                    }
                )
                p.settled()
                if k == "pcs create":
                    h = next(x for x in p.nodes if os.path.exists(x.path(DUM.format(d))))
                    to = next(x for x in p.nodes if x is not h)
                    t = time.time()
                    q = n1.spawn(f"crm_resource --move -r {d} -N {to.name}", "live.log")
                    _, up = wait_for(lambda: os.path.exists(to.path(DUM.format(d))), 40, 0.002)
                    q.wait()
                    r.add(**{"crm_resource --move: started there": up - t})
                    p.settled()
                    t = time.time()
                    q = n1.spawn(f"pcs resource disable {d}", "live.log")
                    _, up = wait_for(lambda: anywhere(p, d, False), 40, 0.002)
                    q.wait()
                    r.add(**{"pcs disable: stopped": up - t})
                p.settled()
    finally:
        lab.__exit__()
    rec("live", "3 nodes", **r)


def dummies(n, prefix="r", monitor="60s"):
    op = (
        '<operations><op id="{0}-m" name="monitor" interval="{1}"/></operations>' if monitor else ""
    )
    return (
        "<resources>"
        + "".join(
            f'<primitive id="{prefix}{i}" class="ocf" provider="pacemaker" type="Dummy">'
            f"{op.format(f'{prefix}{i}', monitor)}</primitive>"
            for i in range(n)
        )
        + "</resources>"
    )


def cli(runs):
    lab, p, _ = cluster(3)
    n1 = lab.nodes[0]
    r = Runs()
    try:
        p.cib(dummies(20), "resources")
        p.settled()
        cmds = {
            "true (cost of entering the node)": "true",
            "python3 -c pass": "python3 -c pass",
            "pcs --version": "pcs --version",
            "pcs status": "pcs status",
            "pcs resource config": "pcs resource config",
            "pcs resource status": "pcs resource status",
            "pcs resource create": "pcs resource create c{i} ocf:pacemaker:Dummy --disabled",
            "crm --version": "crm --version",
            "crm status": "crm status",
            "crm configure show": "crm configure show",
            "crm configure primitive": "crm configure primitive k{i} ocf:pacemaker:Dummy "
            "meta target-role=Stopped",
            "crm_mon -1": "crm_mon -1",
            "cibadmin -Q": "cibadmin -Q",
            "crm_resource --move": "crm_resource --move -r r{i} --lifetime PT1S",
            "crm_verify -L": "crm_verify -L",
            "crm_simulate -L": "crm_simulate -L",
        }
        for i in range(int(runs)):
            for k, c in cmds.items():
                quiet(1.5)
                u = resource.getrusage(resource.RUSAGE_CHILDREN)
                t = time.time()
                q = n1.sh(["bash", "-c", "exec " + c.format(i=i)], check=False)
                dt = time.time() - t
                v = resource.getrusage(resource.RUSAGE_CHILDREN)
                r.setdefault(k + ": CPU", []).append(
                    v.ru_utime + v.ru_stime - u.ru_utime - u.ru_stime
                )
                if i == 0 and q.returncode:
                    print("   ", k, "rc", q.returncode, q.stdout[-300:])
                r.setdefault(k, []).append(dt)
                if "create" in k or "primitive" in k or "move" in k:
                    p.settled()
        for c in (
            "pcs status",
            "pcs cluster status",
            "pcs host auth n1",
            "pcs status pcsd",
            "pcs cluster sync",
        ):
            q = n1.sh("timeout 60 " + c, check=False, input="")
            print("==", c, "rc", q.returncode, "\n", q.stdout[-1200:])
    finally:
        lab.__exit__()
    rec("cli", "3 nodes, 23 resources", **r)


def idle(n, seconds):
    """Footprint of an idle cluster with the basics (one group, fencing); monitors each 10 s."""
    n = int(n)
    s = float(seconds)
    lab, p, _f = cluster(n)
    try:
        time.sleep(10)
        m = [x.memory() for x in lab.nodes]
        rec(
            "memory",
            f"{n} nodes",
            **{
                f"{c}: {k} MB": [x[c][i] / 1024 for x in m if c in x]
                for c in sorted(m[0])
                for i, k in enumerate(("RSS", "PSS"))
            },
        )
        rec(
            "memory",
            f"{n} nodes",
            **{
                f"all daemons: {k} MB": [sum(v[i] for v in x.values()) / 1024 for x in m]
                for i, k in enumerate(("RSS", "PSS"))
            },
        )
        p.dc()
        c0 = [x.cpu_seconds() for x in lab.nodes]
        p0, b0 = lab.ring_counters()
        t0 = time.time()
        time.sleep(s)
        c1 = [x.cpu_seconds() for x in lab.nodes]
        p1, b1 = lab.ring_counters()
        dt = time.time() - t0
        rec(
            "idle",
            f"{n} nodes, {s:.0f} s",
            **{
                "CPU % of one core, each node": [
                    100 * (b - a) / dt for a, b in zip(c0, c1, strict=False)
                ],
                "packets/s sent, whole ring": (p1 - p0) / dt,
                "kB/s sent, whole ring": (b1 - b0) / dt / 1000,
                "packets/s sent per node": (p1 - p0) / dt / n,
                "kB/s sent per node": (b1 - b0) / dt / n / 1000,
            },
        )
        print("   processes:", sorted(lab.nodes[0].pids().values()))
    finally:
        lab.__exit__()


def apirate(seconds):
    """Changes per second by clients that keep one connection (api_rate.py)."""
    s = float(seconds)
    lab, p, _ = cluster(3)
    try:
        for k in ("cib", "attrd"):
            for clients, nodes in ((1, 1), (3, 3)):
                b = quiet(4)
                t = time.time()
                ps = [
                    subprocess.Popen(
                        lab.nodes[client % nodes]._enter(
                            f"python3 {HERE}/api_rate.py {k} {s} {client}"
                        ),
                        stdout=subprocess.PIPE,
                        text=True,
                    )
                    for client in range(clients)
                ]
                got = sum(int(q.communicate()[0].split()[-1]) for q in ps)
                time.sleep(3)
                extra = {}
                if k == "attrd":
                    w = p.log(
                        lab.nodes[1],
                        "pacemaker",
                        t,
                        r"Completed cib_modify operation for section status: OK.*attrd",
                    )
                    seen = p.logs(lab.nodes, "pacemaker", t, r"attrd.*Setting z0\[n1\]")
                    extra = {
                        "CIB writes seen/s": len(w) / s,
                        "last seen on all after, s": seen[-1][0] - t - s if seen else None,
                    }
                rec(
                    "rate",
                    f"3 nodes, C library, {k}, {clients} clients on {nodes} nodes, {s:.0f} s",
                    **{"changes/s": got / s, "busy before": b},
                    **extra,
                )
    finally:
        lab.__exit__()


def rate(seconds):
    """Changes per second by 1, 4 and 8 loops of command-client clients on one and on all nodes."""
    s = float(seconds)
    lab, p, _ = cluster(3)
    try:
        kinds = {
            "cibadmin --modify": "cibadmin --modify -o crm_config -X "
            "\"<cluster_property_set id='ps'>"
            "<nvpair id='x{client}' name='x{client}' value='$i'/></cluster_property_set>\"",
            "crm_attribute (node attribute)": "crm_attribute -N n1 -n x{client} -v $i",
            "attrd_updater": "attrd_updater -n y{client} -U $i",
            "true": "/bin/true",
        }
        lab.nodes[0].sh(
            "cibadmin --modify -c -o crm_config -X \"<cluster_property_set id='ps'/>\"", check=False
        )
        for k, c in kinds.items():
            for loops, nodes in ((1, 1), (6, 3)):
                b = quiet(3)
                if k == "true" and nodes > 1:
                    continue

                def sc(client):
                    return (
                        f"e=$((SECONDS+{int(s)})); i=0; while [ $SECONDS -lt $e ]; do "
                        f"{c.format(client=client)} "
                        f">/dev/null && i=$((i+1)); done; echo $i"
                    )

                t = time.time()
                ps = [
                    subprocess.Popen(
                        lab.nodes[client % nodes]._enter(sc(client)),
                        stdout=subprocess.PIPE,
                        text=True,
                    )
                    for client in range(loops)
                ]
                got = sum(int(q.communicate()[0].split()[-1]) for q in ps)
                dt = time.time() - t
                time.sleep(3)
                extra = {}
                if k == "attrd_updater":
                    w = p.log(
                        lab.nodes[1],
                        "pacemaker",
                        t,
                        r"Completed cib_modify operation for section status: OK.*/attrd/",
                    )
                    extra["CIB writes seen/s"] = len(w) / dt
                rec(
                    "rate",
                    f"3 nodes, {k}, {loops} loops on {nodes} nodes, {s:.0f} s",
                    **{"changes/s": got / dt, "busy before": b},
                    **extra,
                )
        r = Runs()
        for i in range(15):
            v = f"mark{i}"
            t = time.time()
            lab.nodes[0].sh(["crm_attribute", "-n", "seen", "-v", v])
            e = time.time() - t
            time.sleep(0.5)
            r.add(
                cib_command=e,
                cib_on_all=last_of_each(
                    p.logs(lab.nodes, "pacemaker", t - 0.01, rf"cib_perform_op.*value.?=\"?{v}\b"),
                    3,
                )
                - t,
            )
            t = time.time()
            lab.nodes[0].sh(["attrd_updater", "-n", "seen2", "-U", v])
            e = time.time() - t
            time.sleep(0.5)
            x = last_of_each(
                p.logs(lab.nodes, "pacemaker", t - 0.01, rf"attrd.*Setting seen2\[n1\].*{v}\b"), 3
            )
            y = last_of_each(
                p.logs(lab.nodes, "pacemaker", t - 0.01, rf"cib_perform_op.*value.?=\"?{v}\b"), 3
            )
            r.add(attrd_command=e, attrd_on_all=x and x - t, attrd_in_cib_on_all=y and y - t)
        rec("visible", "3 nodes, logs have 4 ms ticks", **r)
    finally:
        lab.__exit__()


def big(count):
    """COUNT Dummies on 3 nodes: enable all, then lose a node that has a third."""
    count = int(count)
    r = Runs()
    monitor = "60s" if count <= 500 else None  # above: neither probes nor monitors, see anchors.md
    lab, p, _ = cluster(3, vip=False)
    n1 = lab.nodes[0]

    def running():
        return {x.name: len(glob.glob(x.path(DUM.format("r*")))) for x in lab.nodes if x.alive}

    def idle_after(t):
        return any(p.logs([x for x in lab.nodes if x.alive], "pacemaker", t, "-> S_IDLE"))

    try:
        if not monitor:
            p.option(enable_startup_probes="false")
        p.option(stop_all_resources="true")
        t = time.time()
        p.cib(dummies(count, monitor=monitor), "resources")
        time.sleep(2)
        _, e = wait_for(lambda: idle_after(t), 400, 0.5, "probes")
        r.add(probed=e - t)
        t = time.time()
        p.option(stop_all_resources="false")
        _, e = wait_for(lambda: sum(running().values()) == count, 280, 0.2, "all started")
        _, i = wait_for(lambda: idle_after(t), 200, 0.5, "idle")
        [x.cpu_seconds() for x in lab.nodes]
        m = [x.memory() for x in lab.nodes]
        r.add(
            all_started=e - t,
            idle_again=i - t,
            cib_kB=len(n1.sh(["cibadmin", "-Q"]).stdout) / 1024,
            all_daemons_PSS_MB=max(sum(v[1] for v in x.values()) for x in m) / 1024,
        )
        t = time.time()
        n1.sh(["crm_mon", "-1"])
        a = time.time()
        n1.sh(["crm_simulate", "-L"])
        b = time.time()
        n1.sh(["pcs", "status"], check=False)
        r.add(crm_mon=a - t, crm_simulate=b - a, pcs_status=time.time() - b)
        v = next(x for x in lab.nodes if x is not p.dc())
        n = running()[v.name]
        t = v.power_off()
        _, e0 = wait_for(lambda: sum(running().values()) > count - n, 90, 0.02)
        _, e = wait_for(lambda: sum(running().values()) == count, 200, 0.1, "taken over")
        r.add(
            lost=n,
            fence_asked=lab.power_log[0][0] - t,
            first_taken_over=e0 - t,
            all_taken_over=e - t,
        )
    except TimeoutError as x:
        print("   timed out:", x, running())
    finally:
        lab.__exit__()
        rec(
            "big",
            f"3 nodes, {count} Dummies, "
            f"{'probes, monitor 60s' if monitor else 'no probes, no monitors'}, limits default",
            **r,
        )


def table():
    rows = {}
    for line in Path(OUT).read_text().splitlines():
        d = json.loads(line)
        rows.setdefault((d["section"], d["setting"], d["metric"]), []).extend(d["values"])
    sec = None
    for (s, g, m), v in sorted(rows.items(), key=lambda r: r[0][:2]):
        if s != sec:
            print(
                f"\n### {s}\n\n| setting | what | median | min | max | n "
                f"|\n|---|---|--:|--:|--:|--:|"
            )
            sec = s

        def f(x):
            return f"{x:.3g}" if x < 1000 else f"{x:.0f}"

        print(f"| {g} | {m} | {f(statistics.median(v))} | {f(min(v))} | {f(max(v))} | {len(v)} |")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *a: sys.exit(1))  # so that the lab is taken down
    BUSY = quiet()
    globals()[sys.argv[1]](*sys.argv[2:])
