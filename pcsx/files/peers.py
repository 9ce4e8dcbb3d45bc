"""Find the file services of the cluster's nodes, and send them a request."""

import socket
from collections.abc import Mapping
from typing import Final

from pcsx.client import Client
from pcsx.files.channel import Channel, ConnectionLost
from pcsx.protocol import FileAccess

_CONNECT_TIMEOUT_S: Final = 5.0


class FilePeers:
    """The nodes as the local daemon knows them now. Creating it needs the right to run code."""

    def __init__(self) -> None:
        with Client() as client:
            reply = client.call(FileAccess())

        self._nodes = {node["name"]: node for node in reply["nodes"]}
        self.me = reply["me"]
        self.config_version = reply["config_version"]
        self.online = [name for name, node in self._nodes.items() if node["is_online"]]
        self.offline = [name for name in self._nodes if name not in self.online]

    @property
    def others(self) -> list[str]:
        """The online nodes except this one."""
        return [name for name in self.online if name != self.me]

    def request(self, node: str, action: str, arguments: Mapping[str, object]) -> Channel:
        """Send a request to *node*, and return the connection; raise `ConnectionLost`."""
        channel = Channel(self._connect(node), node)
        try:
            channel.open_as_caller(_ask_for_key)
            channel.send({"action": action})
            channel.send(arguments)
        except BaseException:
            channel.close()
            raise
        return channel

    def _connect(self, name: str) -> socket.socket:
        if name not in self.online:
            raise ConnectionLost(f"{name} is not an online member of the cluster")

        node = self._nodes[name]
        reason = ""
        for host in node["hosts"]:
            try:
                return socket.create_connection((host, node["port"]), _CONNECT_TIMEOUT_S)
            except OSError as error:
                reason = error.strerror or str(error)

        hint = f"Allow TCP port {node['port']} between the nodes."
        raise ConnectionLost(f"cannot connect to {name} ({reason})", hint)


def _ask_for_key(challenge: bytes) -> bytes:
    with Client() as client:
        return bytes.fromhex(client.call(FileAccess(challenge.hex()))["key"])
