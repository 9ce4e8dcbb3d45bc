"""The command tree and its argument parser, which follows the conventions of `pcs`.

`CommandGroup` (a "level", such as `pcsx resource`) and `Command` (a "verb") extend click's classes,
so help, completion and man pages can walk the tree. But they do not use click's parser. An option
may appear before, between or after the arguments, `--` ends the options, and a negative number is
an argument. Each command interprets its own positional arguments ("words").
"""

import os
import re
from collections.abc import Callable, Iterator, Mapping, MutableMapping, Sequence
from functools import cached_property
from importlib import import_module
from threading import RLock
from types import ModuleType
from typing import Any, Final

import click

from pcsx.change.intent import Intent
from pcsx.common.lean import dataclass
from pcsx.errors import PcsxError, did_you_mean
from pcsx.shell.core.args import wrong_words
lazy from pcsx.shell.context import Given
lazy from pcsx.shell.core.guesses import hint_for_guess, hint_for_typo
lazy from pcsx.shell.core.levels import LEVELS, listing
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.core.usage import argument_error, required_usage


@dataclass(frozen=True, slots=True)
class CommandOption:
    """One option: its *name*, whether it takes a value ("no", "yes", "maybe"), and its help."""

    name: str
    text: str
    value: str = "no"
    metavar: str = ""
    short: str = ""

    @property
    def usage(self) -> str:
        """Return how the option is written, for the help."""
        if self.short and len(self.name) == 1:
            return f"-{self.name} {self.metavar}".strip()
        value = {"no": "", "yes": f"={self.metavar}", "maybe": f"[={self.metavar}]"}[self.value]
        prefix = f"-{self.short}, " if self.short else ""
        return f"{prefix}--{self.name}{value}"


GLOBAL: Final = (
    CommandOption(
        "f", "Work on this file instead of the running cluster.", "yes", "FILE", short="f"
    ),
    CommandOption("pacemaker", "Read the Pacemaker cluster on this node, without changing it."),
    CommandOption("force", "Override errors where this is allowed."),
    CommandOption("json", "Print the result as one JSON object, even on failure."),
    CommandOption("dry-run", "Show what would change, without changing anything."),
    CommandOption("exit-code", "With --dry-run, exit with status 2 if there are changes."),
    CommandOption(
        "idempotent", "Succeed if the object already exists or has already been deleted."
    ),
    CommandOption("update", "With --idempotent, update an existing object if its settings differ."),
    CommandOption("confirmed", "Undo the change after TIME unless it is confirmed.", "yes", "TIME"),
    CommandOption(
        "rollback",
        "Undo the change unless its services are healthy within TIME (default: 5m).",
        "maybe",
        "TIME",
    ),
    CommandOption(
        "shadow", "Work on this shadow configuration (see pcsx cib).", "yes", "NAME", short="c"
    ),
    CommandOption(
        "wait",
        "Wait up to n seconds for the expected state, and fail if it is not reached.",
        "maybe",
        "n",
    ),
    CommandOption(
        "request-timeout", "Set the request timeout to n seconds (default: 60).", "yes", "n"
    ),
    CommandOption("debug", "Show details, and the traceback of an internal error."),
    CommandOption("no-color", "Disable coloured output."),
    CommandOption("help", "Show this help.", short="h"),
    CommandOption("version", "Show the version."),
)
"""Options of every command."""

FLAGS: Final = (
    "accept-actions", "accept-loss", "agent-validation", "all", "autodelete", "brief", "by-node",
    "changes", "check", "config", "defaults", "disabled", "enable", "expired", "fence", "fix",
    "full", "hide-inactive", "interactive", "keep", "keep-constraint", "local", "master", "monitor",
    "no-cluster-uuid", "no-default-ops", "no-expire-check", "no-keys-sync", "no-stop",
    "no-strict", "no-test", "no-watchdog-validation", "nodesc", "off", "overwrite", "plan",
    "promoted", "prune", "push", "quiet", "reboot", "replace", "safe", "show-secrets", "simulate",
    "skip-offline", "start", "strict", "unpacked", "watch", "yes",
)  # fmt: skip
"""Command-specific options without a value. Each command supplies its own help text."""

