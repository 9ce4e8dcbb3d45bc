<?xml version="1.0"?>
<resource-agent name="move-address" version="1.0">
<version>1.1</version>
<longdesc lang="en">
Points an IP address or a DNS name at this node, with a command or another OCF agent. If it points
elsewhere, the monitor takes it back. A failed request appears in the status and is retried, but
never stops the service. Put this resource after the service. It adds no address to an interface.
</longdesc>
<shortdesc lang="en">Moves an address through an API</shortdesc>
<parameters>
<parameter name="via" required="1">
<longdesc lang="en">Either ocf:PROVIDER:TYPE followed by its NAME=VALUE parameters, or the absolute
path of a command with its arguments. The command gets one more argument: status (does the address
point to this node?), move (point it here) or check (could this node move it?). It exits with 0 for
yes, 1 for no, and any other status if it cannot tell. PCSX_NODE has the node's name.</longdesc>
<shortdesc lang="en">Command or OCF agent</shortdesc>
<content type="string"/>
</parameter>
<parameter name="ip">
<longdesc lang="en">The IP address to move, if any. The command gets it in PCSX_IP.</longdesc>
<shortdesc lang="en">IPv4 or IPv6 address</shortdesc>
<content type="string" default=""/>
</parameter>
<parameter name="token" private="1">
<longdesc lang="en">A credential, which the command gets in PCSX_TOKEN.</longdesc>
<shortdesc lang="en">Credential</shortdesc>
<content type="string" default=""/>
</parameter>
</parameters>
<actions>
<action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s" depth="0"/>
<action name="validate-all" timeout="20s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
