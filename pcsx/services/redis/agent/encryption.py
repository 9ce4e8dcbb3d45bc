"""Replicate with TLS, on a port of its own. Clients and the agent keep using the ordinary port.

Each server publishes that port and its certificate through the cluster. A replica trusts only its
primary's certificate, and then logs in with its password. A server whose file has a `tls-port`
keeps the administrator's port, certificates and CA instead.
"""

import contextlib
from typing import Final

from pcsx.services.ocf.call import ActionFailed, get_parameter
from pcsx.services.ocf.files import read, write
from pcsx.services.ocf.tls import provide_certificate, wants_tls
from pcsx.services.redis.config import choose_tls_port, value_of

from .client import LocalClient, Rejected
from .cluster import SharedState, TlsOffer
from .process import YES_NO, ServerProcess

MANAGED_SETTINGS: Final = (
    "tls-cert-file",
    "tls-key-file",
    "tls-ca-cert-file",
    "tls-auth-clients",
    "tls-replication",
)
"""What a running server may have without its file."""


class ReplicationTls:
    """The TLS settings of the local server. `CONFIG SET` makes them without a restart."""

    def __init__(self, server: ServerProcess, client: LocalClient, cluster: SharedState) -> None:
        self._server = server
        self._client = client
        self._cluster = cluster
        self._key_file = f"{server.data}/pcsx-tls-{server.port}.pem"
        self._trusted_file = f"{server.data}/pcsx-tls-{server.port}.trusted"

        # CONFIG REWRITE copies the agent's settings into the file.
        self._is_in_file = value_of(server.settings, "tls-cert-file") == self._key_file
        has_port = value_of(server.settings, "tls-port", "0") != "0"
        self._has_own_setup = has_port and not self._is_in_file

    def prepare_start(self) -> None:
        """Create the files without which the server would not start, as after a restore."""
        if self._is_in_file:
            self._provide_files()

    def offer(self) -> str:
        """Accept replicas with TLS if that is wanted, and publish how. Return the fault, if any."""
        if not wants_tls():
            return ""

        try:
            offer = self._listen()
        except (Rejected, OSError) as error:
            self._cluster.publish_tls_offer(None)
            return f"cannot accept replicas with TLS ({error})"

        self._cluster.publish_tls_offer(offer)
        return ""

    def _listen(self) -> TlsOffer:
        if self._has_own_setup:
            return TlsOffer(value_of(self._server.settings, "tls-port"), certificate="")

        certificate = self._provide_files()
        port = get_parameter("tls_port") or choose_tls_port(self._server.port)
        if self._client.running_settings("tls-port") != {"tls-port": [port]}:
            self._set("tls-cert-file", self._key_file)
            self._set("tls-key-file", self._key_file)
            self._set("tls-ca-cert-file", self._trusted_file)
            self._set("tls-auth-clients", "no")
            self._set("tls-port", port)
        return TlsOffer(port, certificate)

    def _provide_files(self) -> str:
        certificate = provide_certificate(self._key_file)
        if not read(self._trusted_file):  # Redis rejects an empty one
            write(self._trusted_file, certificate)
        return certificate

    def prepare_encrypted_link(self, primary: str) -> str:
        """Make the next connection to *primary* use TLS, and return its port; "" if it cannot."""
        offer = self._cluster.read_tls_offers().get(primary)
        if offer is None:
            return ""

        try:
            is_new = offer.certificate not in ("", read(self._trusted_file))
            if is_new and not self._has_own_setup:
                write(self._trusted_file, offer.certificate)
                self._set("tls-ca-cert-file", self._trusted_file)  # this reloads it
            self._choose_transport(uses_tls=True)
        except Rejected, OSError:
            return ""
        return offer.port

    def prepare_clear_link(self) -> str:
        """Make the next connection to a primary use no TLS, and return its port."""
        with contextlib.suppress(ActionFailed):  # without CONFIG, TLS has never been turned on
            self._choose_transport(uses_tls=False)
        return self._server.port

    def _choose_transport(self, *, uses_tls: bool) -> None:
        running = self._client.running_settings("tls-replication")
        if value_of(running, "tls-replication", "no") != YES_NO[uses_tls]:
            self._set("tls-replication", YES_NO[uses_tls])

    def _set(self, name: str, value: str) -> None:
        self._client.call("CONFIG", "SET", name, value)
