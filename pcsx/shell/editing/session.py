"""An editing session: a working copy of the configuration that crm lines change, and its commit.

A line is a definition or a command of the `configure` level. A refused line changes nothing, and
its errors are kept. If any line of a batch was refused, nothing is committed.

A `Finding` is an error or a warning. `unseal` converts the immutable `Cib` to an editable element
tree, and `seal` converts it back.
"""

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from copy import copy
from typing import Final
lazy import difflib
lazy import subprocess

from pcsx.change.facts import PendingChange
from pcsx.change.intent import Intent, Origin
from pcsx.cib.changes import patch
from pcsx.cib.document import MAX_BYTES, Cib
from pcsx.cib.edit.resources import set_meta, update
from pcsx.cib.editable import Element, seal, unseal
from pcsx.cib.elements import RESOURCES
from pcsx.cib.ids import IdGenerator, ids_in
from pcsx.cib.pacemaker.upgrade import read_document
from pcsx.cib.properties.options import META
from pcsx.cib.resources.health_checks import CHECKER, CHECKER_CLONE
from pcsx.cib.state.status import bare
from pcsx.errors import Different, Failed, Finding, Refused
from pcsx.shell.agents.secrets import private_names
from pcsx.shell.base.called import is_called
from pcsx.shell.base.files import read_text
from pcsx.shell.core.review_facts import pending_change
from pcsx.shell.crm.definition import Definition
from pcsx.shell.crm.lexer import LineFinding, LogicalLine, at_line
from pcsx.shell.crm.merging import merged
from pcsx.shell.crm.printing import show
from pcsx.shell.crm.reading import plain_agent, read, read_definition
from pcsx.shell.crm.workspace import Workspace, name_of
from pcsx.values import parse_bool, parse_role
lazy from pcsx.agents.metadata import AgentDescription
lazy from pcsx.agents.names import AgentName, parse_agent
lazy from pcsx.change.preserve import keep_running_state
lazy from pcsx.cib.changes.equivalence import is_like
lazy from pcsx.cib.edit.checks import helper_ids
lazy from pcsx.review import Review, review_change
lazy from pcsx.shell.agents.lookup import Agents
lazy from pcsx.shell.change.waiting import wait_for_wanted
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.history.lasting import without_temporary_changes
lazy from pcsx.shell.preview import change

_PREFERRED_PROVIDERS: Final = ("heartbeat", "pacemaker")
_FILTER_TIMEOUT_S: Final = 60.0
_DECLARATION: Final = re.compile(r"^\s*<\?xml[^>]*\?>")
"""The XML declaration. Its encoding no longer applies once the text is decoded."""


def refuse_to_empty(run: Run) -> None:
    """Refuse a text without definitions, which usually comes from a failed export or template."""
    run.judge(
        [
            Finding.error(
                "empty-text",
                "configuration",
                "the input does not define anything, so everything would be deleted",
                hint="To delete everything: pcsx configure erase",
                force="empty-text",
            )
        ]
    )