VALUES: Final = {
    "after": "ID", "at": "TIME", "before": "ID", "booth-conf": "FILE", "booth-key": "FILE",
    "corosync_conf": "FILE", "dr-conf": "FILE", "for": "TIME", "format": "FORMAT", "from": "TIME",
    "group": "ID", "limit": "N", "listen": "ADDRESS", "name": "NAME", "node": "NODE",
    "output": "FILE", "output-format": "FORMAT", "owner": "NAME", "p": "PASSWORD",
    "profile": "NAME", "resource": "ID", "revision": "R", "since": "TIME", "to": "TIME",
    "token": "FILE", "u": "USER", "level": "LEVEL", "redact": "PATTERN", "cipher": "SUITE",
}  # fmt: skip
"""Command-specific options with a value, and their metavars.

Released scripts abbreviate these options and put them before their command, so the parser needs
`FLAGS` and `VALUES` before it knows the command. Add nothing to them: a new option is declared only
by its command, and thus cannot make an abbreviation ambiguous.
"""

IGNORED: Final = "Accepted for compatibility; has no effect."
"""The help of an option that a command accepts and ignores."""
UNLISTED: Final = "-"
"""The help of an option that an earlier release accepted. It is ignored, and not shown."""

TABLE: Final[Mapping[str, CommandOption]] = {
    **{option.name: option for option in GLOBAL},
    **{name: CommandOption(name, "") for name in FLAGS},
    **{
        name: CommandOption(name, "", "yes", metavar, name if len(name) == 1 else "")
        for name, metavar in VALUES.items()
    },
}
EVERYWHERE: Final = frozenset(option.name for option in GLOBAL)
_FOLLOW_HINT: Final = "To follow a log, run pcsx logs ID --follow."
_CHECK_EXAMPLES: Final = {
    "http": "http://HOST:PORT/PATH",
    "https": "https://HOST:PORT/PATH",
    "tcp": "tcp://HOST:PORT",
    "udp": "udp://HOST:PORT",
}
"""Kinds of health checks that users try as options, each with the argument to use instead."""
_SHORT: Final = {option.short: option for option in TABLE.values() if option.short}
_SHORT["V"] = TABLE["version"]
_COMMON: Final = {
    word: option
    for option in GLOBAL
    if option.name != "help"
    for word in (f"--{option.name}", f"-{option.short}")
    if len(word) > 1 and (word[:2] != "--" or len(option.name) > 1)
}
"""The global options except help, by their spellings: `--name` and `-n`, but never `--n`."""
_SUMMARY_MAX: Final = 1000
_NUMBER: Final = re.compile(r"-(\d+|INFINITY|inf|infinity)", re.IGNORECASE)


def split_leading(args: Sequence[str]) -> tuple[Given, list[str]]:
    """Return the options before the first word, and everything after them."""
    options: Given = {}
    rest = list(args)
    while rest and rest[0].startswith("-") and rest[0] != "-":
        if rest[0] == "--":
            return options, rest[1:] if len(rest) < 2 else _pass_separator_on(rest[1:])
        _pop_option(rest, options)
    return options, rest


def _pass_separator_on(words: list[str]) -> list[str]:
    """Move `--` behind the first word, so that it still applies on the next level."""
    return [words[0], "--", *words[1:]]


def is_option(word: str) -> bool:
    """Return whether *word* is an option. A negative number and `-` are arguments."""
    return word.startswith("-") and word != "-" and not _NUMBER.fullmatch(word)


