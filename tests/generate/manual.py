"""The man pages, generated from the command tree, the configuration language and the options.

A page is a list of roff lines. `pcsx.8` lists all commands, and `pcsx-NOUN.8` describes one of
them. `pcsx-configure.5`, `pcsx-options.7` and `pcsx-json.7` cover the language, options and JSON.
"""

import inspect
import re
from collections.abc import Iterable, Iterator, Mapping

import click

from pcsx import __version__
from pcsx.cib.properties.options import CLUSTER, FENCING, META, OPERATION, QUORUM
from pcsx.cib.properties.options import Option as CibOption
from pcsx.errors import ErrorJson, FindingJson
from pcsx.shell.base.envelope_model import Envelope
from pcsx.shell.core.tree import Path, Tree, options_of, summary
from pcsx.shell.core.words import GLOBAL
from pcsx.shell.crm.synopsis import DEFINITIONS
from pcsx.text.typed_json import keys_of
from tests.generate.json_schema import key_descriptions

DATE = "2026-12-23"
"""The date of the documented version, so that the output is reproducible."""

EXIT = (
    ("0", "Success, or there was nothing to do."),
    ("1", "The command was invalid, was refused or failed. See standard error."),
    ("2", "The answer to a query is no. With --exit-code, the command would make changes."),
    ("3", "The request conflicts with an existing object or with another change."),
    ("4", "Permission denied."),
    ("5", "This node is not in a cluster, or its daemon is not running."),
    ("6", "The command timed out."),
    ("7", "There is no quorum."),
    ("64", "The command line is invalid (only for commands that parse their own options)."),
    ("70", "Internal error. The message gives the path of a file to attach to a bug report."),
    ("130", "The command was interrupted."),
)
OPTION_TABLES = (
    ("Cluster properties", CLUSTER),
    ("Resource meta attributes", META),
    ("Operation options", OPERATION),
    ("Fence device parameters", FENCING),
    ("Quorum options", QUORUM),
)
FILES = (
    ("/etc/pcsx/pcsx.toml", "This node's settings."),
    ("/run/pcsx/pcsx.sock", "The daemon's socket. Set PCSX_SOCKET to use a different path."),
    ("/var/lib/pcsx/", "This node's persistent state."),
    ("/usr/share/doc/pcsx/docs/", "The manual (on Debian). Start with index.md."),
)
ENVIRONMENT = (
    ("PCSX_SOCKET", "The path of the daemon's socket."),
    (
        "PCSX_STATE",
        "The directory that stores shadow configurations, the change history of configuration "
        "files, and the shell's command history.",
    ),
    ("PCSX_AGENT_METADATA", "A JSON file that describes agents that are not installed locally."),
    ("PCSX_SHADOW", "The shadow configuration to work on (see pcsx-cib(8))."),
    ("NO_COLOR", "Disable coloured output."),
)


def pages(root: click.Group) -> Iterator[tuple[str, str]]:
    """Yield the name and the text of every page."""
    tree = Tree(root)
    nouns = [name for name, _ in tree.words(root)]
    yield "pcsx.8", _page("pcsx", 8, _overview(tree, nouns))
    for noun in nouns:
        command = root.get_command(click.Context(root), noun)
        assert command is not None, noun
        yield f"pcsx-{noun}.8", _page(f"pcsx-{noun}", 8, _noun(tree, noun, command))
    yield "pcsx-configure.5", _page("pcsx-configure", 5, _language())
    yield "pcsx-options.7", _page("pcsx-options", 7, _options())
    yield "pcsx-json.7", _page("pcsx-json", 7, _json())


# --- roff


def text_of(text: str) -> str:
    """Return *text* so that roff prints it as it is."""
    escaped = (
        text.replace("\\", "\\e").replace("-", "\\-").replace("`", "\\(ga").replace("'", "\\(aq")
    )
    escaped = escaped.replace("^", "\\(ha").replace("~", "\\(ti").replace("…", "...")
    return "\\&" + escaped if escaped.startswith(".") else escaped


def _page(name: str, section: int, body: Iterable[str]) -> str:
    title = name.upper().replace("-", "\\-")
    head = f'.TH {title} {section} {DATE} "pcsx {__version__}" "pcsx"'
    lead = '.\\" Generated from the source by `make generated`. Do not edit.'
    return "\n".join([lead, head, ".nh", ".ad l", *_without_doubles(body)]) + "\n"


def _without_doubles(lines: Iterable[str]) -> Iterator[str]:
    """Leave out paragraphs that begin where a section has just begun one."""
    before = ""
    for line in lines:
        if line != ".PP" or not before.startswith((".SH", ".SS", ".PP")):
            yield line
        before = line


