"""The `hetzner` command group."""

from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
lazy from pcsx.shell.services.hetzner.commands import device

command = CommandGroup(
    "hetzner",
    """Fence nodes and move addresses through the Hetzner Cloud API. This is experimental.

    \b
    Example:
        pcsx hetzner enable
    """,
)


@command.verb("enable")
def enable(run: Run, words: list[str]) -> None:
    """Use Hetzner Cloud for fencing, and for the addresses of new services.

    The command needs an API token with read and write permission. It takes the token from
    HCLOUD_TOKEN, or else asks for it, or reads it from stdin. It finds each node's server by its
    addresses, creates the fence device, turns fencing on, and tests the device from every node.

    If the device exists, the command keeps its token, and finds the servers again. Run it after you
    have restored the cluster on other servers. --force skips nodes that are not in the project.
    HCLOUD_ENDPOINT selects another URL for the API.

    \b
    Example:
        pcsx hetzner enable
        pcsx hetzner enable </root/token
    """
    run.live_only("it asks each node")
    device.configure(run, device.read_credentials(run) or device.ask_for_credentials())


@command.verb("token")
def token(run: Run, words: list[str]) -> None:
    """Replace the API token, without restarting any service.

    The command takes the new token from HCLOUD_TOKEN, or else asks for it, or reads it from stdin.
    It changes nothing unless the token can control the servers of all nodes. Revoke the old token
    afterwards.

    \b
    Example:
        pcsx hetzner token
    """
    run.live_only("it asks each node")
    device.configure(run, device.ask_for_new_token(run))
