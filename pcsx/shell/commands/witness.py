"""`pcsx witness`: run a tie-breaking voter outside the cluster, importing its code only on use."""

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
    """Run a witness, which gives other clusters a tie-breaking vote.

    Without a subcommand, the witness runs in the foreground and serves any number of clusters.
    `token` prints a single-use token for registering a cluster, `tokens` lists the valid
    tokens, and `revoke ID` revokes one. `status` lists the clusters, and `forget UUID` removes one.
    The witness records each vote on disk before sending it. If it loses its state directory, it is
    treated as a new witness and must be added again. To see all options, run: pcsx witness --help

    \b
    Example: on the third machine
        pcsx witness
        pcsx witness token
    Example: on a cluster node
        pcsx quorum witness add TOKEN
    """
    main = import_module("pcsx.daemon.io.witness_main").witness_main
    run.set_exit_status(int(main(list(arguments), run.acts)))
