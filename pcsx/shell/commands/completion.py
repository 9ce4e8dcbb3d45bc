"""`pcsx completion`: scripts that complete commands of pcsx in bash, zsh and fish."""

import click

from pcsx.change.intent import Intent
from pcsx.shell.core.args import wrong_words
from pcsx.shell.core.words import Command
lazy from pcsx.shell.completion.reply import replies
lazy from pcsx.shell.completion.scripts import SHELLS, script
lazy from pcsx.shell.core.run import Run


def completion(run: Run, words: list[str]) -> None:
    """Print the completion script for a shell.

    The script completes every command and option. It gets the ids of resources, nodes and
    constraints from the running cluster, or from the file given with `-f`.

    \b
    Example: enable completion in the current bash session
        source <(pcsx completion bash)
    Example: enable completion permanently in fish
        pcsx completion fish > /etc/fish/completions/pcsx.fish
    """
    root = click.get_current_context().find_root().command
    assert isinstance(root, click.Group)
    if words[:1] == ["reply"]:
        for offer in replies(root, words[1:]):
            run.print(offer.text)
        return
    if len(words) != 1 or words[0] not in SHELLS:
        raise wrong_words("missing argument: the name of a shell", hint=f"Usage: {run.usage}")
    run.print(script(root, words[0]).rstrip("\n"))


class _Completion(Command):
    """The command `completion`. Its subcommand `reply` takes the words of another command line."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Pass the words after `reply` through unparsed, since they are another command line."""
        if args[:1] == ["reply"]:
            ctx.args = list(args)
            return ctx.args
        return super().parse_args(ctx, args)

    def check_arguments(self, run: Run, words: list[str]) -> None:
        """Check the number of arguments, except for `reply`, which takes any number."""
        if words[:1] != ["reply"]:
            super().check_arguments(run, words)


command: click.Command = _Completion(
    "completion", completion, usage="bash|zsh|fish", intent=Intent.READS, options={}
)
