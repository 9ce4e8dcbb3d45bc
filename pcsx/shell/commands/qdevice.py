"""`pcsx qdevice`: pcs's commands for the host of a quorum device. pcsx has witnesses instead."""

from typing import Final

from pcsx.change.intent import Intent
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.foreign import unsupported

command = CommandGroup(
    "qdevice",
    """Explain how to add a witness, which replaces Corosync's quorum device.

    \b
    Example: on a third machine
        pcsx witness
    Example: on a cluster node
        pcsx quorum witness add TOKEN
    """,
    intent=Intent.LOCAL,
)
CLIENT = CommandGroup("net-client", "Quorum device certificates, which pcsx does not use.")
CLIENT.hidden = True
command.add_command(CLIENT)


@CLIENT.verb("destroy", usage="")
def client_destroy(run: Run, words: list[str]) -> None:
    """Do nothing, because pcsx does not use quorum device certificates.

    \b
    Example:
        pcsx qdevice net-client destroy
    """
    run.mark_no_change()


_SERVICE: Final = "pcsx-witness.service"
unsupported.register(
    command,
    {
        "setup": (
            "pcsx does not support Corosync's quorum device. Use a witness instead",
            "On the third machine, run pcsx witness and pcsx witness token. Then, on this node, "
            "run pcsx quorum witness add TOKEN.",
        ),
        "status": (
            "the status of a witness is available only on the witness host",
            "On the witness host, run: pcsx witness status",
        ),
        "destroy": (
            "clusters must be removed from a witness one at a time",
            "On the witness host, run pcsx witness forget UUID, then systemctl disable --now "
            "pcsx-witness",
        ),
        **{
            verb: (
                f"a witness runs as a systemd service on a separate machine ({_SERVICE})",
                f"On the witness host, run: systemctl {action} pcsx-witness",
            )
            for verb, action in (
                ("start", "start"),
                ("stop", "stop"),
                ("kill", "kill -s KILL"),
                ("enable", "enable"),
                ("disable", "disable"),
            )
        },
    },
)