def split(args: Sequence[str], command: click.Command | None = None) -> tuple[Given, list[str]]:
    """Return the options anywhere in *args*, and the other words in their order.

    *args* follow the name of *command*, whose subcommands may declare options of their own.
    """
    options: Given = {}
    words: list[str] = []
    rest = list(args)
    while rest:
        if rest[0] == "--":
            words += rest[1:]
            break
        if is_option(rest[0]):
            _pop_option(rest, options, _declared_options(command, words))
        else:
            words.append(rest.pop(0))
    return options, words


def _declared_options(
    command: click.Command | None, words: Sequence[str]
) -> Mapping[str, CommandOption]:
    """Return the options of *command*, or of the subcommand that *words* select in it."""
    if isinstance(command, CommandGroup):
        name = words[0] if words and words[0] in command.commands else command.default
        return _declared_options(command.commands[name], words[1:]) if name else {}
    return command.options if isinstance(command, Command) else {}


def take_common(command: click.Command, args: Sequence[str]) -> tuple[Given, list[str]]:
    """Extract the global options from *args*, and return them with the remaining words.

    This is for a *command* that uses click's parser; its own options take precedence. Options for a
    program that it runs are left in place: everything after `--`, and everything after the first
    word if it ignores unknown options.
    """
    is_flag_by_name = {
        word: getattr(param, "is_flag", False) or getattr(param, "count", False)
        for param in command.params
        if isinstance(param, click.Option)
        for word in (*param.opts, *param.secondary_opts)
    }

    options: Given = {}
    kept: list[str] = []
    rest = list(args)
    while rest and rest[0] != "--":
        word = rest[0]
        name = word.partition("=")[0] if word.startswith("--") else word[:2]
        option = _COMMON.get(name)
        if name not in is_flag_by_name and option is not None and word != "-":
            _pop_option(rest, options)
            continue

        kept.append(rest.pop(0))
        value_follows = name in is_flag_by_name and not is_flag_by_name[name] and word == name
        if value_follows and rest:
            kept.append(rest.pop(0))
        elif not word.startswith("-") and command.context_settings.get("ignore_unknown_options"):
            break
    return options, [*kept, *rest]


def _pop_option(
    rest: list[str], options: Given, declared: Mapping[str, CommandOption] = {}
) -> None:
    """Remove the first option and its value from *rest*, and add it to *options*."""
    word = rest.pop(0)
    if word.startswith("--"):
        name, equals, value = word[2:].partition("=")
        option = _find_long_option(name, word, {**TABLE, **declared})
        if option.value == "no" and equals:
            raise wrong_words(f"option --{option.name} must not have an argument")
        if option.value == "yes" and not equals:
            if not rest:
                raise wrong_words(f"option --{option.name} requires argument")
            value = rest.pop(0)
        options[option.name] = value if option.value == "yes" or equals else True
        return

    short = _SHORT.get(word[1])
    if short is None:
        raise wrong_words(f"option {word[:2]} not recognized")
    if short.value == "no":
        options[short.name] = True
        if len(word) > 2:  # the rest of -ab is parsed next, as -b
            rest.insert(0, "-" + word[2:])
        return

    if len(word) == 2 and not rest:
        hint = f"-f requires the name of a CIB file. {_FOLLOW_HINT}" if word == "-f" else ""
        raise wrong_words(f"option {word} requires argument", hint=hint)
    options[short.name] = word[2:] if len(word) > 2 else rest.pop(0)


def _find_long_option(name: str, word: str, options: Mapping[str, CommandOption]) -> CommandOption:
    if len(name) > 1 and name in options:
        return options[name]

    matches = [known for known in TABLE if name and len(known) > 1 and known.startswith(name)]
    if len(matches) == 1:
        return TABLE[matches[0]]
    if matches:
        raise wrong_words(f"option --{name} is not unique: {', '.join(sorted(matches))}")

    if name in _CHECK_EXAMPLES:
        hint = f"To add a health check: pcsx resource check add ID {_CHECK_EXAMPLES[name]}"
        raise wrong_words(f"option --{name} not recognized", hint=hint)
    if name == "follow":
        raise wrong_words("option --follow not recognized", hint=_FOLLOW_HINT)
    similar = did_you_mean([name], [known for known in options if len(known) > 1])
    raise wrong_words(
        f"option {word.partition('=')[0]} not recognized",
        hint=re.sub(r"(?<=[:,] )", "--", similar)
        or f"Resource parameters are written without dashes, as {name}=VALUE.",
    )