class Session:
    """The working copy (`workspace`), and the configuration that it is based on (`base`)."""

    def __init__(self, run: Run) -> None:
        """Start with the configuration of *run*, the current command invocation."""
        self.run = run

        self.waived: set[Finding] = set()
        """Errors that the next commit accepts with a warning, without `--force`."""
        self.tolerated_codes: tuple[str, ...] = ()
        """Codes of errors that are only warnings, because the caller has a better check."""
        self.is_like_crmsh = False
        """Whether errors that crmsh accepts are only warnings."""
        self.is_piped = False
        """Whether the lines come from a script or a file, which may be a saved configuration."""
        self.intent = Intent.NONE
        """What the uncommitted lines add to the intent of the command."""

        self._last_review: Review | None = None
        self._has_saved_text = False
        self.base: Cib = run.cib()
        self.workspace = Workspace(unseal(self.base))
        self.findings: list[Finding] = []
        self.agreement: object = None
        """The changes and the plan that the user has confirmed for the current commit."""
        self._undo_stack: list[tuple[str, Cib, Element]] = []
        """The undo stack: each line that changed the copy, with the base and the copy before it."""
        self._agents: Agents | None = None
        self._agent_index: dict[str, list[AgentName]] | None = None

    # --- the working copy

    @property
    def changed(self) -> bool:
        """Return whether there is anything to commit."""
        return self.document() != self.base

    def document(self) -> Cib:
        """Return the configuration as it would be committed."""
        return seal(self.base, self.workspace.root.copy())

    def text(
        self,
        wanted: Callable[[Element], bool] | None = None,
        *,
        masked: bool = False,
        brief: bool = False,
    ) -> str:
        """Return the working copy in crm syntax."""
        private = private_names(self.run, self.base, self.document()) if masked else ()
        return show(self.workspace.root, wanted, masked=masked, private=private, brief=brief)

    def difference(self) -> str:
        """Return the changes since the last commit, as lines with - and +."""
        private = private_names(self.run, self.base, self.document())
        before = show(unseal(self.base), masked=True, private=private, brief=True).splitlines()
        after = self.text(masked=True, brief=True).splitlines()

        lines = difflib.unified_diff(before, after, "committed", "changed", lineterm="")
        text = "\n".join(lines)
        return text or ("# a hidden value differs" if self.changed else "")

    def pending(self, base: Cib | None = None, new: Cib | None = None) -> PendingChange:
        """Return the change from *base* to *new*; by default, the one that a commit would make."""
        if new is None and self._has_saved_text:
            self._put_state_back(self.base)
        change = pending_change(self.run, base or self.base, new or self.document(), Origin.TEXT)
        return change._replace(
            intent=change.intent | self.intent,
            is_like_crmsh=self.is_like_crmsh,
            tolerated_codes=frozenset(self.tolerated_codes),
            waived=self.waived,
        )

    def review(self, base: Cib | None = None, new: Cib | None = None) -> Review:
        """Return the verdict on the `pending` change."""
        self._last_review = review_change(self.pending(base, new))
        return self._last_review

    def commit(
        self, *, agreed: bool = False, shown: Collection[Finding] = (), waits: bool = True
    ) -> bool:
        """Commit the working copy; raises `Refused` with all errors.

        *agreed* means that the user has just confirmed the last `review` and the plan, so that any
        newer change is a `Conflict`. Its findings, and those that are *shown*, are not repeated. If
        *waits* is false, `--wait` is deferred to the next commit.
        """
        if self.findings:
            findings = self.findings
            self.findings = []
            raise Refused(findings)

        base = self.base
        new = self.pending().new
        if new == base:
            if self.run.flag("dry-run"):
                self.run.change(lambda cib: cib)  # the run reports that nothing would change
            self.begin_with(base)
            if waits:
                self._wait()
            return False

        def reviewer(present: Cib, merged: Cib) -> Review:
            review = self._last_review
            if agreed and review and review.change.base == present and not review.is_refused:
                review.findings = []
            else:
                review = self.review(present, merged)
                review.findings = [finding for finding in review.findings if finding not in shown]
            return review

        self.run.source.begin_command()
        has_changed = self.run.change(
            lambda present: new if present is base else patch.merge(base, new, present),
            reviewer=reviewer,
            exact=agreed,
        )
        self.begin_with(self.run.cib())
        if waits:
            self._wait()
        return has_changed

    def _wait(self) -> None:
        """With `--wait`, wait for the committed state; raise if the cluster does not reach it."""
        if self.run.wait_s is not None or self.run.verification:
            self.run.mark_no_change()
            wait_for_wanted(self.run)

    def begin_with(self, base: Cib, new: Cib | None = None) -> None:
        """Start again from *base*, with the uncommitted changes that lead to *new*."""
        self.workspace = Workspace(unseal(base if new is None else new))
        self.base = base
        self._undo_stack.clear()
        self.waived = set()
        self.intent = Intent.NONE
        self._has_saved_text = False

    def refresh(self) -> None:
        """Discard all changes since the last commit, and read the configuration again."""
        self.base = self.read_again(newest=False)
        self.workspace = Workspace(unseal(self.base))
        self.findings.clear()
        self.waived = set()
        self.intent = Intent.NONE

    # --- concurrent changes

    def read_again(self, *, newest: bool) -> Cib:
        """Read the current CIB. With *newest*, raise `NoQuorum` if it may be stale."""
        if self.run.flag("dry-run"):  # a dry run's commits exist only in this process
            return self.base
        self.run.reread()
        self.run.cib()
        if newest and self.run.source.doubt:
            self.run.source.newest()  # waits for the end of an election
            self.run.reread()
        if newest:
            self._agents = self._agent_index = None  # agents may have been installed
        return self.run.cib()

    def merged_with(self, present: Cib, *, mine_wins: bool) -> Cib:
        """Return *present* plus the uncommitted changes; *mine_wins* decides all conflicts."""
        sides = unseal(self.base), self.workspace.root, unseal(present)
        return seal(present, merged(*sides, mine_wins=mine_wins).root)

    def merge(self, present: Cib, *, mine_wins: bool | None = None) -> tuple[str, ...]:
        """Rebase the uncommitted changes onto *present*; return the definitions in conflict.

        If there are conflicts and *mine_wins* is None, nothing changes.
        """
        before = unseal(self.base)
        theirs = unseal(present)
        if before.same(theirs):
            self.base = present
            return ()

        result = merged(before, self.workspace.root, theirs, mine_wins=mine_wins is not False)
        if result.conflicts and mine_wins is None:
            return result.conflicts

        was_changed = self.changed
        self.workspace = Workspace(result.root)
        self.base = present
        # Our own commit succeeded but its reply was lost, so there is nothing left to undo.
        if was_changed and not (self.changed or result.conflicts):
            self._undo_stack.clear()
        return result.conflicts

    # --- lines

    def take(self, line: LogicalLine, command: Callable[[str, Sequence[str]], bool]) -> None:
        """Run the command or apply the definition in *line*.

        *command* runs the line and returns True if it knows the first word. Errors are kept for the
        commit, so that all lines of a batch are checked.
        """
        try:
            if not command(line.words[0], line.words[1:]):
                definition = read_definition(line, self.find_agent)
                self.run.mark_no_change()
                # A script that only changes a record by name defines no resources.
                self._has_saved_text |= self.is_piped and definition.element.tag in RESOURCES
                if self.run.flag("idempotent") and self._is_already_defined(definition):
                    return
                self.add([definition])
        except Refused as error:
            is_about_line = line.words[0] not in ("verify", "validate-all")
            self.findings += [
                _with_line_number(finding, line.number)
                if is_about_line and finding.code != "edit-kept"
                else finding
                for finding in error.findings
            ]

    def _is_already_defined(self, definition: Definition) -> bool:
        """For `--idempotent`: return whether the object of *definition* exists already.

        If it differs, `--update` updates it; without that option, `Different` is raised.
        """
        if not self.workspace.has(definition):
            return False

        self.run.wanted.names.add(definition.name)
        trial = Workspace(self.workspace.root.copy())
        trial.define([definition], replace=True)
        present = self.document()
        desired = seal(self.base, trial.root.copy())

        name = definition.name
        if name and is_like(present, desired, name):
            self.run.note(f"Nothing to do: {name} already exists", code="id-exists", subject=name)
            return True

        private = private_names(self.run, present, desired)
        if lines := change.difference(present, desired, private).lines:
            if not self.run.flag("update"):
                raise Different(name, "\n".join(f"  {line}" for line in lines))
            self.workspace = trial
        return True

    def define(
        self, definitions: Sequence[Definition], *, replace: bool, merge_nodes: bool = True
    ) -> None:
        """Add *definitions* to the working copy."""
        self.run.wanted.names.update(definition.name for definition in definitions)
        self.workspace.define(definitions, replace=replace, merge_nodes=merge_nodes)

    def add(self, definitions: Sequence[Definition]) -> None:
        """Add new elements. A group or clone takes over the earlier constraints of its members."""
        self.define(definitions, replace=False)
        for position, definition in enumerate(definitions):
            if definition.members:
                self._move_constraints(definition, kept=definitions[position + 1 :])

    def _redefine(self, definitions: Sequence[Definition], *, merge_nodes: bool) -> None:
        """Add or replace elements. When run as `crm`, a new container takes over constraints."""
        containers = [d for d in definitions if d.members and not self.workspace.has(d)]
        self.define(definitions, replace=True, merge_nodes=merge_nodes)
        if is_called("crm"):
            for container in sorted(containers, key=lambda d: d.element.tag != "group"):
                self._move_constraints(container, kept=definitions)

    def _move_constraints(self, container: Definition, *, kept: Sequence[Definition]) -> None:
        names = [definition.name for definition in kept]
        for text in self.workspace.move_member_constraints(container, names):
            self.run.note(text, code="also-changed")

    def load(self, way: str, text: str, *, xml: bool = False) -> None:
        """Load a text. *way* `update` keeps elements that it lacks; `replace` and `push` delete
        them.
        """
        if xml:
            self.load_xml(way, text)
            return
        definitions = read(text, self.find_agent)
        with self.keeping_state():
            if way != "update":
                self.workspace.erase()
                if not definitions and self.changed:
                    refuse_to_empty(self.run)
            self._redefine(definitions, merge_nodes=way == "update")

    def load_xml(self, way: str, text: str) -> None:
        """Load a configuration written as XML; *way* is as for `load`."""
        new = unseal(read_document(text.encode()))
        with self.keeping_state():
            if way == "update":
                self.define(read(show(new), self.find_agent), replace=True)
            else:
                self.workspace.root = new

    @contextmanager
    def keeping_state(self, intent: Intent = Intent.REPLACES) -> Iterator[None]:
        """Let the block replace definitions wholesale, and put the running state back after it."""
        before = self.document()
        yield
        self._put_state_back(before)
        self.intent |= intent

    def _put_state_back(self, before: Cib) -> None:
        if not self.run.source.live or (document := self.document()) == before:
            return
        notes: list[Finding] = []
        kept = keep_running_state(pending_change(self.run, before, document), notes)
        self.run.judge(note for note in notes if note not in self.run.findings)
        if kept != document:
            self.workspace.root = unseal(kept)

    def set_value(self, path: str, value: str) -> None:
        """Set ID.NAME, which must be set already, or be a known parameter or meta attribute."""
        try:
            self.workspace.set_value(path, value)
        except Refused:
            id, _, name = path.rpartition(".")
            element = self.workspace.find(id)
            if element is None or element.tag not in RESOURCES:
                raise

            agent = _agent_of(element)
            metadata = self.agents().metadata(agent) if agent else None
            if metadata and any(parameter.name == name for parameter in metadata.parameters):
                new = update(self.document(), id, instance={name: value}, meta={})
                self.workspace = Workspace(unseal(new))
            elif name in META:
                self.set_meta(id, name, value)
            else:
                raise

    def set_meta(self, name: str, option: str, value: str) -> None:
        """Add or change a meta attribute of the resource *name*."""
        new = set_meta(self.document(), name, {option: value})
        self.workspace = Workspace(unseal(new))

    @contextmanager
    def one_line(self, line: str) -> Iterator[None]:
        """Run *line* as one step for `undo_line`, and roll it back if it fails."""
        base = self.base
        before = self.workspace.root.copy()
        try:
            yield
            self.document()  # raises for values that XML cannot hold
        except BaseException:
            self.workspace = Workspace(before)
            self.base = base
            raise
        if not before.same(self.workspace.root):
            self._undo_stack.append((line, base, before))

    @property
    def can_undo(self) -> bool:
        """Return whether a line has changed the working copy since the last commit."""
        return bool(self._undo_stack)

    def undo_line(self) -> str:
        """Undo the last line that changed the working copy; return it, or an empty string."""
        if not self._undo_stack:
            return ""
        line, self.base, before = self._undo_stack.pop()
        self.workspace = Workspace(before)
        return line

    def replace_text(self, names: Sequence[str], text: str) -> None:
        """Replace the elements *names* by the definitions in *text*; delete those that it lacks."""
        definitions = read(text, self.find_agent)
        covers_everything = {*names} >= {*self.workspace.names()}
        if names and covers_everything and not definitions:
            refuse_to_empty(self.run)
        defined = {definition.name for definition in definitions}
        removed = [name for name in names if name not in defined and self.workspace.find(name)]
        # Whoever edits just the set or the node that holds a record means to change that record.
        # Likewise, whoever deletes the line of a maintenance in an editor means to end it.
        with self.keeping_state(Intent.NONE) if len(names) > 1 else nullcontext():
            if removed:
                self.workspace.delete(removed)
            self.workspace.drop_missing_options(definitions, names)
            self._redefine(definitions, merge_nodes=False)

    # --- agents

    def agents(self) -> Agents:
        """Return the catalog of installed agents, which is created on first use."""
        if self._agents is None:
            self._agents = Agents(self.run)
        return self._agents

    def _agents_by_type(self) -> dict[str, list[AgentName]]:
        """Return the agents by type, without provider."""
        if self._agent_index is None:
            self._agent_index = {}
            for name in self.agents().names():
                self._agent_index.setdefault(name.type, []).append(name)
        return self._agent_index

    def find_agent(self, text: str) -> tuple[str, str, str]:
        """Return class, provider and type of the agent *text*; `ocf:heartbeat` is preferred."""
        if ":" in text:
            return plain_agent(text)
        candidates = self._agents_by_type().get(text, [])
        ocf = [name for name in candidates if name.standard == "ocf"]
        for provider in _PREFERRED_PROVIDERS:
            if any(name.provider == provider for name in ocf):
                return "ocf", provider, text
        for name in [*ocf, *(name for name in candidates if name.standard == "stonith")]:
            return name.standard, name.provider, name.type
        return plain_agent(text)

    def set_default_timeouts(self, names: Iterable[str]) -> None:
        """Set the timeouts of the operations of *names* to what their agents recommend."""
        agents = self.agents()
        for name in names:
            element = self.workspace.find(name)
            if element is None or element.tag not in ("primitive", "template"):
                raise Refused([self.workspace.unknown(name)])
            agent = _agent_of(element)
            metadata = agents.metadata(agent) if agent is not None else None
            if metadata is None:
                raise Failed(f"Cannot read the agent metadata for {name}")

            needed = ["start", "stop", *self._extra_operations(element)]
            self._add_missing_operations(
                element, [a.name for a in metadata.actions if a.timeout], needed
            )
            for op in (e for e in element.walk() if e.tag == "op"):
                if op.get("name") in (*needed, "monitor") and (
                    timeout := _recommended_timeout(op, metadata)
                ):
                    op.attributes["timeout"] = timeout

    def _extra_operations(self, element: Element) -> list[str]:
        """Return the operations that the cluster needs for *element*, besides start and stop."""
        names = []
        allows_migration = any(
            e.get("name") == "allow-migrate" and e.get("value") == "true"
            for e in element.walk()
            if e.tag == "nvpair"
        )
        if allows_migration:
            names += ["migrate_to", "migrate_from"]
        parent = self.workspace.root.parent_of(element)
        is_promotable = parent.tag == "master" or any(
            e.get("name") == "promotable" and parse_bool(e.get("value"))
            for block in parent.all("meta_attributes")
            for e in block.children
        )
        if is_promotable:
            names += ["promote", "demote"]
        return names

    def _add_missing_operations(
        self, element: Element, recommended: Sequence[str], needed: Sequence[str]
    ) -> None:
        """Add those of the *needed* operations that the agent recommends and *element* lacks."""
        operations = element.find("operations") or element.add("operations")
        if "id-ref" in operations.attributes:
            return
        existing = {op.get("name") for op in operations.children}
        for name in needed:
            if name in recommended and name not in existing:
                op = operations.add("op", name=name, interval="0")
                IdGenerator(set(ids_in(self.workspace.root))).fill(op, operations.id or element.id)

    # --- files and programs

    def save(self, path: str, *, xml: bool, names: Sequence[str] = ()) -> None:
        """Write the copy, or the elements *names*, to a file, including secrets."""
        saved = copy(self)
        document = self.document()
        if (lasting := without_temporary_changes(self.run, document)) is not document:
            saved.workspace = Workspace(unseal(lasting))
        text = saved.xml() if xml else saved.text(self.wanted(names) if names else None)
        self.run.write_file(path, text)

    def xml(self, wanted: Callable[[Element], bool] | None = None, *, status: bool = True) -> str:
        """Return the copy as XML, or only the *wanted* definitions in their sections."""
        document = self.document()
        if wanted is not None:
            root = self.workspace.root.copy()
            for section in root.children:
                section.children = [
                    child
                    for child in section.children
                    if any(wanted(e) for e in child.walk() if e is child or e.tag in RESOURCES)
                ]
            root.children = [
                part for part in root.children if part.children or part.tag in _MANDATORY_SECTIONS
            ]
            document = seal(self.base, root)
        return (document if status else bare(document)).to_bytes().decode()

    def filter(self, program: str, names: Sequence[str]) -> None:
        """Pipe the text of *names*, or of everything, through the shell command *program*."""
        names = list(names) or self.workspace.names()
        text = self.text(self.wanted(names))
        try:
            result = subprocess.run(
                program,
                shell=True,
                input=text,
                capture_output=True,
                text=True,
                timeout=_FILTER_TIMEOUT_S,
                check=False,
            )
        except (OSError, subprocess.TimeoutExpired, UnicodeDecodeError) as error:
            raise Failed(f"the filter failed: {error}") from error
        if result.returncode:
            cause = result.stderr.strip() or f"exit status {result.returncode}"
            raise Failed(f"the filter failed: {cause}")
        self.replace_text(names, result.stdout)

    # --- selection

    def wanted(self, words: Sequence[str]) -> Callable[[Element], bool]:
        """Return a filter for the elements in *words*; raises `Refused` if one is unknown.

        A word is an id, `changed`, `type:KIND`, `tag:ID` or `related:ID`.
        """
        accepted: set[str] = set()
        kinds: set[str] = set()
        findings = []
        for word in words:
            prefix, _, value = word.partition(":")
            match prefix:
                case "type" if value:
                    kinds.add(_TAG_BY_KEYWORD.get(value, value))
                    if value in ("rsc_defaults", "op_defaults"):
                        section = self.workspace.section(value)
                        accepted |= {name_of(option_set) for option_set in section.children}
                case "tag" if value:
                    tag = self.workspace.find(value)
                    if tag:
                        accepted |= {r.id for r in tag.children}
                case "related" if value:
                    accepted |= self.related(value)
                case "changed" if not value:
                    accepted |= self.changed_names()
                case "obscure":
                    continue
                case _ if word in _SECTION_WORDS:
                    kinds.add(_SECTION_WORDS[word])
                case _ if self.workspace.find(word) is None:
                    findings.append(self.workspace.unknown(word))
                case _:
                    accepted.add(word)

        if findings:
            raise Refused(findings)
        return lambda element: element.tag in kinds or name_of(element) in accepted

    def without_check_helpers(self) -> Callable[[Element], bool] | None:
        """Return a filter that omits what pcsx adds for health checks, and adds again at a load."""

        if self.workspace.find(CHECKER_CLONE) is None:
            return None

        helpers = {CHECKER, *helper_ids(self.document())}
        # An administrator's constraint on them could not be loaded without them.
        is_used_by_others = bool(self.related(CHECKER_CLONE) - helpers)
        if is_used_by_others:
            return None
        return lambda element: element.id not in helpers

    def related(self, name: str) -> set[str]:
        """Return *name* and the names of all elements that refer to it or contain it."""
        names = {name}
        for section in self.workspace.root.children:
            for element in section.children:
                values = {v for e in element.walk() for n, v in e.attributes.items() if n != "id"}
                ids = {
                    e.id for e in element.walk() if e.tag.endswith(("_ref", "primitive", "group"))
                }
                if name in values | ids:
                    names.add(name_of(element))
        return names

    def changed_names(self) -> set[str]:
        """Return the names of the elements that are new or changed since the last commit."""
        names = set(self.workspace.names())
        return {name for name in self._changes(Element.same) if name in names}

    def count_changes(self) -> int:
        """Return how many definitions were added, changed or deleted since the last commit."""
        return len(self._changes(_is_same_definition)) or int(self.changed)

    def _changes(self, is_same: Callable[[Element, Element], bool]) -> set[str]:
        before = _definitions(unseal(self.base))
        after = _definitions(self.workspace.root)
        return {
            name
            for name in {*before, *after}
            if name not in before or name not in after or not is_same(before[name], after[name])
        }


