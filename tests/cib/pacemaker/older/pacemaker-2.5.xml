<cib epoch="42" num_updates="9" admin_epoch="1" validate-with="pacemaker-2.5" crm_feature_set="3.0.7" cib-last-written="Thu May  8 13:11:00 2014" update-origin="n1" update-client="cibadmin" have-quorum="1" dc-uuid="n1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="o1" name="dc-version" value="1.1.10-14.el6_5.3-368c726"/>
        <nvpair id="o2" name="cluster-infrastructure" value="cman"/>
        <nvpair id="o3" name="stonith-enabled" value="true"/>
        <nvpair id="o4" name="no-quorum-policy" value="ignore"/>
        <nvpair id="o5" name="last-lrm-refresh" value="1399554660"/>
        <nvpair id="o6" name="enable-acl" value="true"/>
      </cluster_property_set>
    </crm_config>
    <nodes><node id="n1" uname="n1"/><node id="n2" uname="n2" type="normal"/></nodes>
    <resources>
      <primitive class="stonith" id="f1" type="fence_ipmilan">
        <instance_attributes id="f1-ia"><nvpair id="f1-a" name="ipaddr" value="192.0.2.31"/><nvpair id="f1-l" name="login" value="admin"/><nvpair id="f1-p" name="passwd" value="geheim"/><nvpair id="f1-h" name="pcmk_host_list" value="n1"/><nvpair id="f1-rc" name="pcmk_reboot_cmd" value="off"/></instance_attributes>
      </primitive>
      <clone id="ping-clone">
        <primitive class="ocf" id="ping" provider="pacemaker" type="ping">
          <instance_attributes id="ping-ia"><nvpair id="ping-h" name="host_list" value="192.0.2.1"/></instance_attributes>
          <operations><op id="ping-m" interval="10s" name="monitor"><instance_attributes id="ping-m-ia"><nvpair id="ping-m-t" name="timeout" value="60s"/></instance_attributes></op></operations>
        </primitive>
      </clone>
      <primitive class="ocf" id="vip" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="vip-ia"><nvpair id="vip-i" name="ip" value="192.0.2.77"/></instance_attributes>
        <meta_attributes id="vip-ma"/>
      </primitive>
    </resources>
    <constraints><rsc_colocation id="c1" rsc="vip" with-rsc="ping-clone" score="INFINITY"/></constraints><acls><acl_role id="r1"><acl_permission id="r1p" kind="read" xpath="/cib"/></acl_role><acl_target id="alice"><role id="r1"/></acl_target></acls>
  </configuration>
  <status/>
</cib>
