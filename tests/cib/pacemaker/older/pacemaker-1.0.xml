<?xml version="1.0" ?>
<cib admin_epoch="0" cib-last-written="Tue Mar 15 10:02:11 2011" crm_feature_set="3.0.1" dc-uuid="6f1c3b1e-0001-4a55-9f10-000000000001" epoch="212" have-quorum="1" num_updates="4" validate-with="pacemaker-1.0">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-dc-version" name="dc-version" value="1.0.9-74392a28b7f31d7ddc86689598bd23114f58978b"/>
        <nvpair id="cib-bootstrap-options-cluster-infrastructure" name="cluster-infrastructure" value="Heartbeat"/>
        <nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith_enabled" value="false"/>
        <nvpair id="cib-bootstrap-options-nqp" name="no_quorum_policy" value="ignore"/>
        <nvpair id="cib-bootstrap-options-drs" name="default-resource-stickiness" value="200"/>
        <nvpair id="cib-bootstrap-options-drfs" name="default-resource-failure-stickiness" value="-INFINITY"/>
        <nvpair id="cib-bootstrap-options-dat" name="default-action-timeout" value="60s"/>
        <nvpair id="cib-bootstrap-options-votes" name="expected-quorum-votes" value="2"/>
        <nvpair id="cib-bootstrap-options-symmetric" name="symmetric_cluster" value="true"/>
        <nvpair id="cib-bootstrap-options-tit" name="transition_idle_timeout" value="60s"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="6f1c3b1e-0001-4a55-9f10-000000000001" uname="alpha" type="normal">
        <instance_attributes id="nodes-alpha"><nvpair id="standby-alpha" name="standby" value="off"/></instance_attributes>
      </node>
      <node id="6f1c3b1e-0002-4a55-9f10-000000000002" uname="beta" type="normal"/>
    </nodes>
    <resources>
      <master id="ms_drbd">
        <meta_attributes id="ms_drbd-meta">
          <nvpair id="m1" name="master-max" value="1"/>
          <nvpair id="m2" name="master_node_max" value="1"/>
          <nvpair id="m3" name="clone-max" value="2"/>
          <nvpair id="m4" name="notify" value="true"/>
        </meta_attributes>
        <primitive class="ocf" id="drbd0" provider="heartbeat" type="drbd">
          <instance_attributes id="drbd0-ia"><nvpair id="drbd0-r" name="drbd_resource" value="r0"/></instance_attributes>
          <operations>
            <op id="drbd0-m" interval="29s" name="monitor" role="Master" timeout="30s"/>
            <op id="drbd0-s" interval="30s" name="monitor" role="Slave" timeout="30s"/>
            <op id="drbd0-start" interval="0" name="start" timeout="240s" requires="quorum"/>
          </operations>
        </primitive>
      </master>
      <group id="web">
        <meta_attributes id="web-meta"><nvpair id="web-tr" name="target_role" value="Started"/></meta_attributes>
        <primitive class="ocf" id="fs" provider="heartbeat" type="Filesystem">
          <instance_attributes id="fs-ia">
            <nvpair id="fs-d" name="device" value="/dev/drbd0"/><nvpair id="fs-dir" name="directory" value="/srv"/><nvpair id="fs-t" name="fstype" value="ext3"/>
          </instance_attributes>
        </primitive>
        <primitive class="ocf" id="ip" provider="heartbeat" type="IPaddr2">
          <instance_attributes id="ip-ia"><nvpair id="ip-ip" name="ip" value="192.0.2.10"/></instance_attributes>
          <operations><op id="ip-mon" interval="10s" name="monitor" timeout="20s" on-fail="restart"/></operations>
        </primitive>
        <primitive class="lsb" id="apache" type="apache2">
          <meta_attributes id="apache-meta"><nvpair id="apache-fs" name="resource_failure_stickiness" value="-INFINITY"/><nvpair id="apache-ism" name="is_managed" value="true"/></meta_attributes>
        </primitive>
      </group>
    </resources>
    <constraints>
      <rsc_location id="cli-prefer-web" rsc="web">
        <rule id="cli-prefer-rule-web" score="INFINITY" boolean-op="and">
          <expression attribute="#uname" id="cli-prefer-expr-web" operation="eq" type="string" value="alpha"/>
        </rule>
      </rsc_location>
      <rsc_location id="limited" rsc="web">
        
        <rule id="limited-r" score="100"><expression id="limited-e" attribute="pingd" operation="defined"/></rule><lifetime><rule id="lc-r" boolean-op="and" score="INFINITY"><date_expression id="lc-d" operation="lt" end="2011-04-01 00:00:00Z"/></rule></lifetime>
      </rsc_location>
      <rsc_colocation id="web_on_drbd" rsc="web" score="INFINITY" with-rsc="ms_drbd" with-rsc-role="Master"/>
      <rsc_order id="web_after_drbd" first="ms_drbd" first-action="promote" score="INFINITY" then="web" then-action="start"/>
    </constraints>
    <rsc_defaults/>
    <op_defaults/>
  </configuration>
  <status>
    <node_state uname="alpha" ha="active" in_ccm="true" crmd="online" join="member" expected="member" shutdown="0" id="6f1c3b1e-0001-4a55-9f10-000000000001" crm-debug-origin="do_lrm_query">
      <lrm id="6f1c3b1e-0001-4a55-9f10-000000000001"><lrm_resources>
        <lrm_resource id="ip" type="IPaddr2" class="ocf" provider="heartbeat">
          <lrm_rsc_op id="ip_start_0" operation="start" crm-debug-origin="build_active_RAs" crm_feature_set="3.0.1" transition-key="10:3:0:aaaa" transition-magic="0:0;10:3:0:aaaa" call-id="10" rc-code="0" op-status="0" interval="0" op-digest="x"/>
        </lrm_resource></lrm_resources></lrm>
      <transient_attributes id="6f1c3b1e-0001-4a55-9f10-000000000001"><instance_attributes id="status-6f1c"><nvpair id="st-1" name="probe_complete" value="true"/><nvpair id="st-2" name="pingd" value="1"/></instance_attributes></transient_attributes>
    </node_state>
  </status>
</cib>
