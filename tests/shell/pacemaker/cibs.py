"""Builders for the files of small Pacemaker clusters."""

import bz2
from datetime import UTC, datetime
from pathlib import Path

from pcsx.cib.document import Cib
from pcsx.pe.output.transcript import ReplayPlan, play
from pcsx.pe.simulation.injections import InjectedEvents

NODES = ("n1", "n2", "n3")
PAIR = ("n1", "n3")
QDEVICE = "device {\nmodel: net\nvotes: 1\n}"
HISTORY_QUERY = "stonith_admin --history=* --verbose --output-as=xml"
NOON_S = 1_700_000_000


def pairs(tag: str, owner: str, text: str) -> str:
    """Return a set with the `NAME=VALUE` words in *text*."""
    items = (word.split("=", 1) for word in text.split())
    inner = "".join(f'<nvpair id="{owner}-{n}" name="{n}" value="{v}"/>' for n, v in items)
    return f'<{tag} id="{owner}-{tag}">{inner}</{tag}>' if inner else ""


def service(id: str, meta: str = "", inner: str = "", agent: str = "Dummy") -> str:
    inner += pairs("meta_attributes", id, meta)
    return (
        f'<primitive id="{id}" class="ocf" provider="pacemaker" type="{agent}">{inner}</primitive>'
    )


def device(params="pcmk_host_list=n1,n2,n3", id="power", agent="fence_test", meta="") -> str:
    inner = pairs("instance_attributes", id, params) + pairs("meta_attributes", id, meta)
    return f'<primitive id="{id}" class="stonith" type="{agent}">{inner}</primitive>'


def location(id: str, score: object, *nodes: str, role: str = "") -> str:
    prefix = "cli-ban" if score == "-INFINITY" else "place"
    role = role and f' role="{role}"'
    return "".join(
        f'<rsc_location id="{prefix}-{id}-on-{n}" rsc="{id}" node="{n}" score="{score}"{role}/>'
        for n in nodes
    )


DATABASE = (
    f'<clone id="db-clone">{pairs("meta_attributes", "db-clone", "promotable=true")}'
    f"{service('db', agent='Stateful')}</clone>"
)
WEB = service("web")
HOME = location("web", 100, "n3")
FENCED_WEB = device() + WEB


def configuration(resources=FENCED_WEB, constraints=HOME, options="", nodes=NODES, more="") -> str:
    members = "".join(f'<node id="{name[1:]}" uname="{name}"/>' for name in nodes)
    properties = pairs("cluster_property_set", "option", options).replace(
        "option-cluster_property_set", "cib-bootstrap-options"
    )
    return (
        f"<configuration><crm_config>{properties}</crm_config><nodes>{members}</nodes>"
        f"<resources>{resources}</resources><constraints>{constraints}</constraints>{more}"
        "</configuration>"
    )


def corosync_conf(quorum="", nodes=NODES, votes="111") -> str:
    entries = "".join(
        f"node {{\nname: {name}\nnodeid: {name[1:]}\nring0_addr: 10.77.0.{name[1:]}\n"
        f"quorum_votes: {count}\n}}\n"
        for name, count in zip(nodes, votes, strict=False)
    )
    return (
        f"totem {{\nversion: 2\ncluster_name: prod\n}}\nnodelist {{\n{entries}}}\n"
        f"quorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\n"
    )


def stored(options="", **parts) -> Cib:
    """Return a CIB without a status."""
    text = configuration(options=f"dc-version=2.1.5-a3f44794f94 {options}", **parts)
    root = 'validate-with="pacemaker-3.7" epoch="1" num_updates="0" have-quorum="1" dc-uuid="1"'
    return Cib.from_bytes(f'<cib admin_epoch="0" {root}>{text}<status/></cib>'.encode())


def replay(cib: Cib, time_s: int = NOON_S, **events) -> tuple[Cib, Cib]:
    """Return *cib* after *events*, and after the transition that follows them."""
    wall = datetime.fromtimestamp(time_s, UTC)
    plan = ReplayPlan(
        wall=wall, real=wall, events=InjectedEvents(**events), schedule=True, carry_out=True
    )
    result = play(cib, plan)
    return result.modified, result.after


def running(nodes=NODES, **parts) -> Cib:
    return replay(stored(nodes=nodes, **parts), nodes_up=nodes)[1]


class Recorder:
    """Stores a scheduler input in *directory* for each event, an hour apart, as a DC would."""

    def __init__(self, directory: Path, cib: Cib, first: int = 0) -> None:
        self.directory = directory
        self.cib = cib
        self.number = first
        self.time_s = NOON_S
        directory.mkdir(parents=True)

    def happen(self, *, is_stored: bool = True, **events) -> Path:
        self.time_s += 3600
        before, self.cib = replay(self.cib, self.time_s, **events)
        before = before.edited(lambda root: root.set("execution-date", str(self.time_s)))
        series = "warn" if "nodes_failed" in events else "input"
        path = self.directory / f"pe-{series}-{self.number % 4000}.bz2"
        if is_stored:
            path.write_bytes(bz2.compress(before.to_bytes()))
        self.number += 1
        return path

    def add_constraint(self, xml: str) -> Path:
        text = self.cib.to_bytes().decode().replace("</constraints>", f"{xml}</constraints>")
        author = {"epoch": str(self.number + 2), "update-user": "root", "update-origin": "n2"}
        self.cib = Cib.from_bytes(text.encode()).edited(lambda root: root.attrib.update(author))
        return self.happen()
