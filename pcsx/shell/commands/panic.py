"""`pcsx panic`: run by a crash kernel, so that the other nodes fence this machine at once."""

from __future__ import annotations

from importlib import import_module

import click

from pcsx.shell.core.run import Run


@click.command("panic", context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--file",
    "path",
    metavar="FILE",
    help="The daemon's file; by default, see panic_file in its settings.",
)
@click.option("--config", metavar="FILE", help="The daemon's settings: /etc/pcsx/pcsx.toml.")
@click.option("--force", is_flag=True, help="Send the message although this is not a crash kernel.")
@click.pass_obj
def command(run: Run, path: str | None, config: str | None, force: bool) -> None:
    """Report from a crash kernel to the other nodes that this machine's kernel has panicked.

    The other nodes then fence this machine at once, without waiting for the usual silence. The
    daemon prepares the message in a file if its setting panic_file names one. kdump calls this
    command, or the script in contrib/kdump if there is no Python. Outside of a crash kernel the
    command is refused: the other nodes would fence a node that works.

    \b
    Example: in a crash kernel whose root file system is that of the machine
        pcsx panic
    """
    if not run.acts("tell the other nodes that this kernel has panicked"):
        return
    send = import_module("pcsx.daemon.main").report_panic
    sent, all = send(path, config, force=force or run.flag("force"))
    run.give({"told": sent, "addresses": all})
    run.print(f"Sent the message to {sent} of {all} addresses.")
    if not sent:
        run.exit_status = 1
