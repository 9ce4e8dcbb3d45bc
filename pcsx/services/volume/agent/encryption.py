"""Encrypt and authenticate a mirror's traffic with the kernel's IPsec.

Policies make the kernel drop whatever is not protected on the mirror's TCP port, so a link without
keys carries nothing. On the wire, all packets are UDP between that port number of both nodes.
"""

import contextlib
import errno
import fcntl
import hashlib
import json
import os
import re
import socket
import time
from collections.abc import Iterator
from typing import Final, NamedTuple

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove, write
from pcsx.services.ocf.tools import call_tool, publish_attribute, wake_peers
from pcsx.services.volume.settings import RUN_DIRECTORY
from pcsx.system import agent_key

from .closed_connections import discard_unsent_data
from .esp_socket import hold_socket, release_socket
from .ipsec import KEY_BYTES, Ipsec, IpsecPolicy, SecurityAssociation, family_of
from .key_exchange import NONCE_BYTES, KeyMemory, LinkEnds, LinkOffer, plan_keys
from .port_filter import check_filter, close_port, open_port

TRUST_FILE: Final = "/etc/pcsx/trust-local-users"
_DIRECTORY: Final = f"{RUN_DIRECTORY}/.links"
_PROBE_PORT: Final = 1
_NO_NFTABLES: Final = (errno.EOPNOTSUPP, errno.EPROTONOSUPPORT, errno.EAFNOSUPPORT)


class MirrorLink(NamedTuple):
    """The connection of the volume *name* from the *address* of *node*. There may be no *peer*."""

    name: str
    port: int
    node: str
    address: str
    peer: str = ""
    peer_address: str = ""


class MirrorLinkState(NamedTuple):
    """How far a link has come. In no state does it carry clear text."""

    has_keys: bool = False
    """Whether each end can decrypt what the other sends."""
    fault: str = ""
    """What an administrator must fix on this node, if anything."""


class _Notes(NamedTuple):
    """What one call leaves for the next. It has no secret, and does not survive a reboot."""

    keys: KeyMemory = KeyMemory()
    socket_holder: int = 0


def protect(
    link: MirrorLink, *, encrypts: bool = True, drops_clear_text: bool = True
) -> MirrorLinkState:
    """Drop all clear text on the link's port, and take the next step towards agreed keys.

    Raise `ActionFailed` if the port is not protected. DRBD must then not use it. The options put
    off either half, for a connection that is in use in clear text.
    """
    ends = LinkEnds(link.name, link.port, _pack(link.address), _pack(link.peer_address))
    if ends.peer and len(ends.peer) != len(ends.local):
        raise ActionFailed(f"this node and {link.peer} must both use IPv4, or both IPv6")

    ipsec = Ipsec(_reqid(link.name))
    try:
        with _locked(link.name):
            if not os.path.exists(_notes_path(link.name)):
                write(_notes_path(link.name), "")  # `unprotect` goes by this file

            # Those for a former peer stay, because DRBD may still be sending to it.
            for policy in _list_policies(ends) - ipsec.list_policies():
                if drops_clear_text if policy.is_inbound else encrypts:
                    ipsec.add_policy(policy)

            filter_fault = _keep_users_out(ends)
            try:
                state = _update_keys(link, ends, ipsec)
            except OSError as error:
                return MirrorLinkState(fault=_explain(error))
            return state._replace(fault=state.fault or filter_fault)
    except FileExistsError:
        text = f"port {link.port} already has another IPsec policy; see: ip xfrm policy"
        raise ActionFailed(text) from None
    except OSError as error:
        raise ActionFailed(_explain(error)) from None


def has_received(link: MirrorLink) -> bool:
    """Return whether an encrypted packet has arrived from the peer. Raise `OSError`."""
    packets = Ipsec(_reqid(link.name)).list_associations()
    return any(count for sa, count in packets.items() if sa.source == _pack(link.peer_address))


def send_probe(link: MirrorLink) -> None:
    """Send the peer one encrypted packet, which opens a connection to a port that nobody uses."""
    ipsec = Ipsec(_reqid(link.name))
    local = _pack(link.address)
    peer = _pack(link.peer_address)
    policy = IpsecPolicy(False, source=local, destination=peer, destination_port=_PROBE_PORT)

    # Another link may be probing now. The next call tries again.
    with contextlib.suppress(OSError), socket.socket(family_of(local)) as probe:
        ipsec.add_policy(policy)
        try:
            probe.setblocking(False)
            probe.bind((link.address, 0))
            probe.connect_ex((link.peer_address, _PROBE_PORT))
        finally:
            ipsec.delete_policy(policy)


def check_kernel(name: str, address: str) -> None:
    """Raise `ActionFailed` unless the kernel could protect a link from this node's *address*."""
    ipsec = Ipsec(_reqid(name))
    unused = SecurityAssociation(_pack(address), _pack(address), spi=_reqid(name))
    try:
        ipsec.delete_association(unused)
        ipsec.add_association(unused, os.urandom(KEY_BYTES), port=1)
        ipsec.delete_association(unused)
    except OSError as error:
        raise ActionFailed(_explain(error)) from None

    try:
        check_filter(len(unused.source))
    except OSError as error:
        if fault := _explain_open_port(error.errno or 0):
            raise ActionFailed(fault) from None