class WordsCommand(click.Command):
    """The base of `Command` and `CommandGroup`, which parses arguments with the tables above."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse options and words, unless the level above has done so."""
        run: Run = ctx.obj
        if ctx.parent is ctx.find_root():
            options, args = split(args, self)
            run.take(options)
        ctx.args = list(args)
        return ctx.args


type VerbBody = Callable[["Run", list[str]], None]


_MODULE_FILE: Final = re.compile(r"[a-z]\w*\.py")
_TAKES_EMPTY: Final = re.compile(r"(?<![=\w])(TEXT|VALUE|ARGUMENT)\b(?!=)")
"""Arguments that may be empty. Others may not: an empty name often means "all" or "this node"."""


class Command(WordsCommand):
    """A command, implemented by a function that takes the `Run` and the arguments."""

    def __init__(
        self,
        name: str,
        body: VerbBody,
        *,
        usage: str,
        options: Mapping[str, str] | tuple[str, ...] = (),
        intent: Intent = Intent.NONE,
    ) -> None:
        """Create the command *name*, which runs *body*; the docstring of *body* is its help.

        *options* are those that only this command takes, each with its help: `"soft"` declares a
        flag, and `"depth=N"` an option with a value. Those in `VALUES` always take a value.
        """
        self.body = body
        self.usage_text = usage
        self.intent = intent
        self.declared = options if isinstance(options, Mapping) else dict.fromkeys(options, "")
        super().__init__(name, help=body.__doc__, add_help_option=False)
        del self.params  # created on first use, because only help and completion need it

    def __getattr__(self, name: str) -> Any:
        if name == "params":
            self.params = self._options()
            return self.params
        raise AttributeError(name)

    @cached_property
    def options(self) -> dict[str, CommandOption]:
        """Return the command's own options by name."""
        options = {}
        for declaration, text in self.declared.items():
            name, _, metavar = declaration.partition("=")
            known = TABLE.get(name, CommandOption(name, ""))
            value = "yes" if metavar else known.value
            options[name] = CommandOption(name, text, value, metavar or known.metavar)
        return options

    def _options(self) -> list[click.Parameter]:
        """Return the options that have a long name, in click's form."""
        return [
            click.Option(
                [f"--{option.name}", option.name.replace("-", "_")],
                help=option.text,
                is_flag=option.value == "no",
                metavar=option.metavar or None,
            )
            for option in self.options.values()
            if len(option.name) > 1 and option.text != UNLISTED
        ]

    def invoke(self, ctx: click.Context) -> None:
        """Run the command; refuse options that it does not take."""
        run: Run = ctx.obj
        if run.flag("help"):
            run.print(self.get_help(ctx))
            return
        for name in run.given:
            if name not in EVERYWHERE and name not in self.options:
                raise wrong_words(f"Specified option '--{name}' is not supported in this command")

        ctx.args = self.in_order(ctx.args)
        path = ctx.command_path.split()[1:]
        run.enter(path, self.intent, usage=self.usage_line(ctx), arguments=ctx.args)
        self.check_arguments(run, ctx.args)
        run.admit()
        self.body(run, ctx.args)

    def in_order(self, words: list[str]) -> list[str]:
        """Return *words*; move leading NAME=VALUE to the end if only that fits the usage line."""
        if not words or "=" not in words[0] or not argument_error(self.usage_text, words):
            return words
        count = next((n for n, word in enumerate(words) if "=" not in word), len(words))
        moved = [*words[count:], *words[:count]]
        return words if argument_error(self.usage_text, moved) else moved

    def check_arguments(self, run: Run, words: list[str]) -> None:
        """Raise an error if an argument is missing or unexpected according to the usage line."""
        if text := argument_error(self.usage_text, words):
            brief = required_usage(run.usage)
            more = f"Usage: {run.usage}" if brief != run.usage else ""
            raise wrong_words(f"{text}: {brief}", hint=more)
        if "" in words and not _TAKES_EMPTY.search(self.usage_text):
            hint = f"Is a shell variable unset? Usage: {run.usage}"
            raise wrong_words(f"argument {words.index('') + 1} is empty", hint=hint)

    def usage_line(self, ctx: click.Context) -> str:
        """Return the usage line of the command."""
        parent = ctx.parent
        is_default = parent is not None and getattr(parent.command, "default", "") == self.name
        path = parent.command_path if parent is not None and is_default else ctx.command_path
        return f"{path} {self.usage_text}".strip()

    def collect_usage_pieces(self, ctx: click.Context) -> list[str]:
        """Return the part of the usage line after the command's name."""
        return [self.usage_text] if self.usage_text else []


