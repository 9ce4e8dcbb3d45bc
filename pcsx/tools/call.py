"""One call of a Pacemaker or Corosync tool: its arguments, common options, and where it runs.

A call may start in the daemon's main process or in the caller's process. A tool has no side effects
until it returns, so it can be restarted elsewhere. That happens when it needs something that its
process lacks, which is signalled by an exception:

- `NeedsDaemon`: the state of the running cluster, in the caller's process;
- `NeedsCaller`: the caller's files or programs, in the daemon;
- `NeedsChild`: time and memory limits, for work that a caller can make slow.
"""

import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import field, replace
from functools import cached_property
from importlib import import_module
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.pe.model import WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.text.patterns import BadPattern, compiled
from pcsx.tools.arguments import Arguments, options_of, parsed
from pcsx.tools.exits import DISCONNECTED, ERROR, NO_SUCH, UNSUPPORTED, ToolError, meaning_of
from pcsx.tools.markup import element, joined, text_of
from pcsx.tools.port import CallerHost, NodeFacts, ToolFacts, ToolResult, shown
from pcsx.tools.table import VERSION, module_of
from pcsx.values import NOT_IN_XML, parse_duration_ms

API: Final = "2.38"
"""The XML API version of the Pacemaker release that these tools imitate."""
_COMMON: Final = "help|h|? version|$ verbose|V"
_OUTPUT: Final = "output-as= output-to= text-fancy"


class NeedsDaemon(Exception):
    """The call must be restarted in the daemon."""


class NeedsCaller(Exception):
    """The call must be restarted in the caller's process."""


class NeedsChild(Exception):
    """The call must be restarted in a child process with time and memory limits."""


@dataclass(frozen=True, slots=True)
class Program:
    """A tool. The first line of the docstring of *run* is its help."""

    run: Callable[[ToolCall], ToolResult]
    options: str | None
    """Its option table (see `arguments.py`), or None if it parses `words` itself."""
    refused: Mapping[str, str] = field(default_factory=dict)
    """Option tables of the original tool that are not supported, each with an alternative."""
    formats: tuple[str, ...] = ()
    """The values of --output-as. Without any, the tool does not have that option."""
    prefixes: bool = False
    """Whether long options may be abbreviated."""
    handles_output_to: bool = False
    """Whether the tool handles --output-to itself."""

    @property
    def taken(self) -> str:
        """The table of all supported options."""
        return f"{_COMMON} {_OUTPUT if self.formats else ''} {self.options}"


def program_of(name: str) -> Program:
    """Import and return the tool *name*."""
    program: Program = import_module(module_of(name)).PROGRAM
    return program


class ToolCall:
    """The context of a running tool. The daemon provides *facts*, the caller's process a *host*."""

    def __init__(
        self,
        name: str,
        words: tuple[str, ...],
        env: Mapping[str, str],
        facts: ToolFacts | None = None,
        *,
        host: CallerHost | None = None,
        in_child: bool = False,
    ) -> None:
        self.name = name
        self.words = words
        self.env = env
        self.options = Arguments()
        self._facts = facts
        self._host = host
        self._in_child = in_child

    @property
    def host(self) -> CallerHost:
        """Access to the caller's files and programs."""
        if self._host is None:
            raise NeedsCaller
        return self._host

    @property
    def facts(self) -> ToolFacts:
        """The state on which to base a change. For a running cluster, this needs the daemon."""
        if self._facts is None and self.host.file is None:
            raise NeedsDaemon
        return self.view

    @property
    def live(self) -> ToolFacts:
        """The state of the running cluster. Working on a file is an error."""
        self.require_cluster()
        return self.facts

    @property
    def view(self) -> ToolFacts:
        """The state for read-only use, which does not require another process."""
        return self._facts or self.host.facts()

    @cached_property
    def work(self) -> WorkingSet:
        """The scheduler's working set for `view`. Building it would block the daemon."""
        if self._host is None:
            self.require_limits()
        return self.view.work or working_set(self.view.document(), self.view.wall)

    @property
    def is_terminal(self) -> bool:
        """Whether the output goes to a terminal."""
        return self._host is not None and self._host.is_terminal

    @property
    def is_xml(self) -> bool:
        """Return whether the output is XML."""
        return self.options.get("output-as") == "xml"

    def require_cluster(self) -> None:
        """Raise `ToolError` if the tool is working on a file instead of a running cluster."""
        if file := self.facts.file:
            raise ToolError(
                f"this command requires a running cluster, but is operating on the file {file}",
                DISCONNECTED,
            )

    def require_limits(self) -> None:
        """Restart the call in a child with time and memory limits, unless it is already in one.

        Call this before evaluating a user's XPath.
        """
        if not self._in_child and self.facts:  # a child cannot read the caller's pipe
            raise NeedsChild

    def filter_names(self, pattern: str, names: Iterable[str]) -> list[str]:
        """Return the *names* that match the caller's *pattern*, sorted."""
        self.require_limits()
        try:
            regex = compiled(pattern)
            return sorted(name for name in names if regex.search(name) is not None)
        except BadPattern as error:
            raise ToolError(f"'{pattern}' is not a valid pattern: {error}") from None

    def node(self) -> NodeFacts:
        """Return the node given by --node, or else the caller's node."""
        name = self.options.get("node", "")
        if name in ("", "auto", "localhost") and self.facts.node(name) is None:
            name = self.env.get("PCSX_NODE") or self.facts.me
        if (node := self.facts.node(name)) is None:
            raise ToolError(f"Could not map name={name} to a UUID", NO_SUCH)
        return node

    def duration_ms(self, option: str) -> int | None:
        """Return the value of *option* as a duration, or None if it is not given."""
        if option not in self.options:
            return None
        if (duration_ms := parse_duration_ms(self.options[option] or "0")) is None:
            raise ToolError(f"--{option}: '{self.options[option]}' is not a valid duration")
        return duration_ms

    def rerun_with(self, changes: Mapping[str, str | None], *, file: str = "") -> ToolResult:
        """Repeat this call from the caller's process, with *changes* to its options."""
        result = self.host.call(self.name, self.options.words(changes), file=file)
        return ToolResult(result.status, result.stdout, result.stderr, request=self.name)

    def write_output(self, path: str, result: ToolResult) -> ToolResult:
        """Write the output of *result* to the caller's file *path*, and return the rest of it."""
        self.host.write(path, result.stdout)
        return replace(result, stdout="")


