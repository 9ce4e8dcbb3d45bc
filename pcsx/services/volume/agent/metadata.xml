<?xml version="1.0"?>
<resource-agent name="volume" version="1.0">
<version>1.1</version>
<longdesc lang="en">Mirrors directories between two nodes with DRBD, in a promotable clone, and mounts
them on the promoted node. To configure it, run `pcsx recipe app` with data=.</longdesc>
<shortdesc lang="en">Directories that are mirrored to a second node</shortdesc>
<parameters>
<parameter name="name" required="1" unique-group="name">
<longdesc lang="en">The name of the volume, which identifies its data on all nodes.</longdesc>
<shortdesc lang="en">Name</shortdesc>
<content type="string"/>
</parameter>
<parameter name="directories" required="1">
<longdesc lang="en">The directories that are on the volume, separated by commas.</longdesc>
<shortdesc lang="en">Directories</shortdesc>
<content type="string"/>
</parameter>
<parameter name="source" required="1" reloadable="1">
<longdesc lang="en">The node that creates the volume, and whose directories are moved into it.</longdesc>
<shortdesc lang="en">Source node</shortdesc>
<content type="string"/>
</parameter>
<parameter name="owner" reloadable="1">
<longdesc lang="en">The user for whom a directory is created if the source node lacks it.</longdesc>
<shortdesc lang="en">Owner of new directories</shortdesc>
<content type="string" default="root"/>
</parameter>
<parameter name="standby" reloadable="1">
<longdesc lang="en">The node that gets the second copy, if it is ready when one is needed.</longdesc>
<shortdesc lang="en">Preferred standby</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="size" reloadable="1">
<longdesc lang="en">The size of the backing file, such as 10G. It can grow, but not shrink.</longdesc>
<shortdesc lang="en">Size</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="device">
<longdesc lang="en">An empty block device on each node, instead of a backing file.</longdesc>
<shortdesc lang="en">Block device</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="minor" required="1" unique-group="minor">
<longdesc lang="en">The number of the DRBD device.</longdesc>
<shortdesc lang="en">DRBD minor</shortdesc>
<content type="integer"/>
</parameter>
<parameter name="port" required="1" unique-group="port">
<longdesc lang="en">The TCP port of the mirror. With encryption, it also uses the UDP port of that number.</longdesc>
<shortdesc lang="en">Port</shortdesc>
<content type="integer"/>
</parameter>
<parameter name="rebuild_after" reloadable="1">
<longdesc lang="en">How long the standby may be lost before its copy is rebuilt on another node.</longdesc>
<shortdesc lang="en">Time until a rebuild</shortdesc>
<content type="string" default="10min"/>
</parameter>
<parameter name="verify_every" reloadable="1">
<longdesc lang="en">The time between two comparisons of the copies, or 0 to compare them only on request.</longdesc>
<shortdesc lang="en">Time between verifications</shortdesc>
<content type="string" default="7d"/>
</parameter>
<parameter name="encryption">
<longdesc lang="en">ipsec, or none to send the data in clear text.</longdesc>
<shortdesc lang="en">Encryption</shortdesc>
<content type="string" default="ipsec"/>
</parameter>
<parameter name="snapshots">
<longdesc lang="en">Setting this restarts a volume that pcsx 0.7 has mounted, so that it can be backed up.</longdesc>
<shortdesc lang="en">Remount for snapshots</shortdesc>
<content type="boolean" default="false"/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="120s"/>
<action name="stop" timeout="60s"/>
<action name="promote" timeout="120s"/>
<action name="demote" timeout="60s"/>
<action name="monitor" role="Promoted" timeout="60s" interval="5s" depth="0"/>
<action name="monitor" role="Unpromoted" timeout="60s" interval="6s" depth="0"/>
<action name="reload-agent" timeout="20s"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
