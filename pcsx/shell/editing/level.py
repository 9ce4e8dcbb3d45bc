"""The commands of the level `configure`, such as `show`, `edit` and `commit`."""

import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from pcsx.cib.editable import Element, to_xml
from pcsx.cib.properties.options import CLUSTER
from pcsx.cib.security.secrets import xml_with_stars
from pcsx.errors import Conflict, Finding, NotSupported, PcsxError, Refused, did_you_mean
from pcsx.shell.agents.secrets import private_in
from pcsx.shell.base.called import is_called
from pcsx.shell.core.words import split
from pcsx.shell.crm.lexer import LogicalLine, lines
from pcsx.shell.crm.reading import READERS, keyword_of
from pcsx.shell.editing.session import Session, read_file
lazy from pcsx.change.rules.advice import REFUSED_IN_CHANGES
lazy from pcsx.cib.properties.attributes import property_of
lazy from pcsx.review import verify_configuration
lazy from pcsx.shell.base import editor
lazy from pcsx.shell.change.idempotence import require_update
lazy from pcsx.shell.context import Given
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.editing.formats import draw
lazy from pcsx.shell.editing.other_authors import catch_up, follow
lazy from pcsx.shell.foreign.crm_words import translate_crm_command

_TRIES_MAX: Final = 20
"""Maximum attempts of a commit that conflicts with concurrent changes."""