def _section(title: str) -> Iterator[str]:
    yield f".SH {title}"


def _items(pairs: Iterable[tuple[str, str]]) -> Iterator[str]:
    for term, text in pairs:
        yield ".TP"
        yield f"\\fB{text_of(term)}\\fR"
        yield text_of(text) or "\\&"


def _paragraphs(help: str) -> Iterator[str]:
    """Yield the help of a command: paragraphs, and examples as they stand."""
    for block in re.split(r"\n\s*\n", inspect.cleandoc(help)):
        if block.startswith("\b"):
            yield from _example(block.removeprefix("\b").strip("\n"))
        else:
            yield ".PP"
            yield text_of(" ".join(block.split()))


def _example(block: str) -> Iterator[str]:
    yield ".PP"
    yield ".nf"
    for line in block.splitlines():
        shown = text_of(line.rstrip())
        yield shown if line.startswith(" ") or not line else f"\\fI{shown}\\fR"
    yield ".fi"


# --- pages


def _overview(tree: Tree, nouns: list[str]) -> Iterator[str]:
    yield from _section("NAME")
    yield "pcsx \\- high-availability cluster manager"
    yield from _section("SYNOPSIS")
    yield ".B pcsx"
    yield "[\\fIOPTION\\fR]... \\fICOMMAND\\fR ..."
    yield from _section("DESCRIPTION")
    yield from _paragraphs(tree.root.help or "")
    yield from _section("OPTIONS")
    yield text_of("Every command accepts these options, before, between or after its arguments.")
    yield from _items((option.usage, option.text) for option in GLOBAL)
    yield from _section("COMMANDS")
    for noun in nouns:
        yield ".TP"
        yield f"\\fBpcsx\\-{text_of(noun)}\\fR(8)"
        yield text_of(dict(tree.words(tree.root))[noun])
    yield from _exit_status()
    yield from _section("ENVIRONMENT")
    yield from _items(ENVIRONMENT)
    yield from _section("FILES")
    yield from _items(FILES)
    yield from _see(["pcsx-configure(5)", "pcsx-options(7)", "pcsx-json(7)"])


def _exit_status() -> Iterator[str]:
    yield from _section('"EXIT STATUS"')
    yield from _items(EXIT)


def _see(names: Iterable[str]) -> Iterator[str]:
    yield from _section('"SEE ALSO"')
    yield ", ".join(f"\\fB{text_of(name[:-3])}\\fR{name[-3:]}" for name in names)


def _noun(tree: Tree, noun: str, command: click.Command) -> Iterator[str]:
    yield from _section("NAME")
    meaning = dict(tree.words(tree.root))[noun].rstrip(".")
    yield f"pcsx\\-{text_of(noun)} \\- {text_of(meaning[:1].lower() + meaning[1:])}"
    yield from _section("SYNOPSIS")
    is_level = isinstance(command, click.Group)
    usage = "COMMAND ..." if is_level else str(getattr(command, "usage_text", "[OPTION]..."))
    yield f"\\fBpcsx {text_of(noun)}\\fR {text_of(usage)}".rstrip()
    yield from _section("DESCRIPTION")
    yield from _paragraphs(command.help or "")
    if not is_level:
        yield from _own_options(command, ".SH OPTIONS")
    else:
        yield from _section("COMMANDS")
        for path, verb in tree.walk():
            if path[0] == noun and len(path) > 1 and not isinstance(verb, click.Group):
                yield from _verb(path, verb)
    yield from _exit_status()
    others = ["pcsx(8)", "pcsx-configure(5)", "pcsx-options(7)", "pcsx-json(7)"]
    yield from _see(others)


def _verb(path: Path, verb: click.Command) -> Iterator[str]:
    yield f'.SS "pcsx {text_of(" ".join(path))}"'
    usage = str(getattr(verb, "usage_text", ""))
    if usage:
        yield f"\\fB{text_of(path[-1])}\\fR {text_of(usage)}"
    yield from _paragraphs(verb.help or "")
    yield from _own_options(verb, "")


def _own_options(command: click.Command, title: str) -> Iterator[str]:
    found = [(name + ("=..." if value else ""), text) for name, text, value in options_of(command)]
    if found and title:
        yield title
    yield from _items(found)


