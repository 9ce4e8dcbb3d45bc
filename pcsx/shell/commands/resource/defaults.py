"""`resource defaults` and `resource op defaults`: default meta attributes and operation options.

Both have the same subcommands, so each is built by a function that takes the kind of defaults.
"""

from typing import Final

from pcsx.change.intent import Intent
from pcsx.cib.edit import defaults as edit
from pcsx.cib.edit import rules
from pcsx.errors import Finding
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup, VerbBody
from pcsx.values import parse_score
lazy from pcsx.shell.output.defaults import show_defaults

OVERRIDDEN: Final = (
    "Defaults do not apply to resources which override them with their own defined values"
)
SHOW_OPTIONS: Final = {
    "all": "Include sets whose rules have expired.",
    "full": "Also show ids.",
    "no-expire-check": "Do not check whether rules have expired.",
    "output-format": "The output format: text, cmd or json.",
    "show-secrets": "Show passwords in clear text.",
}


class _Defaults(CommandGroup):
    """The command `defaults`: alone it shows default values, with NAME=VALUE it sets them."""

    def takes_default(self, words: list[str]) -> bool:
        return all("=" in word for word in words)


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    register_for(level, operations_too=False)


def register_for(level: CommandGroup, *, operations_too: bool) -> None:
    """Add the command `defaults` to *level*, for resources or for operations."""
    kind = edit.OPERATIONS if operations_too else edit.RESOURCES
    what = "operations" if operations_too else "resources"
    group = _Defaults(
        "defaults",
        f"Show and set default values for all {what}.",
        default="config",
        intent=Intent.CONFIG,
    )
    show = _show_command(kind)
    group.verb("config", usage="[NAME=VALUE]...", options=SHOW_OPTIONS)(show)
    group.verb("update", usage="[NAME=VALUE]...")(_update_command(kind))
    sets = CommandGroup("set", f"Create, change and delete sets of default values for {what}.")
    sets.verb("create", usage="[id=ID] [score=SCORE] [meta NAME=VALUE...] [rule EXPRESSION]")(
        _create_command(kind)
    )
    sets.verb("update", usage="ID meta NAME=VALUE...")(_update_set_command(kind))
    sets.verb("delete", "remove", usage="[ID]...", intent=Intent.DELETES)(_delete_command(kind))
    group.add_command(sets)
    level.add_command(group)


def _with_help(body: VerbBody, doc: str) -> VerbBody:
    body.__doc__ = doc
    return body


def _command_path(kind: str) -> str:
    return "op defaults" if kind == edit.OPERATIONS else "defaults"


def _example(kind: str) -> str:
    return "timeout=60s" if kind == edit.OPERATIONS else "resource-stickiness=100"


def _show_command(kind: str) -> VerbBody:
    def show(run: Run, words: list[str]) -> None:
        if words:
            _set_defaults(run, kind, words)
            return

        show_defaults(run, kind)

    return _with_help(
        show,
        "Show the default values, or set them if you specify NAME=VALUE.\n\n\nExample:\n    pcsx "
        f"resource {_command_path(kind)} config",
    )


def _update_command(kind: str) -> VerbBody:
    def update(run: Run, words: list[str]) -> None:
        _set_defaults(run, kind, words)

    return _with_help(
        update,
        "Set default values; an empty value removes a default.\n\n\b\n"
        f"Example:\n    pcsx resource {_command_path(kind)} update {_example(kind)}",
    )


def _set_defaults(run: Run, kind: str, words: list[str]) -> None:
    values = args.pairs(words)
    run.warn(OVERRIDDEN, code="defaults-overridden")
    run.change(lambda base: edit.update(base, kind, values))


def _create_command(kind: str) -> VerbBody:
    def create(run: Run, words: list[str]) -> None:
        parts = args.sections(words, ("meta", "rule"), once=("meta", "rule"))
        options = args.pairs(parts[""][0])
        meta = args.pairs(args.flat(parts.get("meta")))
        run.judge(_check_set_options(options))

        rule = None
        expression = args.flat(parts.get("rule"))
        if expression:
            operations = kind == edit.OPERATIONS
            rule = rules.parse(
                expression, agents=True, operations=operations, nodes=operations, text=True
            )

        run.warn(OVERRIDDEN, code="defaults-overridden")
        run.change(
            lambda base: edit.create(
                base,
                kind,
                meta,
                id=options.get("id", ""),
                score=options.get("score", ""),
                rule=rule,
            )
        )

    return _with_help(
        create,
        "Create a set of default values, optionally with a rule that limits where it applies.\n\n"
        "\nExample:\n    pcsx resource defaults set create meta priority=2 rule resource "
        "ocf:heartbeat:IPaddr2",
    )


def _check_set_options(options: dict[str, str]) -> list[Finding]:
    faults = [
        Finding.error(
            "set-option", name, f"invalid option '{name}', allowed options are: 'id', 'score'"
        )
        for name in sorted(set(options) - {"id", "score"})
    ]
    score = options.get("score")
    if score is not None and parse_score(score) is None:
        faults.append(
            Finding.error(
                "score", score, f"invalid score '{score}', use integer or INFINITY or -INFINITY"
            )
        )
    return faults


def _update_set_command(kind: str) -> VerbBody:
    def update_set(run: Run, words: list[str]) -> None:
        parts = args.sections(words[1:], ("meta",), once=("meta",))
        if args.flat(parts[""]):
            raise args.misused(run.usage)
        values = args.pairs(args.flat(parts.get("meta")))
        run.warn(OVERRIDDEN, code="defaults-overridden")
        run.change(lambda base: edit.update_set(base, kind, words[0], values))

    return _with_help(
        update_set,
        "Change values in a set of default values; an empty value removes one.\n\n\b\n"
        f"Example:\n    pcsx resource {_command_path(kind)} set update my-set meta "
        f"{_example(kind)}",
    )


def _delete_command(kind: str) -> VerbBody:
    def delete(run: Run, words: list[str]) -> None:
        run.change(lambda base: edit.delete_sets(base, kind, words))

    return _with_help(
        delete,
        "Delete sets of default values, by their ids.\n\n\b\n"
        f"Example:\n    pcsx resource {_command_path(kind)} set delete my-set",
    )