class ConfigureLevel:
    """Implements the subcommands of `pcsx configure` on one editing `Session`.

    The docstrings of the methods in `SUBCOMMANDS` are their help texts.
    """

    def __init__(self, run: Run, confirm: Callable[[Session], bool] | None = None) -> None:
        """Open a session for *run*; at a prompt, *confirm* asks the user before a commit."""
        self.run = run
        self.confirm = confirm
        self.session = Session(run)
        self.session.is_like_crmsh = confirm is None and (is_called("crm") or not run.is_live)
        self.commits_edit = False
        """Whether `edit` commits its result itself, so that a refused commit keeps the text."""
        self.ended = False
        self.in_batch = False

    # --- input

    def do_words(self, words: Sequence[str]) -> None:
        """Run one line and commit its changes."""
        # A single argument with white space is a whole line that was quoted for the shell.
        text = words[0] if len(words) == 1 else ""
        line = next(iter(lines(text)), None) if " " in text or "\n" in text else None
        if line is None:
            split = _as_tokens(words)
            line = LogicalLine(split, 1, " ".join(split))
        self.commits_edit = True
        self.session.take(line, self.do_command)
        self.session.commit()

    def do_input(self) -> None:
        """Run the lines on standard input, then commit their changes."""
        self.in_batch = self.session.is_piped = True
        for line in lines(read_file("-")):
            if self.ended:
                break
            self.session.take(line, self.do_command)
        self.session.commit()

    # --- commands

    def do_command(self, word: str, words: Sequence[str]) -> bool:
        """Run the command *word*. Return False if it is not a command."""
        name = normalize(word.lower())
        handler = _COMMANDS.get(name)
        if handler is None:
            if keyword_of(word) not in READERS and not self.in_batch:
                raise Refused([self.unknown(word)])
            return False
        if name not in _READ_ONLY_COMMANDS:
            self.run.mark_no_change()
        handler(self, list(words))
        return True

    def unknown(self, word: str) -> Finding:
        """Return the finding for a word that is neither a definition nor a command."""
        hint = did_you_mean([word], [*READERS, *_COMMANDS])
        hint = hint or "To list all commands, run: pcsx configure --help"
        if (other := translate_crm_command(["configure", word])) is not None:
            hint = f"Use this command instead: pcsx {' '.join(other)}"
        return Finding.error("syntax", word, f"unknown command or definition {word!r}", hint=hint)

    def show(self, words: list[str]) -> None:
        """Show the configuration, or parts of it: ID, type:KIND, tag:ID, related:ID, changed.

        Passwords are masked, unless you add --show-secrets.
        """
        masked = "--show-secrets" not in words
        words = [word for word in words if word != "--show-secrets"]

        is_xml = bool(words) and words[0] == "xml"
        names = words[1:] if is_xml else words
        wanted = self.session.wanted(names) if names else None
        if is_xml:
            for xml in self._xml_texts(wanted):
                self.run.print(self._without_secrets(xml) if masked else xml)
            return

        wanted = wanted or self.session.without_check_helpers()
        brief = is_called("crm") or sys.stdout.isatty()  # like crm, hide generated ids
        text = self.session.text(wanted, masked=masked, brief=brief).rstrip("\n")
        if text:
            self.run.print(text)

    def _xml_texts(self, wanted: Callable[[Element], bool] | None) -> list[str]:
        if is_called("crm"):  # like crm, print a CIB with only these elements and no status
            return [self.session.xml(wanted, status=False).rstrip("\n")]
        if wanted is None:
            return [self.session.xml().rstrip("\n")]
        elements = map(self.session.workspace.find, self.session.workspace.names())
        return [to_xml(element) for element in elements if element is not None and wanted(element)]

    def _without_secrets(self, xml: str) -> str:
        return xml_with_stars(xml, private_in(self.run, self.session.document()))

    def schema(self, words: list[str]) -> None:
        """Print the schema that the configuration is checked against."""
        if words:
            raise NotSupported(
                "pcsx can read the schemas of Pacemaker versions 1 to 3, but cannot switch "
                "between them",
                "To upgrade to the latest schema, run: pcsx cluster cib-upgrade",
            )
        self.run.print(self.session.document().tree.get("validate-with", ""))

    def load(self, words: list[str]) -> None:
        """Load a file (- for stdin). `replace` and `push` discard the existing configuration."""
        is_xml = bool(words) and words[0] == "xml"
        rest = words[1:] if is_xml else words
        if len(rest) == 1:
            rest = ["update", *rest]
        if len(rest) != 2 or rest[0] not in ("update", "replace", "push"):
            raise _usage("load")
        text = read_file(rest[1])
        if rest[0] == "update" and not text.strip():
            self.run.warn(f"{'standard input' if rest[1] == '-' else rest[1]} is empty")
        is_xml = is_xml or text.lstrip().startswith("<")
        self.session.load(rest[0], text, xml=is_xml)

    def save(self, words: list[str]) -> None:
        """Write the configuration, or the named elements, to a file."""
        is_xml = bool(words) and words[0] == "xml"
        rest = words[1:] if is_xml else words
        if not rest:
            raise _usage("save")
        self.session.save(rest[0], xml=is_xml, names=rest[1:])

    def edit(self, words: list[str]) -> None:
        """Edit the configuration, or the named elements, in a text editor."""

        session = self.session
        names = words or session.workspace.names()
        text = session.text(session.wanted(names) if words else None)

        def apply_file(path: str) -> None:
            with session.one_line("edit"):
                session.replace_text(names, read_file(path))
                if self.commits_edit:
                    catch_up(session)
                    # a resource that fails to start is not an error in the text
                    session.commit(waits=False)

        editor.edit(text.encode(), ".crm", apply_file, load="pcsx configure load update {}")

    def filter(self, words: list[str]) -> None:
        """Pipe the configuration text through a program, and load its output."""
        if not words:
            raise _usage("filter")
        self.session.filter(words[0], words[1:])

    def set_value(self, words: list[str]) -> None:
        """Change a single setting of a resource, a node or an operation."""
        if len(words) == 1 and "=" in words[0]:
            words = list(words[0].split("=", 1))
        if len(words) != 2 or "." not in words[0]:
            raise _usage("set")
        self.session.set_value(words[0], words[1])

    def delete(self, words: list[str]) -> None:
        """Delete elements, along with the constraints and references that depend on them."""
        names = [word for word in words if word not in ("--force", "-f")]
        if not names:
            raise _usage("delete")

        if self.run.flag("idempotent"):
            for name in [name for name in names if self.session.workspace.find(name) is None]:
                self.run.note(
                    f"Nothing to do: '{name}' does not exist", code="unknown", subject=name
                )
                names.remove(name)
        elif self.in_batch:  # scripts often delete objects that may not exist
            for name in [name for name in names if self.session.workspace.find(name) is None]:
                self.run.warn(f"'{name}' does not exist", code="unknown", subject=name)
                names.remove(name)

        for text in self.session.workspace.delete(names):
            self.run.note(text, code="also-changed")

    def rename(self, words: list[str]) -> None:
        """Change the id of an element."""
        if len(words) != 2:
            raise _usage("rename")
        old, new = map(self.session.workspace.find, words)
        is_done = new is not None and (old is None or old is new)
        if is_done and self.run.is_settled(f"the element is already named {words[1]}"):
            return
        self.session.workspace.rename(*words)

    def modgroup(self, words: list[str]) -> None:
        """Add a resource to a group, or remove it from the group."""
        workspace = self.session.workspace
        if self.run.flag("idempotent") and self._is_grouped_as(words):
            return
        match words:
            case [group, "add", member]:
                workspace.add_to_group(group, member)
            case [group, "add", member, "after", other]:
                workspace.add_to_group(group, member, after=other)
            case [group, "add", member, "before", other]:
                workspace.add_to_group(group, member, before=other)
            case [group, "remove", member]:
                workspace.remove_from_group(group, member)
            case _:
                raise _usage("modgroup")

    def _is_grouped_as(self, words: list[str]) -> bool:
        """Return whether `modgroup` with *words* is already in effect, or `--update` applied it."""
        group = self.session.workspace.find(words[0]) if words else None
        if group is None or group.tag != "group":
            return False

        members = {primitive.id: primitive for primitive in group.all("primitive")}
        match words[1:]:
            case ["remove", member] if member not in members:
                return self.run.is_settled(f"{member} is not in {group.id}")
            case ["add", member] if member in members:
                return self.run.is_settled(f"{member} is already in {group.id}")
            case ["add", member, "after" | "before" as side, other] if (
                member in members and other in members and member != other
            ):
                order = list(members)
                wanted_distance = 1 if side == "after" else -1
                if order.index(member) - order.index(other) == wanted_distance:
                    return self.run.is_settled(f"{member} is already in {group.id}")
                present = self.session.document()
                workspace = self.session.workspace
                workspace.remove_from_group(group.id, member)
                workspace.add_to_group(group.id, member, **{side: other})
                require_update(self.run, group.id, present, self.session.document())
                return True
        return False

    def erase(self, words: list[str]) -> None:
        """Delete the whole configuration. Nodes are kept unless you add `nodes`."""
        if words not in ([], ["nodes"]):
            raise _usage("erase")
        if words and is_called("crm"):  # crmsh erases only the nodes here
            self.session.workspace.section("nodes").children.clear()
        else:
            with self.session.keeping_state():
                self.session.workspace.erase(nodes=bool(words))

    def default_timeouts(self, words: list[str]) -> None:
        """Set operation timeouts to the values that their agents recommend."""
        if not words:
            raise _usage("default-timeouts")
        self.session.set_default_timeouts(words)

    def get_property(self, words: list[str]) -> None:
        """Print the values of cluster properties, or their defaults."""
        names = [word for word in words if word not in ("-t", "--true")]
        if not names:
            raise _usage("get-property")
        cib = self.session.document()
        for name in names:
            value = property_of(cib, name)
            if value is None and name not in CLUSTER:
                raise Refused([Finding.no_such("unknown", "property", name, CLUSTER)])
            self.run.print(CLUSTER[name].default if value is None else value)

    def verify(self, _: list[str]) -> None:
        """Check the configuration and report any problems. The exit status is 1 on errors."""
        findings = [
            entry
            if not entry.subject or entry.subject in entry.text
            else replace(entry, text=f"{entry.subject}: {entry.text}")
            for entry in verify_configuration(self.session.pending())
        ]
        self.run.judge(findings)
        if any(
            finding.code in REFUSED_IN_CHANGES or finding.code == "meta-unknown"
            for finding in findings
        ):
            self.run.note("The cluster accepts the configuration, but see the warnings above.")
        else:
            self.run.note("The configuration is valid.", code="valid")

    def diff(self, _: list[str]) -> None:
        """Show the uncommitted changes."""
        if text := self.session.difference():
            self.run.print(text)

    def graph(self, words: list[str]) -> None:
        """Write a graph of the resources and constraints to a file, or print it in dot format."""
        if words[:1] == ["dot"]:  # crm accepts the name of the format here
            words = words[1:]
        if len(words) > 1:
            raise _usage("graph")
        draw(self.run, self.session.workspace.root, words)

    def commit(self, words: list[str]) -> None:
        """Commit the changes. The shell first shows the diff and the resulting actions.

        -y skips the confirmation, and `force` commits despite any errors that can be overridden.
        --wait waits for the cluster to apply the changes, and fails if a resource fails. With
        --confirmed, the changes are undone after TIME unless you run config keep. With --rollback,
        they are undone unless their services are healthy in time.
        """
        session = self.session
        options = _commit_options(words)
        confirm = None if options.keys() & {"yes", "force"} else self.confirm
        options.pop("yes", None)

        if session.changed:
            catch_up(session)
        was_changed = session.changed

        with self.run.extra_options(options):
            try:
                if confirm is not None:
                    self._commit_confirmed(confirm)
                else:
                    session.commit()
            except PcsxError, KeyboardInterrupt:
                follow(session, quietly=True)
                if was_changed and not session.changed:
                    self.run.note("The changes have been committed.")
                raise
            finally:
                session.agreement = None
                self.run.end_progress()
                self.run.end_verification()  # or the cluster would undo a later, ordinary commit
                if not session.changed:  # a later --wait covers only later changes
                    self.run.pop_wanted()

    def _commit_confirmed(self, confirm: Callable[[Session], bool]) -> bool:
        """Commit once the user confirms the plan; ask again after a concurrent change."""
        session = self.session
        tries = 0
        while not session.changed or confirm(session):
            try:
                return session.commit(agreed=True)
            except Conflict:
                tries += 1
                if tries >= _TRIES_MAX or not session.changed:
                    raise
            catch_up(session)
        return False

    def merge(self, words: list[str]) -> None:
        """Resolve conflicts with other users' changes, by keeping either your values or theirs."""
        if words not in (["mine"], ["theirs"]):
            raise _usage("merge")
        present = self.session.read_again(newest=True)
        names = ", ".join(self.session.merge(present, mine_wins=words == ["mine"]))
        side = "Kept your" if words == ["mine"] else "Kept their"
        self.run.note(f"{side} values for {names}." if names else "There are no conflicts.")

    def refresh(self, _: list[str]) -> None:
        """Discard the uncommitted changes, and reload the configuration."""
        self.session.refresh()
        if doubt := self.run.source.doubt:
            self.run.warn(f"This node's configuration may be out of date; {doubt}")

    def end(self, _: list[str]) -> None:
        """End the session."""
        self.ended = True

    def nothing(self, _: list[str]) -> None:
        """Do nothing. This command is accepted for compatibility with crm scripts."""


