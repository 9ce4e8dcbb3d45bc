"""`pcsx cluster cipher`: show the cluster's cipher suite, and change it while services run."""

from typing import Final

from pcsx.change.intent import Intent
from pcsx.client import Client
from pcsx.errors import NoQuorum, TimedOut
from pcsx.protocol import CipherSet, CipherStatus
from pcsx.replies import CipherReply
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.procedures.setup import connect
from pcsx.system.polling import poll

WAIT_S: Final = 120
"""How long `set` waits for the change to complete, unless --wait is given."""
_STAGES: Final = {
    "prepare": "A change to {} is in progress. Both cipher suites are accepted.",
    "overlap": "The change to {} is not complete. The previous cipher suite is still accepted.",
}


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    group = CommandGroup(
        "cipher", "Show or change the cipher suite, for example for FIPS mode.", default="status"
    )
    group.verb("set", usage="default|fips")(set_suite)
    group.verb("status", intent=Intent.READS)(show_suite)
    level.add_command(group)


def set_suite(run: Run, words: list[str]) -> None:
    """Change the cluster's cipher suite while all services keep running.

    The fips cipher suite uses only P-256, AES-GCM and SHA-256. Switch to it before you enable FIPS
    mode on any machine. All nodes, remote nodes and the witness must be online. The command returns
    once the cluster accepts only the new cipher suite. If a machine goes down in the meantime, the
    change waits until the machine is back. While the change is still waiting in its first stage,
    you can cancel it by setting the previous cipher suite again.

    \b
    Example:
        pcsx cluster cipher set fips
    """
    client = connect(run)
    suite = words[0]
    run.mark_changed_if(bool(client.call(CipherSet(suite))["changed"]))
    status = _wait_until_settled(client, suite, run.wait_s or WAIT_S)
    run.give(status)
    verb = "now uses" if run.changed else "uses"
    run.print(f"The cluster {verb} the cipher suite {suite} ({status['algorithms']}).")


def _wait_until_settled(client: Client, suite: str, limit_s: float) -> CipherReply:
    waits = ""
    for _ in poll(limit_s, 0.3):
        try:
            status = client.call(CipherStatus())
        except NoQuorum:  # a new leader is being elected, and continues the change
            continue
        if (status["suite"], status["stage"]) == (suite, "settled"):
            return status
        waits = "".join(f"{line} " for line in _describe_waits(status))

    hint = (
        f"{waits}The change will continue automatically. To see its progress, run: pcsx cluster "
        "cipher status"
    )
    raise TimedOut("changing the cipher suite", limit_s, hint)


def show_suite(run: Run, words: list[str]) -> None:
    """Show the cluster's cipher suite, and the progress of any change to it.

    \b
    Example:
        pcsx cluster cipher status
    """
    status = connect(run).call(CipherStatus())
    run.give(status)
    run.print(f"Cipher suite: {status['suite']} ({status['algorithms']})")
    if status["stage"] in _STAGES:
        run.print(_STAGES[status["stage"]].format(target=status["target"]))
        for line in _describe_waits(status):
            run.print(line)


def _describe_waits(status: CipherReply) -> list[str]:
    if not status["quorate"]:
        return ["Waiting for quorum."]
    return [f"Waiting for {name}, which {why}." for name, why in status["waits_for"].items()]