def _language() -> Iterator[str]:
    yield from _section("NAME")
    yield "pcsx\\-configure \\- configuration language"
    yield from _section("DESCRIPTION")
    yield from _paragraphs(
        "A configuration has one definition per line. To continue a definition on the next line, "
        "end the line with a backslash. Values that contain spaces must be quoted. A line that "
        "begins with # is a comment on the definition below it. A definition can refer to one "
        "that appears later. The commands pcsx configure, pcsx shell and pcsx config all read "
        "and write this language."
    )
    yield from _section("NOTATION")
    yield from _paragraphs(
        "Lower-case words are keywords, and upper-case words are placeholders for values. Square "
        "brackets enclose optional items, and a vertical bar (|) separates alternatives. An "
        "ellipsis (...) means that the preceding item can be repeated."
    )
    yield from _section("DEFINITIONS")
    for name, meaning in DEFINITIONS.items():
        yield f'.SS "{text_of(name)}"'
        yield f"\\fB{text_of(name)}\\fR {text_of(meaning.usage)}"
        older = " This legacy keyword is accepted in input only." if meaning.older else ""
        yield from _paragraphs(meaning.text + older + "\n\n\b\nExample:\n    " + meaning.example)
    yield from _section("PLACEHOLDERS")
    yield from _items(
        [
            (
                "ID",
                "A name that starts with a letter or an underscore, and contains only letters, "
                "digits, underscores, dots and hyphens.",
            ),
            (
                "AGENT",
                "CLASS:PROVIDER:TYPE or @TEMPLATE. For ocf:heartbeat agents, the type alone "
                "is sufficient.",
            ),
            ("SCORE", "A number, inf (always) or -inf (never)."),
            ("RESOURCE[:ROLE]", "A resource with an optional role, such as Started or Promoted."),
            (
                "EXPRESSION",
                "A comparison (ATTRIBUTE lt|gt|lte|gte|eq|ne VALUE), an existence test "
                "(defined|not_defined ATTRIBUTE) or a date test (date lt|gt|in|spec ...). "
                'Expressions can be combined with "and" or "or", and grouped with parentheses.',
            ),
            (
                "( A B )",
                "In a colocation or order constraint, a set of resources that do not "
                "depend on each other.",
            ),
            (
                "[ A B ]",
                "In an order constraint, a set in which only one resource has to be running.",
            ),
            ("DEVICES", "A comma-separated list of fence devices that form one fencing level."),
            ("SELECTOR", "xpath:PATH, ref:ID, tag:ELEMENT or type:KIND."),
        ]
    )
    yield from _see(["pcsx-configure(8)", "pcsx-options(7)"])


def _options() -> Iterator[str]:
    yield from _section("NAME")
    yield "pcsx\\-options \\- options for the cluster, resources, operations and fence devices"
    yield from _section("DESCRIPTION")
    yield from _paragraphs("Each option is listed with its type, and its default in brackets.")
    for title, table in OPTION_TABLES:
        yield from _section(f'"{title.upper()}"')
        for name, kind, default, text in describe_options(table):
            yield ".TP"
            yield f"\\fB{text_of(name)}\\fR \\fI{text_of(kind)}\\fR{text_of(default)}"
            yield text_of(text)
    yield from _see(["pcsx(8)", "pcsx-property(8)", "pcsx-resource(8)", "pcsx-stonith(8)"])


def describe_options(table: Mapping[str, CibOption]) -> Iterator[tuple[str, str, str, str]]:
    """Yield the name, type, default and description of each option."""
    unique = {option.name: option for option in table.values()}
    for option in sorted(unique.values(), key=lambda option: option.name):
        kind = "|".join(option.choices) if option.choices else option.kind.value
        default = f" [{option.default}]" if option.default else ""
        label = "Alias" if len(option.aliases) == 1 else "Aliases"
        also = f" {label}: {', '.join(option.aliases)}." if option.aliases else ""
        yield option.name, kind, default, option.text.rstrip(".") + "." + also


def _json() -> Iterator[str]:
    yield from _section("NAME")
    yield "pcsx\\-json \\- JSON output format"
    yield from _section("DESCRIPTION")
    yield from _paragraphs(
        "With --json, a command prints exactly one JSON object to standard output, whether it "
        "succeeds or fails. Later versions may add keys, but will not change the meaning of "
        "existing keys."
    )
    yield from _items(key_descriptions(Envelope).items())
    yield from _paragraphs(
        f"Each finding has the keys {_required_keys(FindingJson)}. An error has the keys "
        f"{_required_keys(ErrorJson)}."
        "\n\nThe manual includes the JSON Schema of pcsx status --json, as the file "
        "reference/status.schema.json."
    )
    yield from _paragraphs(
        "\b\nExample:\n    pcsx status --json\n    pcsx -f cib.xml resource delete web --json"
    )
    yield from _see(["pcsx(8)", "pcsx-status(8)"])


def _required_keys(kind: type) -> str:
    *others, last = (name for name, (_, is_required) in keys_of(kind).items() if is_required)
    return f"{', '.join(others)} and {last}"


__all__ = ["pages", "summary"]
