"""`pcsx daemon`: run the cluster daemon in the foreground, importing its code only on use."""

from importlib import import_module

import click

from pcsx.shell.core.run import Run


@click.command(
    "daemon",
    context_settings={
        "ignore_unknown_options": True,
        "allow_extra_args": True,
        "help_option_names": [],
    },
    add_help_option=False,
)
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED)
@click.pass_obj
def command(run: Run, arguments: tuple[str, ...]) -> None:
    """Run the cluster daemon in the foreground.

    For its options, run: pcsx daemon --help

    \b
    Example: with a specific settings file
        pcsx daemon --config /etc/pcsx/pcsx.toml
    """
    if run.acts("run the daemon"):
        run.set_exit_status(int(import_module("pcsx.daemon.main").main(list(arguments))))
