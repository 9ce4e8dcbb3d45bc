"""The agent that points a floating IP or an alias IP at this node.

An idle cluster must leave nine tenths of the project's 3,600 requests an hour to others:

    the fence device's monitor                          30
    locating all addresses                             120
    each node: its power state 6, its token 7, lists 3  16, so 160 for ten nodes
"""

import hashlib
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from functools import cached_property
from ipaddress import ip_address
from typing import Final

from pcsx.catalog.model import UNAVAILABLE
from pcsx.services.hetzner.agent.addresses import (
    AliasAddress,
    CloudAddress,
    FloatingAddress,
    is_alias,
)
from pcsx.services.hetzner.agent.api import ApiBusy, HetznerApi, HetznerError, TransientError
from pcsx.services.hetzner.agent.cache import AnswerCache
from pcsx.services.hetzner.agent.cluster import CloudSettings, alias_lock, read_settings
from pcsx.services.hetzner.agent.identity import require_own_server
from pcsx.services.hetzner.agent.project import CloudServer, HetznerProject, poll_interval_s
from pcsx.services.hetzner.agent.secret import resolve_token
from pcsx.services.hetzner.config import ENABLE_COMMAND
from pcsx.services.ocf.call import NOT_CONFIGURED, NOT_INSTALLED, ActionFailed, get_parameter
from pcsx.services.virtual_ip.agent.route.actions import run_action
from pcsx.services.virtual_ip.agent.route.mover import (
    AddressLocation,
    Mover,
    MoverRefused,
    MoverUnavailable,
)

LOOK_INTERVAL_S: Final = 30
"""How often the cluster locates one of its addresses."""
PROOF_S: Final = 5
"""How long a proof of the token counts. The check before a move must notice an outage."""
PATIENCE_S: Final = 3.0
BUSY_LIMIT_S: Final = 45.0
"""How long a move waits for other actions, such as the power-on of the fenced server."""


@contextmanager
def _as_mover_error() -> Iterator[None]:
    try:
        yield
    except TransientError as error:
        raise MoverUnavailable(str(error)) from None
    except HetznerError as error:
        raise MoverRefused(str(error)) from None


class HetznerMover(Mover):
    """Moves *address* to the server of *node*."""

    def __init__(self, address: str, node: str, settings: CloudSettings) -> None:
        self.address = address
        self.look_interval_s = LOOK_INTERVAL_S * max(1, len(settings.addresses))
        self._node = node
        self._settings = settings

        own_settings = f"{settings.url} {settings.token} {settings.server_ids.get(node)}"
        self.settings_digest = hashlib.sha256(own_settings.encode(errors="replace")).hexdigest()

    def locate(self) -> AddressLocation:
        with _as_mover_error():
            return self._cloud_address.locate()

    def move(self) -> None:
        has_rivals = is_alias(self.address) and sum(map(is_alias, self._settings.addresses)) > 1
        with _as_mover_error(), alias_lock() if has_rivals else nullcontext("") as refusal:
            if refusal:
                self.move_warning = f"it was moved without the cluster's lock ({refusal})"

            began = time.monotonic()
            while True:
                try:
                    return self._cloud_address.move()
                except ApiBusy:
                    waited_s = time.monotonic() - began
                    if waited_s > BUSY_LIMIT_S:
                        raise
                # Each attempt takes several requests.
                time.sleep(0.2 + 2 * poll_interval_s(waited_s))

    def prove(self) -> None:
        with _as_mover_error():
            own = self._cache.get("own-server", CloudServer, self._prove_token, PROOF_S)
            self._cloud_address.check(own)

    def _prove_token(self) -> CloudServer:
        """Return this node's server, if the token can change it."""
        return require_own_server(self._project.check_write_access(self._own_id))

    @cached_property
    def _own_id(self) -> int:
        if self._node not in self._settings.server_ids:
            raise HetznerError(f"no server ID is recorded for {self._node}; run {ENABLE_COMMAND}")
        return self._settings.server_ids[self._node]

    @cached_property
    def _token(self) -> str:
        return resolve_token(self._settings.device, self._settings.token)

    @cached_property
    def _project(self) -> HetznerProject:
        return HetznerProject(HetznerApi(self._settings.url, self._token, patience_s=PATIENCE_S))

    @cached_property
    def _cache(self) -> AnswerCache:
        return AnswerCache(f"{self._settings.url} {self._token} {self._own_id}")

    @cached_property
    def _cloud_address(self) -> CloudAddress:
        kind = AliasAddress if is_alias(self.address) else FloatingAddress
        server_ids = self._settings.server_ids
        return kind(self.address, self._project, self._cache, self._own_id, server_ids)


def _create_mover() -> Mover:
    try:
        address = str(ip_address(get_parameter("ip")))
    except ValueError:
        text = f"ip={get_parameter('ip')} is not a valid IP address"
        raise ActionFailed(text, NOT_CONFIGURED) from None

    try:
        settings = read_settings()
    except ActionFailed as failure:
        raise ActionFailed(f"cannot read the configuration ({failure})", UNAVAILABLE) from None
    if settings is None:
        text = f"the cluster has no token for Hetzner Cloud; run {ENABLE_COMMAND}"
        raise ActionFailed(text, NOT_INSTALLED)

    return HetznerMover(address, get_parameter("CRM_meta_on_node"), settings)


def main(action: str) -> int:
    """Run *action*, and return its exit status."""
    return run_action(action, _create_mover, f"{os.path.dirname(__file__)}/metadata.xml")
