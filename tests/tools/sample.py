"""A running cluster in a file, with each kind of node and resource."""

from tests.pe import small
from tests.pe.small import history

_DUMMY = 'class="ocf" provider="pacemaker" type="Dummy"'
_REMOTE = "ocf pacemaker remote"


def _set(tag: str, id: str, **values: str) -> str:
    pairs = (
        f'<nvpair id="{id}-{name.replace("#", ".")}" name="{name}" value="{value}"/>'
        for key, value in values.items()
        for name in [key if "#" in key else key.replace("_", "-")]
    )
    return f'<{tag} id="{id}">{"".join(pairs)}</{tag}>'


def operation(name: str, task: str, call: int, interval: int = 0, **more) -> str:
    key = f"{name}_{task}_{interval}"
    return small.operation(name, task, call, interval=interval, operation_key=key, **more)


def _started(name: str, call: int, agent: str = "ocf pacemaker Dummy") -> str:
    return history(name, operation(name, "start", call), agent=agent)


def _state(id: str, name: str, histories: str = "", **attributes: str) -> str:
    kind = 'crmd="online" join="member" expected="member"' if id != name else 'remote_node="true"'
    transient = _set("instance_attributes", f"status-{id}", **attributes)
    return (
        f'<node_state id="{id}" uname="{name}" in_ccm="true" {kind}>'
        f'<transient_attributes id="{id}">{transient}</transient_attributes>'
        f'<lrm id="{id}"><lrm_resources>{histories}</lrm_resources></lrm></node_state>'
    )


_OPTIONS = _set(
    "cluster_property_set",
    "cib-bootstrap-options",
    stonith_enabled="false",
    dc_version="3.0.2",
    cluster_infrastructure="corosync",
)
_TIMES = {"exec-time": "12", "queue-time": "0"}
_ON_1 = (
    history("web", operation("web", "start", 1, **_TIMES))
    + history("db", operation("db", "promote", 2), agent="ocf pacemaker Stateful")
    + _started("far", 3, _REMOTE)
    + _started("box-podman-0", 4, "ocf heartbeat podman")
    + _started("box-0", 5, _REMOTE)
)
_ON_2 = (
    _started("g1", 1)
    + history(
        "g2",
        operation("g2", "start", 2, **_TIMES),
        operation("g2", "monitor", 3, rc=7, interval=10_000, **_TIMES, **{"exit-reason": "gone"}),
    )
    + _started("db", 4, "ocf pacemaker Stateful")
)
_FAILURES = {"fail-count-g2#monitor_10000": "2", "last-failure-g2#monitor_10000": "1780000000"}

SAMPLE = f"""<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="7" num_updates="0"
 admin_epoch="0" have-quorum="1" dc-uuid="1" cib-last-written="Thu May 28 20:26:40 2026"
 update-origin="n1" update-client="cibadmin" update-user="root"><configuration>
<crm_config>{_OPTIONS}</crm_config>
<nodes>
<node id="1" uname="n1">{_set("instance_attributes", "nodes-1", rack="r1", count="1")}
{_set("utilization", "nodes-1-utilization", cpu="4")}</node>
<node id="2" uname="n2"/>
<node id="3" uname="n3">{_set("instance_attributes", "nodes-3", standby="on")}</node>
</nodes>
<resources>
<template id="base" {_DUMMY}>{_set("instance_attributes", "base-i", fake="t")}</template>
<group id="g">{_set("meta_attributes", "g-m", priority="3")}
<primitive id="g1" {_DUMMY}/><primitive id="g2" {_DUMMY}/></group>
<primitive id="web" {_DUMMY}>{_set("instance_attributes", "web-i", fake="1")}
{_set("utilization", "web-u", cpu="1")}</primitive>
<primitive id="off" template="base">{_set("meta_attributes", "off-m", target_role="Stopped")}
</primitive>
<clone id="db-clone">{_set("meta_attributes", "db-m", promotable="true", clone_max="2")}
<primitive id="db" class="ocf" provider="pacemaker" type="Stateful"/></clone>
<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>
<bundle id="box"><podman image="img" replicas="1"/><network control-port="3122"/>
<primitive id="in" {_DUMMY}/></bundle>
</resources>
<constraints>
<rsc_location id="l1" rsc="web" node="n1" score="50"/>
<rsc_location id="l3" rsc="db-clone" node="far" score="-INFINITY"/>
<rsc_location id="cli-ban-g-on-n1" rsc="g" role="Started">
<rule id="old" score="-INFINITY" boolean-op="and">
<expression id="old-e" attribute="#uname" operation="eq" value="n1" type="string"/>
<date_expression id="cli-ban-g-on-n1-lifetime" operation="lt" end="2020-01-01 00:00:00Z"/>
</rule></rsc_location>
<rsc_location id="l5" rsc="g"><rule id="later" score="5">
<date_expression id="later-d" operation="gt" start="2090-01-01 00:00:00Z"/></rule></rsc_location>
<rsc_location id="l6" rsc="g"><rule id="years" score="5"><date_expression id="years-d"
 operation="date_spec"><date_spec id="years-s" years="2080-2085" months="1"/></date_expression>
</rule></rsc_location>
<rsc_colocation id="x1" rsc="web" with-rsc="db-clone" with-rsc-role="Promoted" score="100"/>
<rsc_ticket id="t1" rsc="web" ticket="sales" loss-policy="stop"/>
</constraints></configuration><status>
{_state("1", "n1", _ON_1, ping="100", master_db="10")}
{_state("2", "n2", _ON_2, **_FAILURES)}
<node_state id="3" uname="n3" in_ccm="false" crmd="offline" join="down" expected="down"/>
{_state("far", "far")}{_state("box-0", "box-0", _started("in", 1))}
<tickets><ticket_state id="sales" granted="true" last-granted="1780000000" owner="7"/></tickets>
</status></cib>
"""
