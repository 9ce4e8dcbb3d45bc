<?xml version="1.0"?>
<resource-agent name="redis" version="1.0">
<version>1.1</version>
<longdesc lang="en">Runs Redis or Valkey as a primary with replicas, in a promotable clone with
notify=true, and promotes the replica that is furthest ahead. It reads the password from the server's
configuration file. To configure it, run `pcsx recipe run redis`.</longdesc>
<shortdesc lang="en">Redis or Valkey with replication and automatic failover</shortdesc>
<parameters>
<parameter name="config">
<longdesc lang="en">The server's configuration file.</longdesc>
<shortdesc lang="en">Configuration file</shortdesc>
<content type="string" default="/etc/redis/redis.conf"/>
</parameter>
<parameter name="bin">
<longdesc lang="en">The path to redis-server or valkey-server.</longdesc>
<shortdesc lang="en">Server program</shortdesc>
<content type="string" default="/usr/bin/redis-server"/>
</parameter>
<parameter name="port">
<longdesc lang="en">The TCP port of all servers, without TLS.</longdesc>
<shortdesc lang="en">Port</shortdesc>
<content type="integer" default="6379"/>
</parameter>
<parameter name="user">
<longdesc lang="en">The account that runs the server.</longdesc>
<shortdesc lang="en">Account</shortdesc>
<content type="string" default="redis"/>
</parameter>
<parameter name="encryption" reloadable="1">
<longdesc lang="en">tls, or none to replicate in clear text. The recipe sets tls.</longdesc>
<shortdesc lang="en">Encryption of replication</shortdesc>
<content type="string" default="none"/>
</parameter>
<parameter name="tls_port" reloadable="1">
<longdesc lang="en">The TCP port for encrypted replication; by default, port plus 10000. A tls-port in
the configuration file is used instead, with that file's certificates and CA.</longdesc>
<shortdesc lang="en">Replication port</shortdesc>
<content type="integer" default=""/>
</parameter>
<parameter name="persistence" reloadable="1">
<longdesc lang="en">aof turns on the append-only file, by adding a line to the configuration file. none
leaves that file's settings as they are. The recipe sets aof.</longdesc>
<shortdesc lang="en">Persistence</shortdesc>
<content type="string" default="none"/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="120s"/>
<action name="stop" timeout="120s"/>
<action name="promote" timeout="120s"/>
<action name="demote" timeout="120s"/>
<action name="notify" timeout="90s"/>
<action name="monitor" role="Promoted" timeout="60s" interval="2s" depth="0"/>
<action name="monitor" role="Unpromoted" timeout="60s" interval="3s" depth="0"/>
<action name="reload-agent" timeout="20s"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
