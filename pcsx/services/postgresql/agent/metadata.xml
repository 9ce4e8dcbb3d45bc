<?xml version="1.0"?>
<resource-agent name="postgresql" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Runs PostgreSQL 15 or later as a primary with streaming replicas, in a promotable clone with
notify=true. The agent initializes the database, clones it to the other nodes, and rewinds a former
primary. A replica is promoted only if it has, or can fetch, every acknowledged commit. The agent
never discards data that may be the only copy of such a commit.
To configure it, run `pcsx recipe run postgresql`.
</longdesc>
<shortdesc lang="en">PostgreSQL with streaming replication and automatic failover</shortdesc>
<parameters>
<parameter name="first" required="1" reloadable="1">
<longdesc lang="en">The node that initializes the database, or whose existing database is adopted.
This parameter has no effect once the cluster's database exists.</longdesc>
<shortdesc lang="en">Initial primary node</shortdesc>
<content type="string"/>
</parameter>
<parameter name="password" required="1" reloadable="1">
<longdesc lang="en">The password of the pcsx_replication role, which the servers use to connect to
each other.</longdesc>
<shortdesc lang="en">Replication password</shortdesc>
<content type="string"/>
</parameter>
<parameter name="encryption" reloadable="1">
<longdesc lang="en">With tls, the servers connect to each other only with TLS and SCRAM channel
binding. A server without ssl = on gets a self-signed certificate. The recipe sets tls.</longdesc>
<shortdesc lang="en">Encryption of replication</shortdesc>
<content type="select" default="none">
<option value="tls"/><option value="none"/>
</content>
</parameter>
<parameter name="mode" reloadable="1">
<longdesc lang="en">In sync mode, commits wait for a replica if one is available. In
strict mode, commits block until a replica is available. In async mode, commits never wait, and a
failover may lose the latest commits.</longdesc>
<shortdesc lang="en">Replication mode</shortdesc>
<content type="select" default="sync">
<option value="sync"/><option value="strict"/><option value="async"/>
</content>
</parameter>
<parameter name="settings" reloadable="1">
<longdesc lang="en">Server parameters for all nodes, as shell-quoted NAME=VALUE pairs. They
override postgresql.conf and ALTER SYSTEM. Use `pcsx postgresql set` to validate and change them.</longdesc>
<shortdesc lang="en">Server parameters</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="hba" reloadable="1">
<longdesc lang="en">pg_hba rules for all nodes, separated by semicolons. They take precedence over
each node's pg_hba.conf. Use `pcsx postgresql hba` to validate and change them.</longdesc>
<shortdesc lang="en">Client authentication rules</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="restart" reloadable="1">
<longdesc lang="en">Set by `pcsx postgresql restart` while a restart is in progress. Each new value
of the form NODE:TOKEN restarts the server on NODE once, in its current role.</longdesc>
<shortdesc lang="en">Restart in progress</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="synchronous_count" reloadable="1">
<longdesc lang="en">The number of replicas that must confirm each commit. With mode=sync, the number
is reduced while fewer replicas are streaming.</longdesc>
<shortdesc lang="en">Number of synchronous standbys</shortdesc>
<content type="integer" default="1"/>
</parameter>
<parameter name="nosync" reloadable="1">
<longdesc lang="en">A comma-separated list of nodes that are never synchronous standbys.</longdesc>
<shortdesc lang="en">Nodes that are never synchronous standbys</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="nofailover" reloadable="1">
<longdesc lang="en">A comma-separated list of nodes that are never promoted. They still replicate,
and supply missing WAL to the node that is promoted.</longdesc>
<shortdesc lang="en">Nodes that are never promoted</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="maximum_lag_on_failover" reloadable="1">
<longdesc lang="en">With mode=async, the amount of WAL by which the most advanced replica can be
behind the primary's last known position. Beyond that, a promotion must be forced. The value is a
size, such as 16MB, or unlimited.</longdesc>
<shortdesc lang="en">Maximum lag for an automatic failover</shortdesc>
<content type="string" default="1MB"/>
</parameter>
<parameter name="data" unique-group="data">
<longdesc lang="en">The data directory. The default is ~/RESOURCE, where ~ is the home directory of
the server's account. The agent's files and the server log are stored in DIRECTORY.pcsx.</longdesc>
<shortdesc lang="en">Data directory</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="config">
<longdesc lang="en">The path of postgresql.conf, if it is not in the data directory. The agent
includes this file, and never modifies it.</longdesc>
<shortdesc lang="en">Configuration file</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="port">
<longdesc lang="en">The TCP port that all servers listen on.</longdesc>
<shortdesc lang="en">Port</shortdesc>
<content type="integer" default="5432"/>
</parameter>
<parameter name="log_max" reloadable="1">
<longdesc lang="en">The maximum amount of WAL that the primary retains for a replica that is down. A
replica that falls further behind is reinitialized with pg_basebackup.</longdesc>
<shortdesc lang="en">Maximum WAL retained for a replica</shortdesc>
<content type="string" default="10GB"/>
</parameter>
<parameter name="bindir">
<longdesc lang="en">The directory that contains the PostgreSQL binaries. By default, the agent uses
the version that matches the data directory, falling back to the newest installed version.</longdesc>
<shortdesc lang="en">Binary directory</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="user">
<longdesc lang="en">The account that runs the server. It must be a database superuser that can
connect through the local socket without a password.</longdesc>
<shortdesc lang="en">Account</shortdesc>
<content type="string" default="postgres"/>
</parameter>
<parameter name="ignore_databases" reloadable="1">
<longdesc lang="en">The databases that are meant to be read-only or closed to remote clients,
separated by commas. The status does not report them.</longdesc>
<shortdesc lang="en">Databases that need not accept writes</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="120s"/>
<action name="stop" timeout="120s"/>
<action name="promote" timeout="300s"/>
<action name="demote" timeout="120s"/>
<action name="notify" timeout="60s"/>
<action name="monitor" role="Promoted" timeout="30s" interval="2s" depth="0"/>
<action name="monitor" role="Unpromoted" timeout="30s" interval="3s" depth="0"/>
<action name="reload-agent" timeout="20s"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
