"""`pcsx panic`: run by a crash kernel, so that the other nodes fence this machine at once."""

from importlib import import_module

import click

from pcsx.shell.core.run import Run


@click.command("panic", context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--file",
    "path",
    metavar="FILE",
    help="The file that contains the panic messages. The default is panic_file in pcsx.toml.",
)
@click.option(
    "--config", metavar="FILE", help="The settings file. The default is /etc/pcsx/pcsx.toml."
)
@click.option("--force", is_flag=True, help="Send the message even if this is not a crash kernel.")
@click.pass_obj
def command(run: Run, path: str | None, config: str | None, force: bool) -> None:
    """Report a kernel panic to the other nodes from the crash kernel.

    The other nodes then fence this machine immediately, without waiting for the heartbeat timeout.
    The daemon prepares the message in advance if panic_file is set in pcsx.toml. kdump runs this
    command, or the script in contrib/kdump if the crash kernel has no Python. The command refuses
    to run outside a crash kernel, because the other nodes would fence a healthy node.

    \b
    Example: in a crash kernel that mounts the machine's root file system
        pcsx panic
    """
    if not run.acts("notify the other nodes that this kernel has panicked"):
        return
    send = import_module("pcsx.daemon.main").report_panic
    sent, total = send(path, config, force=force or run.flag("force"))
    run.give({"told": sent, "addresses": total})
    run.print(f"Sent the message to {sent} of {total} addresses.")
    if not sent:
        run.set_exit_status(1)