def top_level_command(
    name: str,
    help: str,
    *,
    usage: str,
    body: VerbBody,
    options: Mapping[str, str] | tuple[str, ...] = (),
    intent: Intent = Intent.NONE,
) -> Command:
    """Return the command *name*, for a *body* whose docstring is not its *help*."""

    def command_body(run: Run, words: list[str]) -> None:
        body(run, words)

    command_body.__doc__ = help
    return Command(name, command_body, usage=usage, options=options, intent=intent)


class LazyCommands(MutableMapping[str, click.Command]):
    """The subcommands of a group by name. Their modules are imported on first use."""

    def __init__(self, level: CommandGroup) -> None:
        self._level = level
        self._loaded: dict[str, click.Command] = {}
        self._registered: set[ModuleType] = set()
        self._import_lock = RLock()
        """The prompt completes in a second thread, and each module must register only once."""
        self.package = ""

    def register(self, module: ModuleType, *sublevels: CommandGroup) -> None:
        """Have *module* add its commands, if it has any and has not added them yet."""
        if module not in self._registered and hasattr(module, "register"):
            self._registered.add(module)
            module.register(self._level, *sublevels)

    def _list_modules(self) -> list[str]:
        if not self.package:
            return []
        directories = import_module(self.package).__path__
        files = [file for directory in directories for file in os.listdir(directory)]
        return sorted(file.removesuffix(".py") for file in files if _MODULE_FILE.fullmatch(file))

    def _load_all(self) -> None:
        for module in self._list_modules():
            self.register(import_module(f"{self.package}.{module}"))
        self.package = ""

    def __getitem__(self, name: str) -> click.Command:
        with self._import_lock:
            # A command is usually in the module of its name, and then no other is imported.
            for module in sorted(self._list_modules(), key=lambda module: module != name):
                if name in self._loaded:
                    break
                self.register(import_module(f"{self.package}.{module}"))
            return self._loaded[name]

    def __setitem__(self, name: str, command: click.Command) -> None:
        self._loaded[name] = command

    def __delitem__(self, name: str) -> None:
        del self._loaded[name]

    def __iter__(self) -> Iterator[str]:
        with self._import_lock:
            self._load_all()
            return iter(list(self._loaded))

    def __len__(self) -> int:
        return sum(1 for _ in self)


