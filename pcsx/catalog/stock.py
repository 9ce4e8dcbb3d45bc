"""The description of the agents and units of which pcsx knows too little for a folder each."""

from collections.abc import Mapping
from typing import Final

from pcsx.catalog.model import LeaseScope, Provides, ServiceAgent, ServiceDescription


def _stateless(name: str, provides: Provides) -> ServiceAgent:
    return ServiceAgent(name, keeps_data=False, port=None, provides=provides, is_found_by_id=False)


def _without_effect(name: str) -> ServiceAgent:
    """Return an agent that changes nothing that another machine could notice."""
    return _stateless(name, Provides.NOTHING)._replace(lease_scope=LeaseScope.NOTHING)


def _stateful(
    name: str, provides: Provides = Provides.ANYTHING, related: str = "", port: int | None = None
) -> ServiceAgent:
    return ServiceAgent(
        name,
        keeps_data=True,
        port=port,
        provides=provides,
        is_found_by_id=False,
        related_types=related,
    )


def _found_by_id(type_: str, unless: str = "", *, keeps_data: bool = False) -> ServiceAgent:
    return ServiceAgent(
        f"ocf:heartbeat:{type_}",
        keeps_data=keeps_data,
        port=None,
        provides=Provides.ANYTHING,
        is_found_by_id=True,
        id_parameter=unless,
    )


def _container(type_: str) -> ServiceAgent:
    agent = _found_by_id(type_, unless="name")
    return agent._replace(is_killable=True, kill_parameter="force_kill")


def _find_mysql_units(params: Mapping[str, str]) -> tuple[str, ...]:
    has_own_data = params.get("datadir", "").rstrip("/") not in ("", "/var/lib/mysql")
    return () if has_own_data else ("mariadb", "mysql", "mysqld")


def _mysql(type_: str, related: str = "") -> ServiceAgent:
    agent = _stateful(f"ocf:heartbeat:{type_}", Provides.DATA, related, port=3306)
    return agent._replace(find_packaged_units=_find_mysql_units)


_STORAGE: Final = (
    _stateful("ocf:heartbeat:LVM", Provides.STORAGE),
    _stateful("ocf:heartbeat:LVM-activate", Provides.STORAGE),
    _stateful("ocf:heartbeat:Raid1", Provides.STORAGE),
    _stateful("ocf:heartbeat:clvm", Provides.STORAGE),
    _stateful("ocf:heartbeat:crypt", Provides.STORAGE),
    _stateful("ocf:heartbeat:gcp-pd-move", Provides.STORAGE),
    _stateful("ocf:heartbeat:iscsi", Provides.STORAGE, related=r"iscsi\w*"),
    _stateful("ocf:heartbeat:mdraid", Provides.STORAGE),
    _stateful("ocf:heartbeat:mpathpersist", Provides.STORAGE),
    _stateful("ocf:heartbeat:openstack-cinder-volume", Provides.STORAGE),
    _stateful("ocf:heartbeat:sg_persist", Provides.STORAGE),
    _stateful("ocf:heartbeat:vdo-vol", Provides.STORAGE, related="vdo"),
    _stateful("ocf:ceph:rbd", Provides.STORAGE, related="rbd(?!-)"),
    _stateless("ocf:heartbeat:symlink", Provides.LINK),
    _stateful("ocf:heartbeat:CTDB"),
    _stateful("ocf:heartbeat:ZFS"),
    _stateful("ocf:heartbeat:minio"),
    _stateful("ocf:heartbeat:nvmet-subsystem", related="nvmet"),
    _stateful("ocf:heartbeat:scsi2reservation"),
    _stateful("ocf:heartbeat:sfex"),
    _stateful("ocf:pacemaker:o2cb"),
)
_DATABASES: Final = (
    _mysql("mariadb"),
    _mysql("mysql", related="mysqld?(?!-proxy)"),
    _stateful("ocf:heartbeat:SAPDatabase"),
    _stateful("ocf:heartbeat:db2"),
    _stateful("ocf:heartbeat:ids"),
    _stateful("ocf:heartbeat:oraasm"),
    _stateful("ocf:heartbeat:oracle"),
    _stateful("ocf:heartbeat:rabbitmq-cluster", related="rabbitmq"),
    _stateful("ocf:heartbeat:slapd"),
    _stateful("ocf:heartbeat:sybaseASE"),
    _stateful("ocf:suse:SAPHana", related=r"saphana\w*"),
    _stateful("systemd:etcd"),
    _stateful("systemd:mongod", related=r"mongod\w*"),
    _stateful("systemd:mssql-server", related="mssql"),
)
_MACHINES: Final = (
    _stateful("ocf:heartbeat:Xen"),
    _stateful("ocf:heartbeat:lxc"),
    _stateful("ocf:heartbeat:vmware"),
)
_NETWORK: Final = (
    _stateless("ocf:heartbeat:Route", Provides.NETWORK),
    _stateless("ocf:heartbeat:iface-bridge", Provides.NETWORK),
    _stateless("ocf:heartbeat:iface-macvlan", Provides.NETWORK),
    _stateless("ocf:heartbeat:iface-vlan", Provides.NETWORK),
    _stateless("ocf:heartbeat:ipsec", Provides.NETWORK),
)
_INERT: Final = (
    _without_effect("ocf:heartbeat:Delay"),
    _without_effect("ocf:heartbeat:Dummy"),
    _stateless("ocf:heartbeat:IPsrcaddr", Provides.NOTHING),
    _stateless("ocf:heartbeat:MailTo", Provides.NOTHING),
    _stateless("ocf:heartbeat:SendArp", Provides.NOTHING),
    _without_effect("ocf:heartbeat:Stateful"),
    _without_effect("ocf:heartbeat:ethmonitor"),
    _stateless("ocf:heartbeat:portblock", Provides.NOTHING),
    _without_effect("ocf:pacemaker:ping"),
    _without_effect("ocf:pcsx:checker")._replace(is_killable=True),
    _without_effect("ocf:pcsx:dummy"),
)
_FOUND_BY_ID: Final = (
    _found_by_id("AoEtarget", unless="pid", keeps_data=True),
    _found_by_id("Pure-FTPd", unless="pidfile"),
    _found_by_id("anything", unless="pidfile"),
    _found_by_id("azure-lb"),
    _container("docker"),
    _found_by_id("gcp-ilb"),
    _found_by_id("jboss", unless="resource_name"),
    _found_by_id("kamailio", unless="pidfile"),
    _found_by_id("mysql-proxy", unless="pidfile"),
    _container("podman"),
    _found_by_id("pound", unless="name"),
    _container("rkt"),
    _found_by_id("varnish", unless="name"),
)

SERVICE: Final = ServiceDescription(
    agents=(*_STORAGE, *_DATABASES, *_MACHINES, *_NETWORK, *_INERT, *_FOUND_BY_ID),
    records=(
        (r"rabbitmq-cluster", r"rmq-node-attr-.+"),
        (r"db2", r"db2hadr_.+_fal"),
        (r"SAPHana\w*", r"hana_\w{3}_.+|lpa_\w{3}_lpt"),
        (r"azure-events(-az)?", r"azure-events(-az)?_\w+|#health-azure"),
    ),
)
