"""`pcsx witness`: a vote from outside of the clusters. Its code is imported only when it runs."""

from __future__ import annotations

from importlib import import_module

import click

from pcsx.shell.core.run import Run


@click.command(
    "witness",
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
    """Vote in clusters from a machine outside of them, so that one half of two may go on.

    Without a subcommand it runs in the foreground and serves any number of clusters. token prints a
    token that admits one cluster, once; tokens shows the valid ones, and revoke ID ends one. status
    shows the clusters; forget UUID removes one. Votes are on disk before they are sent. A witness
    that has lost its state directory therefore counts as a new one, and has to be added again. For
    its options: pcsx witness --help

    \b
    Example: on the third machine
        pcsx witness
        pcsx witness token
    Example: on a node of the cluster
        pcsx quorum witness add TOKEN
    """
    run.exit_status = int(import_module("pcsx.daemon.main").witness_main(list(arguments)))