def answer(call: ToolCall) -> ToolResult:
    """Run the tool, and return its result in the format that the caller asked for."""
    try:
        result = _run(call, program_of(call.name))
    except ToolError as error:
        result = ToolResult(error.status, stderr=f"{call.name}: {error}\n")
    return finished(call, result)


def finished(call: ToolCall, result: ToolResult) -> ToolResult:
    """Return *result* in the format that the caller asked for."""
    if result.request or not call.is_xml:
        return result
    return _as_xml(result, shlex.join((call.name, *call.words)))


def followed(result: ToolResult, reply: Mapping[str, object] | str) -> ToolResult:
    """Return the final result once the request `result.then` has a *reply*.

    A string as *reply* reports that the request failed. The new result may have a further request.
    """
    if isinstance(reply, str):
        new = ToolResult(ERROR, stderr=reply)
    elif result.after is not None:
        new = result.after(reply)
    else:
        return replace(result, then=None)
    return _as_xml(new, result.request) if result.request else new


def _run(call: ToolCall, program: Program) -> ToolResult:
    if program.options is None:
        return program.run(call)

    _check_text(
        (*call.words, *(call.env.get(n, "") for n in ("OCF_RESOURCE_INSTANCE", "PCSX_NODE")))
    )
    words = tuple("--help" if word.startswith("--help-") else word for word in call.words)
    table = " ".join((program.taken, *program.refused))
    options = parsed(words, table, prefixes=program.prefixes)

    if "help" in options:
        return shown(_help(call.name, program))
    if options.get("output-as", "text") not in ("text", *program.formats):
        formats = ", ".join(program.formats)
        raise ToolError(f"--output-as={options['output-as']} is not supported; use {formats}")

    call.options = options
    if "version" in options:
        about = {"program": "Pacemaker", "version": VERSION, "author": "pcsx", "build": "pcsx"}
        xml = element("version", about | {"features": ""})
        return shown((f"Pacemaker {VERSION}", "Written by pcsx"), xml)

    for table, advice in program.refused.items():
        if name := options.last(options_of(table)):
            raise ToolError(f"{_with_dashes(name)} is not supported: {advice}", UNSUPPORTED)

    if (path := options.get("output-to", "-")) != "-" and not program.handles_output_to:
        return call.write_output(path, call.rerun_with({"output-to": None}))
    return program.run(call)


def _check_text(words: tuple[str, ...]) -> None:
    for word in words:
        if match := NOT_IN_XML.search(word):
            text = (
                f"an argument contains the character {match[0]!a}, which is not allowed in the CIB"
            )
            raise ToolError(text)


def _as_xml(result: ToolResult, request: str) -> ToolResult:
    document = xml_document(request, result.xml, result.status, result.stderr)
    return replace(result, stdout=text_of(document), stderr="", xml=(), request=request)


def xml_document(request: str, body: Iterable[str], status: int = 0, errors: str = "") -> list[str]:
    """Return the whole XML output of the command line *request*."""
    lines = NOT_IN_XML.sub("?", errors).splitlines()
    inner = joined(element("error", text=line) for line in lines if line)
    outcome = {"code": status, "message": meaning_of(status)}
    end = element("status", outcome, element("errors", None, inner) if inner else ())
    return element("pacemaker-result", {"api-version": API, "request": request}, (*body, *end))


def _with_dashes(name: str) -> str:
    return f"--{name}" if len(name) > 1 else f"-{name}"


def _help(name: str, program: Program) -> Iterator[str]:
    """Yield the help. Scripts grep it for options, so unsupported ones have no dashes."""
    summary = (program.run.__doc__ or "").partition("\n")[0]
    yield from (f"Usage: {name} [OPTION]...", "", summary, "", "Options:")
    known = options_of(program.taken)
    for option in dict.fromkeys(known.values()):
        names = [_with_dashes(alias) for alias in option.names if known[alias] is option]
        value = {"": "", "?": " [VALUE]"}.get(option.kind, " VALUE")
        yield f"  {', '.join(sorted(names, key=lambda alias: len(alias) > 2))}{value}"
    yield from ("", "Not supported:") if program.refused else ()
    for table, advice in program.refused.items():
        refused = dict.fromkeys(option.names[0] for option in options_of(table).values())
        yield f"  {', '.join(refused)}: {advice}"
    yield from (
        "",
        f"This is pcsx's implementation of {name}. It accepts the same options as the original.",
    )
