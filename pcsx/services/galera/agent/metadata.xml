<?xml version="1.0"?>
<resource-agent name="galera-tls" version="1.0">
<version>1.1</version>
<longdesc lang="en">Makes a MariaDB Galera server replicate with TLS, and only with servers that have
the same key. It runs as a clone that starts before the servers, and writes the files zz-pcsx-tls.*
beside their configuration. To configure it, run `pcsx recipe run galera` or `pcsx galera encrypt`.</longdesc>
<shortdesc lang="en">TLS for Galera's replication and state transfers</shortdesc>
<parameters>
<parameter name="private_key" required="1">
<longdesc lang="en">The key and its self-signed certificate in PEM, encoded with Base64.</longdesc>
<shortdesc lang="en">Key and certificate</shortdesc>
<content type="string"/>
</parameter>
<parameter name="user">
<longdesc lang="en">The account that runs the server.</longdesc>
<shortdesc lang="en">Account</shortdesc>
<content type="string" default="mysql"/>
</parameter>
<parameter name="stage" reloadable="1">
<longdesc lang="en">The progress of `pcsx galera encrypt`. Servers that start in the stage optional also
accept clear text. The stage required follows, and the command removes it when it has finished.</longdesc>
<shortdesc lang="en">Stage of the switch to TLS</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="60s" interval="10s" depth="0"/>
<action name="reload-agent" timeout="20s"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
