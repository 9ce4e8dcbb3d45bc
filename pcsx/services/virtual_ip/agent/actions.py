"""The actions of the virtual IP agent. The kernel's list of addresses is its only state."""

import os
import socket
import sys
import time
from contextlib import suppress

from pcsx.services.ocf.call import (
    FAILED,
    NO_PERMISSION,
    NOT_CONFIGURED,
    NOT_RUNNING,
    OK,
    UNKNOWN_ACTION,
    ActionFailed,
    get_parameter,
    is_probe,
    print_exit_reason,
)
from pcsx.system import interfaces
from pcsx.system.address_announcements import announce
from pcsx.system.detach import run_detached
from pcsx.system.interfaces import AssignedAddress, Interface, parse_ip
from pcsx.system.polling import poll
lazy from pcsx.services.virtual_ip.agent.entitlement import ask_for_objection
lazy from pcsx.services.virtual_ip.agent.udp_replies import UdpReplies

_REPEAT_DELAYS_S = (0.05, 0.2, 0.25, 0.5, 1.0)
"""The pauses before each further announcement of a start, because one can get lost."""
_RECONFIGURE_S = 3
_RESET_ROUNDS = 3
"""Clients may reconnect while the others are still being reset."""


def _parse_prefix(text: str, bits: int) -> int:
    """Return the length of the prefix or netmask *text*, for an address with that many *bits*."""
    for length in range(1, bits + 1):
        host_bits = bits - length
        netmask = ((1 << bits) - (1 << host_bits)).to_bytes(bits // 8)
        if text == str(length) or parse_ip(text) == netmask:
            return length
    raise ActionFailed(f"cidr_netmask={text} is not a valid prefix length", NOT_CONFIGURED)


def _parse_port(text: str) -> int:
    """Return the port *text*, or 0 if it is invalid."""
    is_number = text.isascii() and text.isdecimal() and len(text) <= 5
    return int(text) if is_number and int(text) < 65536 else 0


class VipResource:
    """The resource that the environment describes. Each public method is an action."""

    def __init__(self) -> None:
        self._text = get_parameter("ip")
        self._nic = get_parameter("nic")
        self._ip = parse_ip(self._text)
        self._udp_port = _parse_port(get_parameter("udp_port"))

    def validate(self) -> int:
        """Check the parameters, and that this node has an interface for the address."""
        self._choose_interface()
        if get_parameter("udp_port") and not self._udp_port:
            raise ActionFailed("udp_port must be a number from 1 to 65535", NOT_CONFIGURED)
        return OK

    def start(self) -> int:
        """Add the address, and announce it."""
        if not self._find_assigned():
            interface, prefix = self._choose_interface()
            if not interface.is_up:
                interface.bring_up()
            interfaces.add_address(self._ip, prefix, interface.index)
        self._set_udp_replies(is_wanted=True)
        return self.announce()

    def _set_udp_replies(self, *, is_wanted: bool) -> None:
        if not (self._udp_port and self._ip):
            return

        replies = UdpReplies(self._text, self._udp_port)
        if is_wanted:
            replies.install()
        else:
            replies.remove()

    def announce(self) -> int:
        """Announce the address if this node has it, whichever agent has added it."""
        self._announce()
        self._repeat_announcement()
        return OK

    def stop(self) -> int:
        """Remove the address. With invalid parameters there is none, and a failure would fence."""
        if self._find_assigned():
            # Once the address is gone, no reset can be sent, and an idle client waits for ever.
            with suppress(OSError):  # the kernel may lack CONFIG_INET_DIAG_DESTROY
                for _ in range(_RESET_ROUNDS):
                    if not interfaces.reset_connections(self._ip):
                        break
        for address in self._find_assigned():
            try:
                address.delete()
            except OSError:
                if self._find_assigned():
                    raise
        self._set_udp_replies(is_wanted=False)
        return OK

    def monitor(self) -> int:
        """Check for the address. If it should be here, win back neighbours that a split misled."""
        # A probe may have found a stray copy, which must not attract the clients.
        belongs_here = not is_probe() and get_parameter("CRM_meta_role") != "Stopped"

        assigned = self._find_assigned()
        if not assigned:
            return OK if belongs_here and self._restore() else NOT_RUNNING
        if any(address.is_duplicate for address in assigned):
            raise ActionFailed(f"{self._text} is disabled, because another machine is using it")
        if belongs_here:
            self._announce()
            self._set_udp_replies(is_wanted=True)
        return OK

    def _restore(self) -> bool:
        """Add the address again, as after NetworkManager has removed it; return whether it is back.

        Otherwise the cluster would restart the services that follow it.
        """
        resource = os.environ.get("OCF_RESOURCE_INSTANCE", "").partition(":")[0]
        if ask_for_objection(resource, get_parameter("CRM_meta_on_node")):
            return False

        # With an interface that stays down or gone, another node may do better.
        if (chosen := self._await_interface()) is None:
            return False

        interface, prefix = chosen
        interfaces.add_address(self._ip, prefix, interface.index)
        print(f"{self._text} had been removed from {interface.name}; restored it", file=sys.stderr)
        self.announce()
        return True

    def _await_interface(self) -> tuple[Interface, int] | None:
        """Return `_choose_interface` once the interface is up, since it may be reconfigured now."""
        for _ in poll(_RECONFIGURE_S, 0.1):
            with suppress(ActionFailed):
                interface, prefix = self._choose_interface()
                if interface.is_up:
                    return interface, prefix
        return None

    def _list_addresses(self) -> list[AssignedAddress]:
        """Return the addresses of the interfaces that could have the virtual IP."""
        addresses = interfaces.list_addresses(interfaces.family_of(self._ip)) if self._ip else []
        if self._nic:
            index = self._find_nic()
            return [address for address in addresses if address.index == index]
        # With direct routing, each server behind a load balancer has the address on its loopback.
        return [address for address in addresses if address.index != interfaces.LOOPBACK_INDEX]

    def _find_nic(self) -> int | None:
        try:
            return socket.if_nametoindex(self._nic)
        except OSError:
            return None

    def _find_assigned(self) -> list[AssignedAddress]:
        # An address from DHCP or a router is the node's own. A stop would cut the node off.
        return [own for own in self._list_addresses() if own.ip == self._ip and own.is_static]

    def _choose_interface(self) -> tuple[Interface, int]:
        """Return the interface and the prefix length with which to add the address."""
        if not any(self._ip):  # it is invalid, or all zeros
            raise ActionFailed(f"ip={self._text} is not a valid IP address", NOT_CONFIGURED)
        if self._text.lower().startswith("fe80:") and not self._nic:
            raise ActionFailed(f"the link-local address {self._text} needs nic", NOT_CONFIGURED)

        bits = 8 * len(self._ip)
        netmask = get_parameter("cidr_netmask")
        prefix = _parse_prefix(netmask, bits) if netmask else None

        in_subnet = [own for own in self._list_addresses() if own.has_in_subnet(self._ip)]
        if any(own.ip == self._ip and not own.is_static for own in in_subnet):
            raise ActionFailed(f"{self._text} is this node's own address")

        # What only this node lacks is not `NOT_CONFIGURED`, which would stop the resource
        # everywhere.
        if in_subnet:
            closest = max(in_subnet, key=lambda own: own.prefix)
            interface = Interface(closest.index)
            default_prefix = closest.prefix
        elif not self._nic:
            raise ActionFailed(f"no interface is in the same subnet as {self._text}; specify nic")
        elif index := self._find_nic():
            interface = Interface(index)
            default_prefix = bits
        else:
            raise ActionFailed(f"the interface {self._nic} does not exist")

        if interface.is_infiniband:
            raise ActionFailed(f"{interface.name} is an InfiniBand interface; use IPaddr2")
        return interface, prefix or default_prefix

    def _announce(self) -> None:
        # The address is looked up each time. After a stop, this would take it from its next node.
        for address in self._find_assigned():
            try:
                announce(self._ip, Interface(address.index))
            except OSError as error:  # the link may be down or congested; each monitor tries again
                print(f"cannot announce {self._text}: {error.strerror}", file=sys.stderr)

    def _repeat_announcement(self) -> None:
        """Go on announcing in the background, so that the service can start in the meantime."""

        def repeat() -> None:
            for delay_s in _REPEAT_DELAYS_S:
                time.sleep(delay_s)
                self._announce()

        run_detached(repeat)


def _print_metadata() -> int:
    with open(f"{os.path.dirname(__file__)}/metadata.xml") as metadata:
        print(metadata.read(), end="")
    return OK


def main(action: str) -> int:
    """Run *action*, and return its exit status."""
    vip = VipResource()
    actions = {
        "start": vip.start,
        "stop": vip.stop,
        "monitor": vip.monitor,
        "announce": vip.announce,
        "validate-all": vip.validate,
        "meta-data": _print_metadata,
    }

    try:
        if action not in actions:
            raise ActionFailed(f"no such action: '{action}'", UNKNOWN_ACTION)
        return actions[action]()
    except ActionFailed as failure:
        reason = str(failure)
        code = failure.code
    except OSError as error:
        reason = f"cannot {action} {get_parameter('ip')}: {error.strerror}"
        code = NO_PERMISSION if isinstance(error, PermissionError) else FAILED

    print_exit_reason(reason)
    return code