_TAG_BY_KEYWORD: Final = {
    "location": "rsc_location",
    "colocation": "rsc_colocation",
    "order": "rsc_order",
    "rsc_template": "template",
    "ms": "master",
    "role": "acl_role",
    "user": "acl_target",
    "property": "cluster_property_set",
    "fencing_topology": "fencing-topology",
}
_MANDATORY_SECTIONS: Final = ("crm_config", "nodes", "resources", "constraints")
"""The sections that every CIB has."""
_SECTION_WORDS: Final = {"fencing_topology": "fencing-topology"}


TEXT_MAX: Final = 4 << 20
"""The size limit for crm text or JSON in bytes: about ten times that of 10,000 resources."""


def read_file(path: str) -> str:
    """Return the text of a file, or of standard input for `-`; raises `Failed`."""
    text = read_text(path, MAX_BYTES + 1)
    limit = MAX_BYTES if text.lstrip()[:1] == "<" else TEXT_MAX
    if len(text) > limit:
        name = "standard input" if path == "-" else path
        raise Failed(f"{name} exceeds the configuration size limit of {limit >> 20} MiB")
    return _DECLARATION.sub("", text)


def _definitions(root: Element) -> dict[str, Element]:
    """Return the elements of *root* by name."""
    return {
        name_of(inner) or inner.tag: inner
        for section in root.children
        for element in section.children
        for inner in (element, *(e for e in element.walk() if e.tag in RESOURCES))
    }


