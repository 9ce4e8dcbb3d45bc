"""The description of virtual IPs, on an interface or at a cloud provider."""

from typing import Final

from pcsx.catalog.model import LeaseScope, Provides, ServiceAgent, ServiceDescription


def _address(name: str, parameter: str, provides: Provides) -> ServiceAgent:
    return ServiceAgent(
        name,
        keeps_data=False,
        port=None,
        provides=provides,
        is_found_by_id=False,
        address_parameter=parameter,
        lease_scope=LeaseScope.ADDRESS if provides is Provides.ADDRESS else LeaseScope.UNKNOWN,
    )


SERVICE: Final = ServiceDescription(
    agents=(
        ServiceAgent(
            "ocf:pcsx:virtual-ip",
            keeps_data=False,
            port=None,
            provides=Provides.ADDRESS,
            is_found_by_id=False,
            address_parameter="ip",
            lease_scope=LeaseScope.ADDRESS,
            program="agent/__main__.py",
            is_preloaded=True,
        ),
        ServiceAgent(
            "ocf:pcsx:move-address",
            keeps_data=False,
            port=None,
            provides=Provides.NOTHING,
            is_found_by_id=False,
            moves_address=True,
            program="agent/route/__main__.py",
        ),
        _address("ocf:heartbeat:IPaddr", "ip", Provides.ADDRESS),
        _address("ocf:heartbeat:IPaddr2", "ip", Provides.ADDRESS),
        _address("ocf:heartbeat:IPv6addr", "ipv6addr", Provides.ADDRESS),
        _address("ocf:heartbeat:aliyun-vpc-move-ip", "ip", Provides.ANYTHING),
        _address("ocf:heartbeat:aws-vpc-move-ip", "ip", Provides.ANYTHING),
        _address("ocf:heartbeat:awsvip", "secondary_private_ip", Provides.ANYTHING),
        _address("ocf:heartbeat:gcp-vpc-move-route", "ip", Provides.ANYTHING),
    ),
)