def _usage(word: str) -> Refused:
    text = f"usage: configure {word} {SUBCOMMANDS[word][1]}"
    return Refused([Finding.error("usage", "configure", text)])


def _commit_options(words: Sequence[str]) -> Given:
    """Return the options of `commit`; crm's word `replace` has no effect."""
    aliases = {"-y": "--yes", "force": "--force"}
    options, others = split([aliases.get(word, word) for word in words if word != "replace"])
    unsupported = options.keys() - {"yes", "force", "wait", "confirmed", "rollback"}
    if others or unsupported:
        raise _usage("commit")
    return options


def normalize(word: str) -> str:
    """Return *word* without dashes and underscores, since crm accepts either spelling."""
    return word.replace("-", "").replace("_", "")


def _as_tokens(words: Sequence[str]) -> tuple[str, ...]:
    """Return *words* as tokens for the crm parser; everything after `xml` is one token."""
    if words[0].lower() == "xml":
        return ("xml", " ".join(words[1:]))
    return tuple(words)


SUBCOMMANDS: Final[dict[str, tuple[Callable[[ConfigureLevel, list[str]], None], str, str, str]]] = {
    "show": (ConfigureLevel.show, "[xml] [WHAT]... [--show-secrets]", "show type:primitive", ""),
    "edit": (ConfigureLevel.edit, "[NAME]...", "edit web", ""),
    "load": (ConfigureLevel.load, "[xml] [update|replace|push] FILE", "load update web.crm", ""),
    "save": (ConfigureLevel.save, "[xml] FILE [NAME]...", "save backup.crm", ""),
    "set": (ConfigureLevel.set_value, "NAME.ATTRIBUTE VALUE", "set vip.ip 192.0.2.10", ""),
    "delete": (ConfigureLevel.delete, "NAME...", "delete l-web", "del remove rm"),
    "rename": (ConfigureLevel.rename, "NAME NEW", "rename vip web-address", ""),
    "modgroup": (
        ConfigureLevel.modgroup,
        "GROUP (add RESOURCE [after|before RESOURCE] | remove RESOURCE)",
        "modgroup web add log after apache",
        "",
    ),
    "filter": (ConfigureLevel.filter, "PROGRAM [NAME]...", 'filter "sed s/10s/20s/" vip', ""),
    "default-timeouts": (
        ConfigureLevel.default_timeouts,
        "RESOURCE...",
        "default-timeouts vip",
        "",
    ),
    "get-property": (
        ConfigureLevel.get_property,
        "PROPERTY...",
        "get-property stonith-enabled",
        "",
    ),
    "verify": (ConfigureLevel.verify, "", "verify", "validate-all"),
    "graph": (ConfigureLevel.graph, "[FILE.svg | FILE.dot]", "graph web.svg", ""),
    "schema": (ConfigureLevel.schema, "", "schema", ""),
    "diff": (ConfigureLevel.diff, "", "diff", ""),
    "commit": (
        ConfigureLevel.commit,
        "[-y] [force] [--wait[=SECONDS]] [--confirmed TIME] [--rollback[=TIME]]",
        "commit --wait",
        "",
    ),
    "merge": (ConfigureLevel.merge, "(mine | theirs)", "merge mine", ""),
    "refresh": (ConfigureLevel.refresh, "", "refresh", "reset"),
    "erase": (ConfigureLevel.erase, "[nodes]", "erase", ""),
    "quit": (ConfigureLevel.end, "", "quit", "exit bye end up back .."),
    "upgrade": (ConfigureLevel.nothing, "", "upgrade", "cd"),
}
"""Each command: its method, usage, example and aliases."""
COMMAND_OF: Final = {
    normalize(word): name for name, row in SUBCOMMANDS.items() for word in (name, *row[3].split())
}
_COMMANDS: Final = {word: SUBCOMMANDS[name][0] for word, name in COMMAND_OF.items()}
_READ_ONLY_COMMANDS: Final = frozenset(
    normalize(word)
    for name in ("show", "save", "get-property", "verify", "schema", "graph", "diff")
    for word in (name, *SUBCOMMANDS[name][3].split())
)
"""The commands that do not change the configuration, with their aliases."""