def _is_same_definition(old: Element, new: Element) -> bool:
    """Return whether a definition is unchanged. Its members are definitions of their own."""
    if old.tag != new.tag or old.attributes != new.attributes:
        return False
    if len(old.children) != len(new.children):
        return False
    return all(
        before.id == after.id if before.tag in RESOURCES else before.same(after)
        for before, after in zip(old.children, new.children, strict=True)
    )


def _agent_of(element: Element) -> AgentName | None:
    words = (element.get("class"), element.get("provider"), element.get("type"))
    return parse_agent(":".join(word for word in words if word))


def _with_line_number(finding: Finding, number: int) -> Finding:
    # Line 1 is the default for text that was parsed on its own, such as a command's arguments.
    has_own_line = isinstance(finding, LineFinding) and finding.number != 1
    return finding if has_own_line else at_line(finding, number)


def _recommended_timeout(op: Element, metadata: AgentDescription) -> str:
    """Return the timeout that the agent recommends for *op* in its role, or an empty string."""
    recommended = [a for a in metadata.actions if a.name == op.get("name") and a.timeout]
    if op.get("name") == "monitor" and op.get("role"):
        role = parse_role(op.get("role"))
        recommended = [a for a in recommended if a.role is role]
    return recommended[0].timeout if recommended else ""
