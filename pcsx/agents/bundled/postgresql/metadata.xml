<?xml version="1.0"?>
<resource-agent name="postgresql" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Runs PostgreSQL 15 or later as one primary with replicas, in a promotable clone with notify=true. It
makes the first database, copies it to the other nodes, and rewinds a former primary. A replica is
promoted only if it has, or can fetch, every acknowledged commit. It never discards data that may be
the only copy of such a commit.
`pcsx recipe run postgresql` configures it.
</longdesc>
<shortdesc lang="en">PostgreSQL with replicas that copy, rewind and rejoin by themselves</shortdesc>
<parameters>
<parameter name="first" required="1" reloadable="1">
<longdesc lang="en">The node that makes the first database, or whose database is adopted. It has
no meaning afterwards.</longdesc>
<shortdesc lang="en">Node of the first database</shortdesc>
<content type="string"/>
</parameter>
<parameter name="password" required="1" reloadable="1">
<longdesc lang="en">The password of the role pcsx_replication, by which the servers reach each
other.</longdesc>
<shortdesc lang="en">Password of the replication</shortdesc>
<content type="string"/>
</parameter>
<parameter name="mode" reloadable="1">
<longdesc lang="en">With sync, commits wait for one replica, and go on without if none is left. With
strict they then wait. With async they never wait, and a failover may lose the last ones.</longdesc>
<shortdesc lang="en">Whether commits wait for a replica</shortdesc>
<content type="select" default="sync">
<option value="sync"/><option value="strict"/><option value="async"/>
</content>
</parameter>
<parameter name="settings" reloadable="1">
<longdesc lang="en">Server parameters for all nodes, as NAME=VALUE words with a shell's quoting. They
override postgresql.conf and ALTER SYSTEM. `pcsx postgresql set` validates and changes them.</longdesc>
<shortdesc lang="en">Server parameters</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="hba" reloadable="1">
<longdesc lang="en">pg_hba rules for all nodes, separated by semicolons. They come before the rules of
each node's pg_hba.conf. `pcsx postgresql hba` validates and changes them.</longdesc>
<shortdesc lang="en">Client authentication rules</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="restart" reloadable="1">
<longdesc lang="en">Set by `pcsx postgresql restart` while it runs. A new value NODE:TOKEN restarts
the server on NODE once, in its present role.</longdesc>
<shortdesc lang="en">Restart in progress</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="synchronous_count" reloadable="1">
<longdesc lang="en">The number of replicas for which a commit waits. With mode=sync it waits for
fewer while fewer are streaming.</longdesc>
<shortdesc lang="en">Number of synchronous standbys</shortdesc>
<content type="integer" default="1"/>
</parameter>
<parameter name="nosync" reloadable="1">
<longdesc lang="en">The nodes for which commits never wait, separated by commas.</longdesc>
<shortdesc lang="en">Nodes that are never synchronous</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="nofailover" reloadable="1">
<longdesc lang="en">The nodes that are never promoted, separated by commas. They still replicate,
and give their WAL to the node that is promoted.</longdesc>
<shortdesc lang="en">Nodes that are never promoted</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="data" unique-group="data">
<longdesc lang="en">The data directory. ~/ is the home directory of the account, and the
default is the resource's name there. The agent's files and the server's log are beside it, in DIRECTORY.pcsx.</longdesc>
<shortdesc lang="en">Data directory</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="config">
<longdesc lang="en">Your postgresql.conf, if it is not in the data directory. The agent includes it,
and never changes it.</longdesc>
<shortdesc lang="en">Settings</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="port">
<longdesc lang="en">The TCP port of all servers.</longdesc>
<shortdesc lang="en">Port</shortdesc>
<content type="integer" default="5432"/>
</parameter>
<parameter name="log_max">
<longdesc lang="en">The most write-ahead log that the primary keeps for a replica that is away. A
replica that needs more is copied again.</longdesc>
<shortdesc lang="en">Log kept for an absent replica</shortdesc>
<content type="string" default="10GB"/>
</parameter>
<parameter name="bindir">
<longdesc lang="en">The directory of PostgreSQL's programs. By default it is that of the data's
version, or of the newest one installed.</longdesc>
<shortdesc lang="en">Directory of the programs</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="user">
<longdesc lang="en">The account that runs the server. It must be the database's superuser, and be
let in at the local socket without a password.</longdesc>
<shortdesc lang="en">Account</shortdesc>
<content type="string" default="postgres"/>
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