class CommandGroup(WordsCommand, click.Group):
    """A group of commands (a "level"). The next word selects a subcommand, or the default runs."""

    def __init__(
        self,
        name: str,
        help: str,
        *,
        default: str = "",
        default_takes_words: bool = False,
        intent: Intent = Intent.NONE,
    ) -> None:
        """Create the level *name*; *default* is the command that runs if no word follows.

        With *default_takes_words*, it also runs if the next word is not a command. All commands
        of the level have its *intent*, in addition to their own.
        """
        self.intent = intent
        self.default = default
        self._default_takes_words = default_takes_words
        click.Group.__init__(self, name, help=help, add_help_option=False)
        self._lazy = LazyCommands(self)
        self.commands = self._lazy

    def add_package(self, package: str) -> None:
        """Add the commands of each module in *package* that has a function `register`."""
        self._lazy.package = package

    def add_module(self, module: ModuleType, *sublevels: CommandGroup) -> None:
        """Add the commands of *module* now; its function `register` also gets *sublevels*."""
        self._lazy.register(module, *sublevels)

    def verb(
        self,
        *names: str,
        usage: str = "",
        options: Mapping[str, str] | tuple[str, ...] = (),
        intent: Intent = Intent.NONE,
    ) -> Callable[[VerbBody], VerbBody]:
        """Return a decorator that registers a command; further *names* are hidden aliases."""

        def register(body: VerbBody) -> VerbBody:
            for index, name in enumerate(names):
                command = Command(name, body, usage=usage, options=options, intent=intent)
                command.hidden = index > 0
                self.add_command(command)
            return body

        return register

    def invoke(self, ctx: click.Context) -> object:
        """Run the command or level that the next word names."""
        run: Run = ctx.obj
        words = list(ctx.args)
        if words[:1] == ["help"] or (run.flag("help") and not words):
            run.print(self.get_help(ctx))
            return None

        command = self.get_command(ctx, words[0]) if words else None
        if command is not None:
            name = words[0]
            rest = words[1:]
        elif self.default and (not words or self.takes_default(words)):
            name = self.default
            rest = words
            command = self.get_command(ctx, name)
        else:
            raise self.unknown(ctx, words)
        assert command is not None, name

        run.enter(ctx.command_path.split()[1:], self.intent)
        sub = command.make_context(name, rest, parent=ctx)
        with sub:
            return command.invoke(sub)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the list of commands; the largest levels have it in groups."""
        shown = [name for name in self.list_commands(ctx) if not self.commands[name].hidden]
        if ctx.command_path.split()[1:] == [self.name] and self.name in LEVELS:
            formatter.write("\n" + "\n".join(listing(str(self.name), shown)) + "\n")
            return
        if self._default_takes_words:
            shown.remove(self.default)  # nobody types its name, and the usage shows its arguments
        # click would truncate long summaries; wrap them instead.
        summaries = [(name, self.commands[name].get_short_help_str(_SUMMARY_MAX)) for name in shown]
        with formatter.section("Commands"):
            formatter.write_dl(summaries)

    def format_usage(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the usage line, and that of the default command if it takes arguments."""
        super().format_usage(ctx, formatter)
        if self._default_takes_words:
            arguments = " ".join(self.commands[self.default].collect_usage_pieces(ctx))
            formatter.write_usage(ctx.command_path, arguments, prefix="   or: ")

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the options of the command that runs by default, then the commands."""
        if self.default:
            self.commands[self.default].format_options(ctx, formatter)
        self.format_commands(ctx, formatter)

    def takes_default(self, words: list[str]) -> bool:
        """Return whether *words* are arguments for the default command."""
        return self._default_takes_words

    def unknown(self, ctx: click.Context, words: list[str]) -> PcsxError:
        """Return the error for words that name no command of this level."""
        known = [name for name in self.list_commands(ctx) if not self.commands[name].hidden]
        listed = f"Available commands for '{ctx.command_path}': {', '.join(known)}."
        if not words:
            return wrong_words(f"'{ctx.command_path}' requires a subcommand", hint=listed)
        guess = hint_for_guess([*ctx.command_path.split()[1:], *words])
        hint = guess or hint_for_typo(words[0], known) or listed
        return wrong_words(f"unknown command '{ctx.command_path} {words[0]}'", hint=hint)

    def collect_usage_pieces(self, ctx: click.Context) -> list[str]:
        """Return the part of the usage line after the level's name."""
        return ["COMMAND ..."]