def unprotect(name: str, *, allows_clear_text: bool = False) -> None:
    """Undo `protect`, if it has been called. DRBD must not use the port, unless in clear text."""
    if not os.path.exists(_notes_path(name)):
        return

    # What cannot be removed keeps dropping packets. That is no reason to fail a stop.
    with contextlib.suppress(OSError), _locked(name):
        release_socket(name)
        open_port(name)

        ipsec = Ipsec(_reqid(name))
        for association in ipsec.list_associations():
            ipsec.delete_association(association)

        policies = ipsec.list_policies()
        for policy in policies:
            if not policy.is_inbound and not allows_clear_text:
                discard_unsent_data(policy)
        for policy in policies:
            ipsec.delete_policy(policy)
        remove(_notes_path(name))

    with contextlib.suppress(ActionFailed):
        publish_attribute(_attribute(name), "")


def _keep_users_out(ends: LinkEnds) -> str:
    """Close the port to this node's users, and return the fault if that fails."""
    marker = f"{_DIRECTORY}/no-nftables"
    if os.path.exists(marker):
        return _explain_open_port(errno.EOPNOTSUPP)

    try:
        close_port(ends)
    except OSError as error:
        # Each further attempt would make the kernel run modprobe.
        if error.errno in _NO_NFTABLES:
            write(marker, "")
        return _explain_open_port(error.errno or 0)
    return ""


def _explain_open_port(number: int) -> str:
    """Return the fault for the filter's error *number*, unless the administrator accepts it."""
    if number not in _NO_NFTABLES:
        return f"cannot close the mirror's port to this node's users ({os.strerror(number)})"
    if os.path.exists(TRUST_FILE):
        return ""
    return (
        "the kernel has no nftables, so local users and containers could write to the mirror; use "
        f"another kernel, or if you trust them, create the file {TRUST_FILE}"
    )


def _explain(error: OSError) -> str:
    if error.filename:
        return f"cannot encrypt the mirror ({error.filename}: {error.strerror})"
    return (
        f"cannot encrypt the mirror ({error.strerror}); use a kernel with IPsec "
        "(modules xfrm_user, esp4 or esp6, and gcm), or encryption=none"
    )


def _list_policies(ends: LinkEnds) -> set[IpsecPolicy]:
    """Return the policies for DRBD's server, from and to any host, and for its client."""
    policies = {
        IpsecPolicy(is_inbound=True, destination=ends.local, destination_port=ends.port),
        IpsecPolicy(is_inbound=False, source=ends.local, source_port=ends.port),
    }
    if ends.peer:
        policies |= {
            IpsecPolicy(True, source=ends.peer, source_port=ends.port, destination=ends.local),
            IpsecPolicy(
                False, source=ends.local, destination=ends.peer, destination_port=ends.port
            ),
        }
    return policies


def _update_keys(link: MirrorLink, ends: LinkEnds, ipsec: Ipsec) -> MirrorLinkState:
    packets = ipsec.list_associations()
    cluster_key = agent_key.read(os.environ.get("PCSX_RUN_DIR", "/run/pcsx"))
    if not cluster_key:
        for association in packets:
            ipsec.delete_association(association)
        return MirrorLinkState(fault="the daemon has provided no key for the mirror; restart pcsx")

    notes = _read_notes(link.name)
    try:
        holder = hold_socket(link.name, ends.local, link.port, notes.socket_holder)
    except OSError as error:
        text = f"the mirror cannot use UDP port {link.port} of {link.address} ({error.strerror})"
        return MirrorLinkState(fault=text)

    offers = _read_offers(link.name)
    plan = plan_keys(
        ends,
        cluster_key,
        notes.keys,
        packets=packets,
        peer_offer=LinkOffer.parse(offers.get(link.peer, "")),
        fresh_nonce=os.urandom(NONCE_BYTES).hex(),
        now=time.monotonic(),
    )

    # If this came later, an agent that is killed in between could install the same key again.
    if (new_notes := _Notes(plan.memory, holder)) != notes:
        write(_notes_path(link.name), json.dumps(new_notes))

    for association, key in plan.add.items():
        ipsec.add_association(association, key, link.port)
    for association in plan.delete:
        ipsec.delete_association(association)

    if offers.get(link.node) != plan.offer.text():
        with contextlib.suppress(ActionFailed):  # the next call tries again
            publish_attribute(_attribute(link.name), plan.offer.text())
            wake_peers()
    return MirrorLinkState(has_keys=plan.is_agreed)


def _read_offers(name: str) -> dict[str, str]:
    """Return each node's offer; none while the daemon does not answer."""
    try:
        listing = call_tool("attrd_updater", "--query", "--all", f"--name={_attribute(name)}")
    except ActionFailed:
        return {}
    return dict(re.findall(r'host="([^"]+)" value="(.*)"$', listing, re.MULTILINE))


def _read_notes(name: str) -> _Notes:
    try:
        (nonce, installed, key_id, key_changed_at), holder = json.loads(read(_notes_path(name)))
        return _Notes(KeyMemory(nonce, tuple(installed), key_id, key_changed_at), holder)
    except ValueError, TypeError:
        return _Notes()


@contextlib.contextmanager
def _locked(name: str) -> Iterator[None]:
    """Keep out other calls, which could both install a key that neither has noted."""
    os.makedirs(RUN_DIRECTORY, mode=0o700, exist_ok=True)
    os.makedirs(_DIRECTORY, mode=0o700, exist_ok=True)
    with open(f"{_DIRECTORY}/{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _notes_path(name: str) -> str:
    return f"{_DIRECTORY}/{name}.json"


def _attribute(name: str) -> str:
    return f"pcsx-mirror-{name}"


def _reqid(name: str) -> int:
    """Return the number that marks what belongs to a volume. IKE daemons use small ones."""
    digest = hashlib.sha256(f"pcsx volume {name}".encode()).digest()
    return int.from_bytes(digest[:4]) | 1 << 31


def _pack(address: str) -> bytes:
    if not address:
        return b""
    try:
        return socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    except OSError:
        raise ActionFailed(f"the mirror cannot use {address}, which is no IP address") from None
