"""A running cluster in memory, and every way in which a change can reach it."""

import io
import sys
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from types import SimpleNamespace

import pytest
from lxml import etree

from pcsx.cib.changes.replica import Change, Replica, propose
from pcsx.cib.document import Cib
from pcsx.cib.edit import read as cib_read
from pcsx.cib.editable import seal, unseal
from pcsx.cib.state.status import bare
from pcsx.cib.validation.leader_checks import CHECKS
from pcsx.errors import Finding, Refused, Severity
from pcsx.pe.digests import digest_of
from pcsx.protocol import GetStatus, RingStatus
from pcsx.shell.core.run import Run
from pcsx.shell.crm.printing import show
from pcsx.shell.crm.reading import read
from pcsx.shell.crm.workspace import Workspace
from pcsx.shell.editing.session import Session
from pcsx.shell.invocation import runner
from pcsx.shell.sources import shadows
from tests.change.support import LiveShell, TwoNodes
from tests.patching import patch_with_importers
from tests.pe import small
from tests.shell.support import EMPTY


@dataclass
class Case:
    """A change that triggers the finding *code*, as a *command* and as crm *text*."""

    code: str
    start: str
    command: str
    text: str = ""
    deleted: str = ""
    running: str = ""
    """Such as `a b@n2 c*`: the default node is n1, and a star means promoted."""
    faults: str = ""
    """The starts that the nodes know to fail, such as `a a@n2`."""
    attributes: str = ""
    status: dict[str, object] = field(default_factory=dict)
    offline: str = ""


def places(text: str) -> list[tuple[str, str]]:
    return [(word.partition("@")[0], word.partition("@")[2] or "n1") for word in text.split()]


def edited(cib: Cib, text: str, deleted: str = "") -> Cib:
    workspace = Workspace(unseal(cib))
    workspace.delete(deleted.split())
    workspace.define(read(text), replace=True)
    return seal(cib, workspace.root)


class RunningCluster:
    """A source with a status section, a history and the real checks of the leader."""

    live = True
    old_schema = ""
    doubt = ""

    def __init__(self, case: Case) -> None:
        self._case = case
        self._tip = bare(Cib.from_bytes(EMPTY))
        self._changes = []
        self.before_commit: Callable[[], object] = lambda: None
        start = edited(self._tip, f"property stonith-enabled=false\n{case.start}")
        self.target = edited(start, case.text, case.deleted)
        self.store(self.target)
        self.store(start)
        histories = {"n1": "", "n2": "", case.offline: ""}
        for word, node in places(case.running):
            id = word.rstrip("*")
            task = "promote" if word.endswith("*") else "start"
            entry = small.operation(
                id, task, 2, op_digest=digest_of(cib_read.parameters(start, id))
            )
            agent = " ".join(cib_read.agent_of(start, id))
            histories[node] += small.history(id, entry, agent=agent)
        nodes = " ".join({"n1": "", "n2": "", case.offline: ""})
        attributes = {"n1": case.attributes, "n2": case.attributes}
        states = small.cluster("", nodes=nodes, histories=histories, attributes=attributes)
        status = etree.tostring(states.tree.find("status")).replace(b' id="n', b' id="')
        self._status = status.replace(b'uname="far"', b'uname="far" remote_node="true"')

    def store(self, new: Cib) -> None:
        """Commit *new* without any check."""
        self._judge(Replica(self._tip, checks=()), self._tip, new)

    def _judge(self, replica: Replica, base: Cib, new: Cib, **options) -> None:
        proposal = propose(
            bare(base),
            bare(new),
            user="root",
            command="pcsx x",
            wall="2026-01-01T00:00:00+00:00",
            client_id=f"c{len(self._changes)}",
            seq=1,
        )
        if isinstance(change := replica.judge(replace(proposal, **options)), Change):
            self._changes.append(change)
        self._tip = replica.tip

    def cib(self) -> Cib:
        root = etree.fromstring(self._tip.to_bytes())
        root.attrib.update({"have-quorum": "1", "dc-uuid": "1"})
        root[1:] = [etree.fromstring(self._status)]
        return Cib.from_bytes(etree.tostring(root))

    newest = cib

    def commit(self, base, new, command, *, force=(), confirm_s=None, exact=False):
        self.before_commit()
        self._judge(Replica(self._tip, checks=CHECKS), base, new, force=force, exact=exact)
        return self._tip.version

    def changes(self) -> list[Change]:
        return self._changes

    def begin_command(self) -> None:
        pass

    def call(self, request, timeout_s=None):
        if isinstance(request, RingStatus):
            return {"feature": {"level": 7, "held_back": []}}
        answer = TwoNodes().call(request)
        if isinstance(request, GetStatus):
            answer["cluster"] = self._case.status
            answer["nodes"][1]["online"] = self._case.offline != "n2"
        return answer


class Trial:
    """One attempt to make the change of a *case*."""

    def __init__(self, live: LiveShell, patch: pytest.MonkeyPatch, case: Case) -> None:
        self.live = live
        self.case = case
        self._patch = patch
        self.cluster = live.cluster = RunningCluster(case)
        self.target = self.cluster.target.with_version(self.cluster.cib().version)
        self.findings: list[Finding] = []
        faults = dict.fromkeys(places(case.faults), "it is broken")
        self.precheck = SimpleNamespace(
            faults=faults, fatal=(), unanswered={}, warnings=[], unchecked=frozenset(), late=set()
        )
        finish = runner.finish

        def record(run: Run, error) -> int:
            self.findings += [*run.findings, *(error.findings if type(error) is Refused else ())]
            return finish(run, error)

        patch.setattr(runner, "finish", record)
        patch_with_importers(
            patch, "pcsx.shell.agents.precheck.check_starts", lambda *_: self.precheck
        )

    def verdict(self, way: str) -> str:
        """Return R (refused), W (warning), a dot (silent) or E (another error); - if impossible."""
        line = WAYS[way](self)
        if not line or ("{}" in line and not self.case.command):
            return "-"
        self.ran = self.live(line.replace("{}", self.case.command))
        severities = {f.severity for f in self.findings if self.case.code in ("", f.code)}
        if self.ran.status:
            return "R" if Severity.ERROR in severities or not self.case.code else "E"
        return "W" if Severity.WARNING in severities else "."

    def called(self, name: str, line: str) -> str:
        self._patch.setattr(sys, "argv", [name])
        return line

    def xml(self, cib: Cib) -> str:
        return self.live.file(cib.to_bytes().decode())

    def crm(self) -> str:
        return self.live.file(show(unseal(self.target)))

    def script(self, last: str = "") -> str:
        lines = [f"delete {id}" for id in self.case.deleted.split()]
        lines += [f"load update {self.live.file(self.case.text)}"] if self.case.text else []
        text = "\n".join([*lines, last])
        self._patch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
        return "configure"

    def verify(self) -> str:
        # Discard the changes before the script's commit, but keep the errors of `verify`.
        self._patch.setattr(Session, "refresh", lambda session: session.begin_with(session.base))
        return self.script("verify\nrefresh")

    def shadow(self) -> str:
        shadows.write("plan", bare(self.cluster.cib()), self.target)
        return "cib commit plan"

    def backup(self) -> str:
        archive = self.live.path.with_name("saved.tar.bz2")
        self.live.must(f"-f {self.xml(self.target)} --force config backup {archive}")
        return f"config restore {archive}"


WAYS: dict[str, Callable[[Trial], str]] = {
    "command": lambda _: "{}",
    "dry-run": lambda _: "--dry-run {}",
    "force": lambda _: "--force {}",
    "pcs": lambda t: t.called("pcs", "{}"),
    "file": lambda t: f"-f {t.xml(t.cluster.cib())} {{}}",
    "commit": lambda t: t.script(),
    "verify": Trial.verify,
    "preview": lambda t: f"--dry-run {t.script()}",
    "crm": lambda t: t.called("crm", t.script()),
    "apply": lambda t: "" if t.case.deleted else f"--idempotent apply {t.live.file(t.case.text)}",
    "load": lambda t: f"config load --replace {t.crm()}",
    "push": lambda t: f"cluster cib-push {t.xml(t.target)}",
    "pcs-push": lambda t: t.called("pcs", f"cluster cib-push {t.xml(t.target)}"),
    "shadow": Trial.shadow,
    "restore": Trial.backup,
    "checkpoint": lambda t: f"config checkpoint restore {t.cluster.changes()[0].version.epoch}",
    "undo": lambda _: "undo",
}
